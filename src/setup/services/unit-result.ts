// Why systemd has ended a service, in words. The log of a program that was killed does not say it.

export interface EndCause {
  /** A clause. */
  readonly why: string
  readonly remedy: string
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
