// What the picture is made of: boxes with table rows, and hosts with boxes. The views make this data, and one set of
// components draws it.
import type { PathHop } from '../../../why/hops/hop.ts'

/** What the user of the playground can change by pressing it. In a link, `*` stands for every host. */
export type EditTarget =
  | { readonly kind: 'host' | 'lease'; readonly host: string }
  | { readonly kind: 'pod'; readonly pod: string }
  | { readonly kind: 'link'; readonly from: string; readonly to: string }

interface BoxButton {
  readonly label: string
  run(): void
}

/** A row of a table: what is looked up, and what is found. */
export interface BoxRow {
  readonly from: string
  readonly to?: string
  /** Makes the row a button that deletes and restores it. */
  readonly toggle?: BoxButton & { readonly isDeleted: boolean }
}

export interface Box {
  /** Unique in a picture; see {@link boxId}. */
  readonly id: string
  readonly kind: 'pod' | 'veth' | 'device' | 'table' | 'tunnel' | 'program' | 'nic' | 'wire' | 'router' | 'lease'
  readonly title: string
  /** A few words beside the title. */
  readonly note?: string
  /** Addresses beside the title. */
  readonly values?: readonly string[]
  /** A line of settings below the title. */
  readonly details?: string
  readonly rows?: readonly BoxRow[]
  readonly tables?: readonly Box[]
  readonly button?: BoxButton
  readonly target?: EditTarget | undefined
}

export interface HostBoxes {
  readonly name: string
  /** Each pod, followed by its veth pair if it has one. */
  readonly pods: readonly (readonly Box[])[]
  /** From the bridge down to the network card. */
  readonly parts: readonly Box[]
}

/** Names a part of a host, a pod or a link: `host1 arp`, `pod1.1 veth`, `switch underlay`. */
export function boxId(owner: string, place: string): string {
  return `${owner} ${place}`
}

export function boxIdAt({ place, host, pod }: PathHop): string {
  return place === 'router' ? place : boxId(pod ?? host, place)
}

/** Returns the boxes of a host, with the tables inside them. */
export function boxesIn({ pods, parts }: HostBoxes): Box[] {
  return [...pods.flat(), ...parts.flatMap((part) => [part, ...(part.tables ?? [])])]
}
