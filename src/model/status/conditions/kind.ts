// The form of a row in the table of conditions, and what several rows share.

import type { LogLevel } from '../../../base/log-line.ts'
import { placeholder, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { conflictRemedy } from '../../../host/routes/conflict-remedy.ts'
import type { Launch } from '../launch.ts'
import type { SetupRole } from '../setup-role.ts'

/**
 * `not-ready`: packets of pods do not go where they should. `degraded`: packets are forwarded, but the node needs
 * attention. `notice`: worth knowing, such as a fault of other nodes.
 * `normal`: explains how a peer is reached; nothing is wrong, and it is not listed.
 */
export type ConditionSeverity = 'not-ready' | 'degraded' | 'notice' | 'normal'

/** What a condition is about. The subject of one about a peer is a subnet of the peer in text form. */
export type ConditionAbout =
  | 'event-loop'
  | 'node'
  | 'store'
  | 'lease'
  | 'leases'
  | 'device'
  | 'underlay'
  | 'host'
  | 'route'
  | 'cloud'
  | 'peers'
  | 'peer'
  | 'source'
  | 'driver'

/** The log lines of a condition: one when it begins, one when it ends. */
export interface ConditionLines {
  /** Level of the first line; default: `warn`. */
  readonly level?: LogLevel
  /** Logged again only when one of the two changes. */
  readonly begins: readonly [event: string, sentence: string]
  /** `null` if another log line reports the end. */
  readonly ends: readonly [event: string, sentence: string] | null
  /** The end is not logged while the subnet is pending for another reason. */
  readonly isPending?: true
}

/** The properties that only some conditions have. */
export interface Traits {
  /** Computed on each read of the node's state; the reader logs it. */
  readonly isDerived?: true
  /** A setting of the host that holds whichever daemon runs: a new daemon is not to blame. */
  readonly isOfHostSetup?: true
  /** The process does not work, and needs a restart. */
  readonly failsLiveness?: true
  /** The store answers, but does not let this node in. */
  readonly deniesStore?: true
  /** Packets reach the peer, but not all of them, or not by the wanted path. */
  readonly warnsOfPath?: true
  /** Every other call to the cloud would fail in the same way. */
  readonly failsAllCalls?: true
  /** The check of `doctor` that finds the fault behind the condition. */
  readonly foundBy?: string
  /** A short phrase for the finding about the daemon, if another check of `doctor` reports the condition in full. */
  readonly summary?: string
}

export interface Kind<Data> extends Traits {
  readonly severity: ConditionSeverity
  readonly about: ConditionAbout
  /** For docs/conditions.md and for tests of the whole table. */
  readonly example: readonly [subject: string, data: Data]
  /** One clause. */
  readonly message: (data: Data, subject: string) => string
  /** What to do or to type; absent where the message says it, or nothing is to be done. A log line has no `launch`. */
  readonly remedy?: (data: Data, subject: string, launch?: Launch) => Remedy | null
  /** Replaces `remedy` on a node that `init` or `join` has made. */
  readonly setupRemedy?: (role: SetupRole, subject: string) => Remedy
  /** Absent if the code that raises the condition logs it, or if it follows from other conditions. */
  readonly log?: (data: NoInfer<Data>, subject: string, message: string, code: string) => ConditionLines
}

/** Infers the type of a row's data from its example. */
export const kind = <Data>(row: Kind<Data>): Kind<Data> => row

export type NoData = Readonly<Record<string, never>>
/** A response of another program, or a message of the operating system. */
export interface Caused {
  readonly cause: string
}
/** An error that has its remedy. */
export interface Failed extends Caused {
  readonly remedy: Remedy | null
}
export interface Route {
  /** The words of `ip route`, joined by blanks. No word has one: Linux refuses blanks in the name of a device. */
  readonly route: string
}

export const resolveConflict = ({ route }: Route) => conflictRemedy(route)

export const deleteLease = () =>
  steps(
    step('Find out which lease belongs to no running node.', sh`flannelette nodes`),
    step(
      "If the store is etcd, delete that lease by its node's name, address or subnet.",
      sh`flannelette remove-node ${placeholder('NAME')}`,
    ),
    'In Kubernetes, delete the Node that has the lease.',
  )
