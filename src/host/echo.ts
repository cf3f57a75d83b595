// Runs `ping` of iputils as a probe: number of responses, round trip, and the ICMP errors of kernels and routers. The
// callers evaluate the result: `flannelette ping`, `flannelette doctor --peers` and the lab's pings.
import { attempt, commandFailure, type InNamespace } from './command.ts'
import { requireProgram } from './program-faults.ts'

export interface EchoOptions {
  /** Echo requests, at least 1. */
  readonly count: number
  /** Length of the whole packet in bytes, from {@link echoHeaderBytes} to 65535; default 84 (IPv6: 104), as ping's own. */
  readonly packetBytes?: number
  /**
   * True: sets DF, so that no router fragments the packet. False: this kernel and, over IPv4, routers may fragment it.
   * Absent: the kernel's default for programs, no fragmentation up to the known path MTU.
   */
  readonly dontFragment?: boolean
  /**
   * Milliseconds to wait for a response; default 1000. Without a response, a series ends this long after its last
   * request. After a response, ping waits for the rest no longer than twice the longest round trip so far or one
   * interval, whichever is larger (ping(8), `-W`; iputils' ping_common.c), so that a late last response would look lost.
   * Requests for which ping did not wait this long are sent once more, unless `anyResponse`.
   */
  readonly waitMs?: number
  /** Milliseconds between requests; default 200. */
  readonly intervalMs?: number
  /**
   * True if one answer is enough: no request is repeated, and `received` may be too small, but never 0 for that reason.
   */
  readonly anyResponse?: boolean
  /** Source address; default: the kernel chooses it. */
  readonly source?: string | undefined
  /** TTL or hop limit, 1 to 255; default: the kernel's. */
  readonly ttl?: number
  /** Four bytes that fill the data; default: ping's own. */
  readonly pattern?: number
  readonly signal?: AbortSignal | undefined
}

export interface EchoResult {
  readonly sent: number
  readonly received: number
  /** Average round trip in milliseconds, `null` without a response. */
  readonly averageMs: number | null
  /**
   * The MTU reported for a packet that was too big, in bytes, and the router that reported it; `null` for this kernel.
   */
  readonly tooBig: { readonly limitBytes: number; readonly by: string | null } | null
  /** The ICMP error in place of a response: `Destination Host Unreachable from 192.0.2.9`; empty for silence. */
  readonly refusal: string
}

/** IP and ICMP headers without options. */
const ECHO_HEADER_BYTES = 28
const IPV6_ECHO_HEADER_BYTES = 48
const DEFAULT_WAIT_MS = 1000
const DEFAULT_INTERVAL_MS = 200

/** Returns the bytes of the smallest echo request to an address: those of its headers. */
export function echoHeaderBytes(address: string): number {
  return address.includes(':') ? IPV6_ECHO_HEADER_BYTES : ECHO_HEADER_BYTES
}

/** @throws FlanneletteError `host-command`, `not-permitted` when ping itself fails */
export async function echo(address: string, options: EchoOptions, where: InNamespace = {}): Promise<EchoResult> {
  let { result, unanswered } = await sendSeries(address, options, where)
  // Each round receives at least one more answer, or waits for the whole time.
  while (unanswered > 0 && options.anyResponse !== true) {
    const again = await sendSeries(address, { ...options, count: unanswered }, where)
    result = merged(result, again.result)
    unanswered = again.unanswered
  }
  return result
}

async function sendSeries(address: string, options: EchoOptions, where: InNamespace) {
  const { count, waitMs = DEFAULT_WAIT_MS, intervalMs = DEFAULT_INTERVAL_MS, packetBytes, dontFragment } = options
  const argv = [
    ...['ping', '-n', '-c', String(count), '-W', String(waitMs / 1000), '-i', String(intervalMs / 1000)],
    ...(packetBytes === undefined ? [] : ['-s', String(packetBytes - echoHeaderBytes(address))]),
    ...(dontFragment === undefined ? [] : ['-M', dontFragment ? 'do' : 'dont']),
    ...(options.source === undefined ? [] : ['-I', options.source]),
    ...(options.ttl === undefined ? [] : ['-t', String(options.ttl)]),
    ...(options.pattern === undefined ? [] : ['-p', options.pattern.toString(16).padStart(8, '0')]),
    address,
  ]
  const timeoutMs = count * intervalMs + waitMs + 10_000
  const response = await attempt(argv, { ...where, timeoutMs, signal: options.signal })
  const output = `${response.stdout}\n${response.stderr}`
  const result = parseEcho(output)
  if (result === null) {
    // BusyBox's ping accepts some of these options, and then prints other lines.
    if (where.namespace === undefined) await requireProgram('ping')
    throw commandFailure(argv, response, where.namespace)
  }
  return { result, unanswered: unawaitedRequests(output, result, waitMs, intervalMs) }
}

/** A series, and the requests at its end that were sent once more. */
function merged(first: EchoResult, again: EchoResult): EchoResult {
  const received = first.received + again.received
  const spentMs = (first.averageMs ?? 0) * first.received + (again.averageMs ?? 0) * again.received
  return {
    sent: first.sent,
    received,
    averageMs: received === 0 ? null : spentMs / received,
    tooBig: first.tooBig ?? again.tooBig,
    refusal: first.refusal === '' ? again.refusal : first.refusal,
  }
}

/**
 * Returns the number of requests at the end of a series for which ping may have stopped waiting early: neither they nor
 * a later request had a response, and ping may have waited one interval for the last. 0 for a series without a response,
 * for which ping waits the whole time.
 */
function unawaitedRequests(output: string, { sent, received }: EchoResult, waitMs: number, intervalMs: number): number {
  if (received === 0) return 0
  // Answers arrive in order: a missing response before an answered request is lost. A redirect is not a response.
  let last = 0
  for (const [, number] of output.matchAll(/icmp_seq=(\d+) (?!Redirect)/g)) last = Math.max(last, Number(number))
  // ping prints no number for requests that this host refuses to send.
  const errors = Number(/\+(\d+) errors/.exec(output)?.[1] ?? 0)
  const cutShort = Math.ceil(waitMs / intervalMs) - 1
  return Math.max(0, Math.min(sent - last, sent - received - errors, cutShort))
}

/** Matches `From 192.0.2.9: icmp_seq=1`, `From fd00:1:: icmp_seq=1`: a colon after an address that may end with two. */
const FROM_ROUTER = 'From (\\S*?[^:]|\\S*?::):? icmp_seq=\\d+ '
const ROUTER_LIMIT = new RegExp(`${FROM_ROUTER}(?:Frag needed and DF set \\(mtu = |Packet too big: mtu=)(\\d+)`)
const ROUTER_REFUSAL = new RegExp(`${FROM_ROUTER}(?!Frag needed|Packet too big|Redirect)([A-Z][^\\n]*?)\\s*$`, 'm')

/** The errors of connect(2) by type of route (ip-route(8)). Over IPv4 ping takes EACCES for a broadcast address. */
const NOT_SENT: readonly (readonly [RegExp, string])[] = [
  [/connect: Network is unreachable/, 'Network is unreachable'],
  [/connect: No route to host/, 'No route to host'],
  [/connect: Invalid argument/, 'a blackhole route or rule discards it'],
  [/connect: Permission denied|want to ping broadcast/, 'a prohibit route or rule refuses it'],
  [/bind.*: Cannot assign requested address/, 'this host does not have the source address'],
]

/** Reads ping's output, standard error included; `null` when ping could not start to send. */
export function parseEcho(output: string): EchoResult | null {
  // Printed before the first request if there is no route; no closing line follows.
  const unreachable = NOT_SENT.find(([pattern]) => pattern.test(output))?.[1]
  if (unreachable !== undefined) return { sent: 0, received: 0, averageMs: null, tooBig: null, refusal: unreachable }
  const counts = /(\d+) packets transmitted, (\d+) received/.exec(output)
  if (counts === null) return null
  const times = /= [\d.]+\/([\d.]+)\//.exec(output)
  return {
    sent: Number(counts[1]),
    received: Number(counts[2]),
    averageMs: times === null ? null : Number(times[1]),
    tooBig: limitIn(output),
    refusal: refusalIn(output),
  }
}

function limitIn(output: string): EchoResult['tooBig'] {
  const local = /message too long, mtu\s?[=:]\s?(\d+)/i.exec(output)
  if (local !== null) return { limitBytes: Number(local[1]), by: null }
  const router = ROUTER_LIMIT.exec(output)
  return router === null ? null : { limitBytes: Number(router[2]), by: router[1] ?? null }
}

function refusalIn(output: string): string {
  const router = ROUTER_REFUSAL.exec(output)
  if (router !== null) return `${router[2]} from ${router[1]}`
  const local = /sendmsg: ([^\n]+)/.exec(output)?.[1]
  if (local === undefined || /too long/i.test(local)) return ''
  return NOT_SENT.find(([pattern]) => pattern.test(`connect: ${local}`))?.[1] ?? local
}

/** Returns the host that tried to forward the request and so does not have its destination; `null` for other results. */
export function forwardedBy({ refusal }: EchoResult): string | null {
  return /^(?:Time .*|.*(?:Net Unreachable|Host Unreachable|No route)) from (\S+)$/.exec(refusal)?.[1] ?? null
}
