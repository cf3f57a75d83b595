// Sends every probe of the tools: echo requests, connection attempts, and empty packets for the port of a tunnel. A series has
// its own sockets and starts no program, so hundreds can run side by side.
import { constants } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { parseIpAddress } from '../../../dataplane/index.ts'
import { nativeCode } from '../native-code.ts'
import { DISCARD_PORT, type ProbeOutcome, type ProbeResponse, type ProbeTarget } from './probe.ts'

export interface Series {
  readonly count: number
  readonly intervalMs: number
  /** The series ends this long after its last probe, unless each has an outcome before. */
  readonly waitMs: number
  /** Ends the series at the first outcome that passes this test. */
  readonly isEnough?: ((outcome: ProbeOutcome) => boolean) | undefined
  /** Ends the series early. */
  readonly signal?: AbortSignal | undefined
}

/** The sockets are read less and less often while nothing is sent. A round trip is timed by the kernel, and not by the read. */
const MAX_POLL_MS = 50

const loadSockets = () => nativeCode.use(() => import('./probe-sockets.native.ts'))

/**
 * Resolves with the outcome of each probe that was sent; `null` for silence.
 * @throws Error without koffi, or with the errno as its code if this process may not enter the namespace or open the sockets
 */
export async function sendSeries(target: ProbeTarget, series: Series): Promise<(ProbeOutcome | null)[]> {
  const { count, intervalMs, waitMs, isEnough, signal } = series
  const { openSockets } = await loadSockets()
  const outcomes: (ProbeOutcome | null)[] = []
  let isDecided = false
  const sockets = openSockets(target, (index, outcome) => {
    if (outcome === null || outcomes[index] !== null) return
    outcomes[index] = outcome
    isDecided ||= isEnough?.(outcome) === true
  })
  try {
    // The kernel needs a moment to begin stamping packets.
    await pause(1)
    let sentMs = Number.NEGATIVE_INFINITY
    while (!signal?.aborted) {
      if (outcomes.length < count && performance.now() - sentMs >= intervalMs) {
        sockets.send(outcomes.push(null) - 1)
        sentMs = performance.now()
      }
      // The time is taken first, so that a stall of this process loses no response.
      const quietMs = performance.now() - sentMs
      sockets.poll()
      const isAllSent = outcomes.length === count
      if (isDecided || (isAllSent && (quietMs >= waitMs || !outcomes.includes(null)))) break
      const dueMs = (isAllSent ? waitMs : intervalMs) - quietMs
      await pause(Math.ceil(outcomes.includes(null) ? Math.min(1 + quietMs, MAX_POLL_MS, dueMs) : dueMs))
    }
    return outcomes
  } finally {
    sockets.close()
  }
}

export interface ProbeRound {
  readonly waitMs: number
  readonly resendMs: number
  readonly signal?: AbortSignal | undefined
}

/** Repeats a probe until anyone responds. Resolves with `null` for silence. @throws Error as {@link sendSeries} */
export async function sendProbe(target: ProbeTarget, round: ProbeRound): Promise<ProbeResponse | null> {
  const count = Math.ceil(round.waitMs / round.resendMs)
  const waitMs = round.waitMs - (count - 1) * round.resendMs
  const series = { count, intervalMs: round.resendMs, waitMs, isEnough: isResponse, signal: round.signal }
  return (await sendSeries(target, series)).find(isResponse) ?? null
}

function isResponse(outcome: ProbeOutcome | null): outcome is ProbeOutcome & ProbeResponse {
  return outcome !== null && outcome.kind !== 'not-sent' && outcome.kind !== 'too-big'
}

/** Resolves with `null` if no route leads to the target. Sends nothing. @throws Error as {@link sendSeries} */
export async function sourceTowards(target: ProbeTarget): Promise<number | bigint | null> {
  const { sourceAddress } = await loadSockets()
  return sourceAddress(target)
}

export interface TcpProbeOptions {
  readonly count: number
  /** Default: the kernel chooses it. */
  readonly source?: string | undefined
}

/** The interval keeps the probes in order although they take different queues. The kernel repeats a SYN after one second. */
const FLOWS = { intervalMs: 1, waitMs: 900 }

/**
 * Probes many flows to a host. All pings between two addresses are one flow, whereas each connection has its own source port. The
 * host refuses each with a reset, whose rate Linux does not limit.
 *
 * Resolves with whether each attempt got a response, in the order of sending. Resolves with `null` if errors came instead, because
 * hosts limit the rate of ICMP errors, or if no socket can be opened.
 */
export async function probeTcp(address: string, { count, source }: TcpProbeOptions): Promise<boolean[] | null> {
  const isError = (outcome: ProbeOutcome | null) => outcome !== null && !('isRepeated' in outcome)
  const target = { ...endsOf(address, source), port: DISCARD_PORT }
  const outcomes = await sendSeries(target, { ...FLOWS, count, isEnough: isError }).catch(() => null)
  if (outcomes === null || outcomes.some(isError)) return null
  return outcomes.map((outcome) => outcome !== null && 'isRepeated' in outcome && !outcome.isRepeated)
}

export type UdpResponse = 'refused' | 'silent'

/**
 * Checks whether a host refuses a UDP port, or without a port the protocol of IP in IP. A tunnel drops the probe, so silence
 * proves nothing. But the ICMP error proves that nothing receives such packets.
 * @throws Error if the probe cannot be sent, or meets any other error
 */
export async function askTunnelPort(
  address: string,
  port: number | undefined,
  source: string,
  waitMs: number,
): Promise<UdpResponse> {
  const target = { ...endsOf(address, source), protocol: port === undefined ? 'ipip' : 'udp', port } as const
  const [outcome] = await sendSeries(target, { count: 1, intervalMs: 0, waitMs })
  if (!outcome) return 'silent'
  const refusal = port === undefined ? constants.errno.ENOPROTOOPT : constants.errno.ECONNREFUSED
  if (outcome.kind === 'rejected' && outcome.errno === refusal) return 'refused'
  throw new Error(`the probe does not reach ${address}`)
}

/** @throws Error for a text that is no address */
export function endsOf(addressText: string, sourceText = ''): Pick<ProbeTarget, 'address' | 'source'> {
  const address = parseIpAddress(addressText)
  if (address === null) throw new Error(`${addressText} is not an IP address`)
  return { address, source: parseIpAddress(sourceText) ?? undefined }
}
