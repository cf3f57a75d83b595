// Pings in a namespace whose late answers do not count as lost: ping(8) with a count does not wait for them.
import { attempt } from '../../../src/host/command.ts'
import { echo } from '../../../src/host/echo.ts'
import { until, WAIT_LIMIT_MS } from '../until.ts'

/** How long an answer may take on a busy machine. */
const WAIT_MS = 5000

/** How many of so many pings are answered. Silence costs `waitMs`. */
export async function answered(namespace: string, to: string, count = 3, waitMs = WAIT_MS): Promise<number> {
  return (await echo(to, { count, intervalMs: 50, waitMs }, { namespace })).received
}

/** Pings until an answer comes, at most so long; returns and prints the milliseconds since `since`. */
export async function untilAnswered(namespace: string, to: string, limitMs = WAIT_LIMIT_MS, since = performance.now()) {
  const isAnswered = async () => (await answered(namespace, to, 1, 1000)) === 1
  await until(isAnswered, { what: `an answer of ${to}`, limitMs, intervalMs: 50 })
  const ms = performance.now() - since
  console.log(`${to} answers after ${(ms / 1000).toFixed(1)} s`)
  return ms
}

/**
 * Arguments of a ping that sends until its answer number `count` has come: it reports how many it has sent, for tests
 * that compare packet counters.
 */
export function pingArguments(to: string, count: number, more: readonly string[] = []): string[] {
  return ['ping', '-n', '-c', String(count), '-i', '0.2', '-w', '30', ...more, to]
}

/**
 * From the output of such a ping: how many requests it has sent, and the numbers of the first `count` that were not answered.
 * It may have sent more, when the last answer was late.
 */
export function pingsIn(output: string, count: number): { readonly sent: number; readonly lost: readonly number[] } {
  const answered = new Set([...output.matchAll(/icmp_seq=(\d+) (?:ttl|hlim)=/g)].map(([, number]) => Number(number)))
  const numbers = Array.from({ length: count }, (_, index) => index + 1)
  const sent = Number(/(\d+) packets transmitted/.exec(output)?.[1])
  return { sent, lost: numbers.filter((number) => !answered.has(number)) }
}

/** Sends until the first `count` requests are answered, all of them, and returns how many were sent. */
export async function sentUntilAnswered(namespace: string, to: string, count: number): Promise<number> {
  const { stdout, stderr } = await attempt(pingArguments(to, count, ['-i', '0.05']), { namespace, timeoutMs: 60_000 })
  const { sent, lost } = pingsIn(stdout, count)
  if (lost.length > 0) throw new Error(`not all of ${count} are answered: ${stdout}${stderr}`)
  return sent
}
