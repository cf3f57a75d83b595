// Finds the symptoms among requests and their responses.
import { pluralize } from '../../../base/text.ts'
import type { Observation } from '../observation.ts'
import { describeIcmpError, errorAbout, fromTo, LARGE_BYTES, MTU_HINT, pathHints, type Symptom } from './symptom.ts'
import type { Exchange, RunTraffic } from './traffic.ts'
import { elapsedMs } from './transmissions.ts'

/**
 * `waitMs`: a request counts as unanswered if the capture goes on for this long after it. Ping and TCP send again after
 * a second, and a DNS server may have to ask others.
 */
const REQUESTS: Readonly<Record<Exchange['kind'], { readonly noun: string; readonly waitMs: number }>> = {
  echo: { noun: 'ping', waitMs: 900 },
  syn: { noun: 'TCP SYN', waitMs: 900 },
  dns: { noun: 'DNS request', waitMs: 1900 },
  arp: { noun: 'ARP request', waitMs: 1900 },
  handshake: { noun: 'WireGuard handshake', waitMs: 900 },
}

/** Without any response, so many requests count as unanswered even if the capture is short or has no times. */
const MIN_SERIES = 3

/** @param runs all runs of the input, of which another may hold a response that `traffic` lacks */
export function requestSymptoms(traffic: RunTraffic, runs: readonly RunTraffic[]): Symptom[] {
  const groups = new Map<string, Exchange[]>()
  const hasIpResponses = traffic.exchanges.some(({ kind, response }) => kind !== 'arp' && response !== null)
  for (const exchange of traffic.exchanges) {
    const { source, destination } = exchange.request.first
    // A host sees the ARP requests of its whole link, but only the replies to its own.
    if (exchange.kind === 'arp' && (hasIpResponses || exchange.response || source.host === destination.host)) continue
    const key = `${exchange.kind} ${fromTo(exchange.request.last)}`
    const group = groups.get(key) ?? []
    group.push(exchange)
    groups.set(key, group)
  }
  return [...groups.values()].flatMap(
    (group) => lostResponse(group, traffic) ?? unanswered(group, traffic, runs) ?? refused(group) ?? [],
  )
}

export function isAnswered({ response, isEstablished }: Exchange): boolean {
  return response !== null || isEstablished
}

function isOverdue({ kind, request }: Exchange, traffic: RunTraffic): boolean {
  const waitedMs = elapsedMs(request.first, traffic.last)
  return waitedMs === null ? request.count >= MIN_SERIES : waitedMs >= REQUESTS[kind].waitMs
}

/** Returns how many transmissions of the request got no response. */
function lossesOf(exchange: Exchange, traffic: RunTraffic): number {
  const { kind, request, response } = exchange
  if (!isAnswered(exchange)) return request.count
  // Without times, copies of one transmission may have been counted.
  if (request.first.timeMs === null) return 0
  // The response to the latest transmission may lie beyond the end of the capture.
  const isRecent = (elapsedMs(request.last, traffic.last) ?? 0) < REQUESTS[kind].waitMs
  const open = isRecent && response !== null && request.last.number > response.last.number ? 1 : 0
  return Math.max(0, request.count - open - (response?.count ?? 1))
}

function bytesOf({ request }: Exchange): number {
  const { message } = request.first
  return message.kind === 'echo' ? (message.bytes ?? 0) : 0
}

function unanswered(group: readonly Exchange[], traffic: RunTraffic, runs: readonly RunTraffic[]): Symptom | null {
  const answered = group.filter(isAnswered)
  const errorOf = (exchange: Exchange) => errorAbout(exchange.request.last, bytesOf(exchange), traffic)
  const isSettled = (exchange: Exchange) => isAnswered(exchange) || isOverdue(exchange, traffic) || errorOf(exchange)
  const settled = group.filter(isSettled)
  const isSilent = answered.length === 0 && (settled.length > 0 || group.length >= MIN_SERIES)
  const counted = isSilent ? group : settled
  const lost = counted.filter((exchange) => lossesOf(exchange, traffic) > 0)
  const [example] = lost
  if (example === undefined) return null

  const { first, last } = example.request
  const losses = lost.reduce((sum, exchange) => sum + lossesOf(exchange, traffic), 0)
  const sent = counted.reduce((sum, { request }) => sum + request.count, 0)
  const share = `${losses < sent ? `${losses} of ` : ''}${pluralize(sent, REQUESTS[example.kind].noun)}`
  const text = `no response to ${share} ${fromTo(last)}`
  const symptom: Symptom = { kind: 'unanswered', certain: true, text, hints: pathHints(last), packet: first.number }
  if (example.kind === 'arp') {
    const hint =
      'No host of this link has the address, unless a third host made the capture: replies go only to the asker.'
    return { ...symptom, certain: false, hints: [hint] }
  }
  const error = errorOf(example)
  if (error !== undefined) {
    const { text: report, cause } = describeIcmpError(error)
    const kind = error.error === 'too-big' ? 'large-packets-lost' : 'rejected'
    return { ...symptom, kind, certain: error.error !== 'time-exceeded', text: `${text}: ${report}`, hints: [cause] }
  }
  if (answered.length > 0) return partialLoss(symptom, lost, answered)

  // A client repeats a request only if no response reached it, whatever the filter of the capture hides.
  const isRepeated = first.timeMs !== null && example.kind !== 'echo' && lost.some(({ request }) => request.count > 1)
  if (!isRepeated && isOneWay(last, traffic)) return null
  const doubt = isRepeated ? null : doubtAbout(last, traffic, settled.length > 0)
  const other = runs.find((run) => run.hasResponseTo(example))
  const hints = other === undefined ? symptom.hints : [lostBetween(other.last, first)]
  const kind = other === undefined ? 'unanswered' : 'response-lost'
  return { ...symptom, kind, certain: doubt === null, hints: doubt === null ? hints : [doubt, ...hints] }
}

function lostBetween(response: Observation, request: Observation): string {
  return `Capture ${response.run.number} has the response that capture ${request.run.number} lacks, so it is lost on its way back.`
}

function partialLoss(symptom: Symptom, lost: readonly Exchange[], answered: readonly Exchange[]): Symptom {
  const smallestLost = lost.reduce((least, exchange) => Math.min(least, bytesOf(exchange)), Infinity)
  if (smallestLost >= LARGE_BYTES && answered.every((exchange) => bytesOf(exchange) < smallestLost)) {
    const text = `${symptom.text}: only those of ${smallestLost} bytes or more are lost`
    return { ...symptom, kind: 'large-packets-lost', text, hints: [MTU_HINT] }
  }
  const hint =
    'The path works at times, or for some flows. If tcpdump reported "packets dropped by kernel", the capture may ' +
    'only have missed the responses. To measure the loss, run flannelette ping NODE'
  return { ...symptom, hints: [hint] }
}

/** Returns whether the capture is known to hide the packets in the other direction. */
function isOneWay(request: Observation, traffic: RunTraffic): boolean {
  if (request.run.filter === 'one-way') return true
  return !traffic.hasReverseOf(request) && traffic.hidesOneDirection()
}

/** Returns why the responses may exist although the capture lacks them. */
function doubtAbout(request: Observation, traffic: RunTraffic, hasWaited: boolean): string | null {
  if (!hasWaited && request.timeMs !== null) return 'The capture is short, so it may end before the responses.'
  if (request.run.filter === 'both-ways' || traffic.hasReverseOf(request)) return null
  return 'No packet in the capture goes the other way. This is a fault, unless the filter kept only one direction.'
}

/** Finds a response that is in the capture, but did not reach the client. */
function lostResponse(group: readonly Exchange[], traffic: RunTraffic): Symptom | null {
  for (const exchange of group) {
    const { kind, request, response, isEstablished } = exchange
    if (response === null || isEstablished || !isOverdue(exchange, traffic)) continue
    const subject = `the response to a ${REQUESTS[kind].noun} ${fromTo(request.last)}`
    const symptom = { kind: 'response-lost', certain: true, packet: response.first.number } as const
    const hints = pathHints(response.last)
    const wasEncapsulatedHere = request.first.tunnel === null && request.wasInTunnel
    if (wasEncapsulatedHere && !response.wasOutsideTunnel && request.first.run.filter !== 'one-way') {
      return { ...symptom, hints, text: `${subject} arrives in the tunnel, but does not come out of it` }
    }
    if (kind === 'syn' && response.count > 1 && !isReset(response.first)) {
      return {
        ...symptom,
        hints,
        text: `${subject} was sent ${response.count} times, and the client acknowledges none`,
      }
    }
  }
  return null
}

function isReset({ message }: Observation): boolean {
  return message.kind === 'tcp' && message.flags.includes('RST')
}

function refused(group: readonly Exchange[]): Symptom | null {
  const exchange = group.find(({ response }) => response !== null && isReset(response.first))
  if (exchange === undefined) return null
  return {
    kind: 'refused',
    certain: true,
    text: `a connection ${fromTo(exchange.request.last)} is refused with a TCP reset`,
    hints: ['Nothing listens on that address and port, or a firewall rejects the connection.'],
    packet: exchange.response!.first.number,
  }
}
