// What differs between the kinds of the kernel's tunnel devices. vtep-device.ts has the table of them.
import type { LinkInfo } from '../../../host/ip.ts'
import type { LocalVtep, VtepPlan } from '../node.ts'

export type LinkProperty = readonly [name: string, actual: unknown, wanted: unknown]

export interface TunnelLink {
  /** The properties that decide the packets of a device of this kind. */
  readonly properties: (link: LinkInfo, local: VtepPlan, udpChecksum: boolean) => LinkProperty[]
  readonly creationArguments: (local: LocalVtep, udpChecksum: boolean) => string
  /** The arguments of `ip link set` that give a device the underlay of `local`. */
  readonly moveArguments: (local: VtepPlan) => string
  /** Why the kernel refuses a device as a duplicate. */
  readonly duplicate: (local: VtepPlan) => string
}
