// The programs of a host that `init` or `join` has set up, and the interface of what runs them.
import type { Remedy } from '../../base/remedy.ts'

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
  label(name: string): string
  isEnabled(name: string): Promise<boolean>
  /** Also true while it starts. */
  isRunning(name: string): Promise<boolean>
  /** Does not wait until the program is ready. */
  start(service: Service): Promise<void>
  /** Resolves when the program has ended. */
  stop(name: string): Promise<void>
  hasFailed(name: string): Promise<boolean>
  /** Resolves with the last lines that the program has logged since `start`, unless the operator has seen them. */
  lastLines(name: string): Promise<string[]>
  /** Resolves with why the manager or the kernel has ended the program since `start`; `null` if neither has. */
  endCause?(name: string): Promise<EndCause | null>
}

export const MAX_LOG_LINES = 8

/** Why systemd has ended a service. The log of a program that was killed does not say it. */
export interface EndCause {
  /** A clause. */
  readonly why: string
  readonly remedy: Remedy
}

/** By the values of `$SERVICE_RESULT`, systemd.exec(5). */
const CAUSES: ReadonlyMap<string, EndCause> = new Map([
  [
    'watchdog',
    {
      why: 'it did not answer for seconds, so the watchdog of systemd killed it',
      remedy: 'check this host for load and swapping (uptime; free -m), then repeat the command',
    },
  ],
  ['oom-kill', { why: 'the kernel killed it for lack of memory', remedy: 'free memory, then repeat the command' }],
  [
    'timeout',
    { why: 'it exceeded a time limit of its unit', remedy: 'check this host for load, then repeat the command' },
  ],
  ['signal', { why: 'a signal killed it', remedy: 'journalctl -e may name the sender; then repeat the command' }],
])

/** Returns the first cause among the results of a unit's runs; `null` if the program has ended by itself. */
export function endCauseIn(results: readonly string[]): EndCause | null {
  return results.flatMap((result) => CAUSES.get(result) ?? [])[0] ?? null
}
