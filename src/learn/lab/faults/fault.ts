// The form of a row in the table of faults (table.ts).
import type { DaemonStatus } from '../../../model/status/daemon-status.ts'
import type { Fault, LabHost, LabState } from '../lab-state.ts'
import type { Shape } from './delay-line.ts'
import type { FaultChain, FaultCount } from './rules.ts'

export type FaultKind = Fault['kind']

export interface FaultTarget extends Pick<LabState, 'name' | 'options' | 'switchNamespace' | 'hosts'> {
  /** @throws FlanneletteError `usage` when there is no host of that name */
  host(name: string): LabHost
  /** Replaces a host's daemon, if it runs, and waits for the new one. */
  replaceDaemon(name: string): Promise<void>
  /** @throws FlanneletteError `lab-state` when the daemon does not run */
  killDaemon(name: string): Promise<void>
}

/** Everything about one kind of fault. Its effect is the sum of `chains`, `shape` and `inject`. */
export interface FaultRow<F extends Fault = Fault> {
  /** Arguments of its command: `<host> [other]`; empty without any. */
  readonly usage: string
  readonly about: string
  /** What an operator sees, as sentences. */
  readonly symptom: string
  /** Arguments, and what they do. */
  readonly examples: readonly (readonly [words: string, about: string])[]
  /**
   * `link`: affects single frames, so hosts segment super-packets while it lasts. `store`: changes the store of its
   * host, which can have one such fault at a time.
   */
  readonly layer: 'link' | 'host' | 'store' | 'cloud'
  /** @throws FlanneletteError `usage` */
  parse(words: readonly string[]): F
  /** `1 % loss`, `host1 cut off`, … */
  describe(fault: F): string
  /** @throws FlanneletteError `usage` when this lab cannot have the fault */
  check?(fault: F, lab: FaultTarget): void
  /** nftables chains that exist while the fault lasts; their counters are shown. */
  chains?(fault: F, lab: FaultTarget): FaultChain[]
  /** Its part of the timing of all links. */
  shape?(fault: F): Partial<Shape>
  inject?(fault: F, lab: FaultTarget): Promise<void> | void
  /** Undoes `inject`, also one that failed or that the operator has repaired. */
  heal?(fault: F, lab: FaultTarget): Promise<void> | void
  count?(fault: F, lab: FaultTarget): Promise<FaultCount[]>
  /** Returns whether the status of `observer` shows the fault; `null` if it never does. Commands wait for it. */
  isSeen?(fault: F, lab: FaultTarget, observer: string, status: DaemonStatus): boolean | null
}

export type FaultRows<Kind extends FaultKind> = { readonly [K in Kind]: FaultRow<Fault & { readonly kind: K }> }

/** Returns the part that the rows share whose only argument is a host. */
export function onOneHost<Kind extends FaultKind>(kind: Kind, layer: FaultRow['layer']) {
  return { usage: '<host>', layer, parse: ([host = '']: readonly string[]) => ({ kind, host }) }
}

/** Hosts that a fault names; none for a fault of the whole lab. */
export function hostsOf(fault: Fault): readonly string[] {
  if ('hosts' in fault) return fault.hosts
  return 'host' in fault ? [fault.host] : []
}

/** `cut-host1-host2`: a fault replaces an earlier one of the same name. */
export function faultName(fault: Fault): string {
  return [fault.kind, ...hostsOf(fault).toSorted()].join('-')
}
