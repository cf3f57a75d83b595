// The programs of a host that `init` or `join` has set up, and the interface of what runs them.
import type { EndCause } from './unit-result.ts'

export const NODE_SERVICE = 'flannelette'
/** Debian's etcd-server has `etcd.service`, with other ports and data. */
export const STORE_SERVICE = 'flannelette-etcd'
export const KEEPER_SERVICE = 'flannelette-etcd-keeper'

export interface Service {
  readonly name: string
  readonly argv: readonly string[]
  /** For the foreground: a unit names its environment file. */
  readonly variables: Readonly<Record<string, string>>
  /** `null` for root. */
  readonly user: { readonly name: string; readonly uid: number; readonly gid: number } | null
}

/** systemd, or this process. Each call may be repeated. */
export interface ServiceManager {
  /** Returns the name of a service for the operator. */
  label(name: string): string
  /** Resolves with whether the service starts at a boot. */
  isEnabled(name: string): Promise<boolean>
  /** Also true while it starts. */
  isRunning(name: string): Promise<boolean>
  /** Does not wait until the program is ready. */
  start(service: Service): Promise<void>
  /** Resolves when the program has ended. */
  stop(name: string): Promise<void>
  /** Resolves with whether the program has failed since `start`. */
  hasFailed(name: string): Promise<boolean>
  /** Resolves with the last lines that the program has logged since `start`, unless the operator has seen them. */
  lastLines(name: string): Promise<string[]>
  /** Resolves with why the manager or the kernel has ended the program since `start`; `null` if neither has. */
  endCause?(name: string): Promise<EndCause | null>
}

export const MAX_LOG_LINES = 8
