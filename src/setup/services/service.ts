// The programs of a host that `init` or `join` has set up, and the interface of what runs them.

import { type Remedy, sh, step, steps } from '../../base/remedy.ts'

export const NODE_SERVICE = 'flannelette'
export const BOOT_SERVICE = 'flannelette-boot'
/** Debian's etcd-server has `etcd.service`, with other ports and data. */
export const STORE_SERVICE = 'flannelette-etcd'
export const KEEPER_SERVICE = 'flannelette-etcd-keeper'
export const FIREWALL_SERVICE = 'flannelette-firewall'

export interface Service {
  readonly name: string
  readonly argv: readonly string[]
  /** For the foreground: a unit names its environment file. */
  readonly variables: Readonly<Record<string, string>>
  /** `null` for root. */
  readonly user: { readonly name: string; readonly uid: number; readonly gid: number } | null
  /** True if the node works without it. Its failure ends no command, and it is started again. Default: false. */
  readonly isAuxiliary?: boolean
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
      why: 'it stopped responding, so the watchdog of systemd killed it',
      remedy: steps(
        step('Check this host for high load and swapping.', sh`uptime; free -m`),
        'Then repeat this command.',
      ),
    },
  ],
  [
    'oom-kill',
    { why: 'the kernel killed it for lack of memory', remedy: 'Free some memory, then repeat this command.' },
  ],
  [
    'timeout',
    { why: 'it exceeded a time limit of its unit', remedy: 'Check this host for high load, then repeat this command.' },
  ],
  [
    'signal',
    {
      why: 'a signal killed it',
      remedy: steps(
        step('Look for the sender of the signal in the journal.', sh`journalctl -e`),
        'Then repeat this command.',
      ),
    },
  ],
])

/** Returns the first cause among the results of a unit's runs; `null` if the program has ended by itself. */
export function endCauseIn(results: readonly string[]): EndCause | null {
  return results.flatMap((result) => CAUSES.get(result) ?? [])[0] ?? null
}
