// Assesses the requests of one client to one server: pings, DNS requests, or the SYN of a TCP connection.
import { namedFew, pluralize } from '../../base/text.ts'
import { assessIcmpError, type CaptureContext, GAP_TEXT, RESPONSE_WAIT_MS } from './capture-context.ts'
import type { RequestExchange } from './exchange.ts'
import {
  type ExchangeMessage,
  elapsedMs,
  fromTo,
  hostAndPort,
  isForSharedName,
  type Observation,
} from './observation.ts'
import { RecentMap } from './recent-map.ts'
import {
  type AssessedConnection,
  type ConnectionFigures,
  type ConnectionVerdict,
  HEALTHY,
  isFailure,
  LARGE_BYTES,
  notKnown,
  pending,
  untranslatedResponse,
} from './verdict.ts'

type RequestKind = ExchangeMessage['kind'] | 'syn'

/** A request is overdue after `waitMs`. A DNS server may have to ask others. */
const REQUESTS: Readonly<Record<RequestKind, { readonly noun: string; readonly waitMs: number }>> = {
  echo: { noun: 'ping', waitMs: RESPONSE_WAIT_MS },
  syn: { noun: 'TCP SYN', waitMs: RESPONSE_WAIT_MS },
  dns: { noun: 'DNS request', waitMs: 1900 },
  arp: { noun: 'ARP request', waitMs: 1900 },
  handshake: { noun: 'WireGuard handshake', waitMs: RESPONSE_WAIT_MS },
}

/** The name service responds to an unknown name after 3 s. */
const SHARED_NAME_WAIT_MS = 3900
/** So many requests in a row without a response are a failure, even if the capture is short or has no times. */
const MIN_SERIES = 3
/** A healthy DNS server also fails for some names. */
const MIN_FAILURE_SHARE = 0.05
/** A healthy endpoint of a Service also misses a single request. */
const MIN_LOSSES_OF_ENDPOINT = 2
const MAX_ENDPOINTS = 100

/** `sent`, `lost` and `open` count transmissions. */
class Totals {
  /** Without the open ones. */
  sent = 0
  lost = 0
  /** The response may still come. */
  open = 0
  responses = 0
  unansweredInRow = 0
  firstLost: RequestExchange | null = null
  /** The latest exchange that lost a packet, or else the latest for which the server failed. */
  latestFailed: RequestExchange | null = null
  smallestLostBytes = Infinity
  largestAnsweredBytes = 0
  roundTripMs: number | null = null
  longestWaitMs: number | null = null
  hasGap = false
  failures = 0
  failuresInRow = 0
  /** The code of the latest failure of a DNS server. */
  failure: string | null = null
}

function countWait({ isAnswered, waitMs, firstAttempt, request }: RequestExchange, totals: Totals): void {
  // Without a response, the client is known to have waited until its latest attempt.
  const knownMs = isAnswered ? waitMs : elapsedMs(firstAttempt, request.counted) || null
  if (knownMs !== null) totals.longestWaitMs = Math.max(totals.longestWaitMs ?? 0, knownMs)
}

function countLookup(exchange: RequestExchange, { failure }: ExchangeMessage, totals: Totals): void {
  totals.failuresInRow = failure === undefined ? 0 : totals.failuresInRow + 1
  if (failure === undefined) return
  totals.failure = failure
  totals.failures++
  if (totals.firstLost === null) totals.latestFailed = exchange
}

function assessFailures({ failure, failures, failuresInRow, responses }: Totals): ConnectionVerdict {
  const share = failures === responses ? '' : ` to ${failures} of ${pluralize(responses, 'request')}`
  const isFrequent = failures >= MIN_SERIES && failures >= MIN_FAILURE_SHARE * responses
  const isFailing = 2 * failures >= responses || isFrequent || failuresInRow >= MIN_SERIES
  return { outcome: isFailing ? 'refused' : 'ok', text: `the DNS server responds with ${failure}${share}` }
}

function endpointKey({ endpoint }: RequestExchange): string | null {
  return endpoint && hostAndPort(endpoint)
}

export class RequestSeries {
  readonly first: RequestExchange
  readonly #kind: RequestKind
  readonly #context: CaptureContext
  readonly #exchanges = new Set<RequestExchange>()
  readonly #forgotten = new Totals()
  #forgottenByEndpoint: RecentMap<string, Totals> | null = null

  constructor(kind: RequestKind, first: RequestExchange, context: CaptureContext) {
    this.first = first
    this.#kind = kind
    this.#context = context
    this.add(first)
  }

  add(exchange: RequestExchange): void {
    this.#exchanges.add(exchange)
  }

  /** Keeps only the counts of the exchange. */
  forget(exchange: RequestExchange): void {
    if (!this.#exchanges.delete(exchange)) return
    this.#count(exchange, this.#forgotten)
    const key = endpointKey(exchange)
    if (key === null) return
    this.#forgottenByEndpoint ??= new RecentMap(MAX_ENDPOINTS)
    const totals = this.#forgottenByEndpoint.get(key) ?? new Totals()
    this.#count(exchange, totals)
    this.#forgottenByEndpoint.set(key, totals)
  }

  figures(): ConnectionFigures {
    const { roundTripMs, longestWaitMs, responses } = this.#totals()
    return { roundTripMs, longestWaitMs, responses, data: null }
  }

  /** If requests have failed, the verdict has the endpoint to which they went. */
  assess(): ConnectionVerdict & Partial<Pick<AssessedConnection, 'endpoint'>> {
    const totals = this.#totals()
    const failed = totals.latestFailed
    const ofPackets = (failed && this.#failureOfEndpoint(failed)) ?? this.#assessTotals(totals)
    const { lookups, timeMs } = this.#context
    const missing = this.#kind === 'dns' ? lookups.missingFor(this.first.request.first, timeMs) : []
    if (missing.length > 0 && !isFailure(ofPackets))
      return { outcome: 'not-found', text: `the DNS server has no address for ${namedFew(missing)}`, name: missing[0] }
    if (failed === null) return ofPackets
    const { device, source, message } = failed.request.first
    const verdict = message.kind === 'dns' && isFailure(ofPackets) ? { ...ofPackets, name: message.name } : ofPackets
    // Without the names of devices, an exchange cannot tell a translation from a request to another server.
    if (device === null) return verdict
    return { ...verdict, endpoint: failed.endpoint, clientPort: source.port, farthest: failed.lastSeen }
  }

  /** The healthy endpoints of a Service must not hide a dead one. */
  #failureOfEndpoint(failed: RequestExchange): ConnectionVerdict | null {
    const key = endpointKey(failed)
    if (key === null) return null
    const totals = { ...(this.#forgottenByEndpoint?.get(key) ?? new Totals()) }
    for (const exchange of this.#exchanges) if (endpointKey(exchange) === key) this.#count(exchange, totals)
    if (totals.firstLost === null) return null
    const verdict = this.#assessLoss(totals.firstLost, totals)
    const isCertain = totals.lost >= MIN_LOSSES_OF_ENDPOINT || verdict.fault !== 'unanswered'
    return isCertain && isFailure(verdict) ? verdict : null
  }

  #assessTotals(totals: Totals): ConnectionVerdict {
    const { firstLost, responses, open, failure } = totals
    const { request, response } = this.first
    if (firstLost !== null) return this.#assessLoss(firstLost, totals)
    if (failure !== null) return assessFailures(totals)
    if (totals.hasGap) return pending(GAP_TEXT)
    if (responses > 0 || this.first.isAnswered) return HEALTHY
    if (open >= MIN_SERIES && response === null) return this.#assessLoss(this.first, totals)
    const tooEarly = `no response to a request ${fromTo(request.ends)}, but the capture may end too early for it`
    return pending(this.#context.blindnessTo(request.last) ?? tooEarly)
  }

  #totals(): Totals {
    const totals = { ...this.#forgotten }
    for (const exchange of this.#exchanges) this.#count(exchange, totals)
    return totals
  }

  #count(exchange: RequestExchange, totals: Totals): void {
    const { request, response, isAnswered, bytes, roundTripMs } = exchange
    if (!isAnswered && !this.#isOverdue(exchange)) {
      totals.open += request.count
      return
    }
    if (
      !isAnswered &&
      !this.#isProvenLost(exchange) &&
      this.#context.hasGap(request.first, request.last, RESPONSE_WAIT_MS)
    ) {
      totals.hasGap = true
      return
    }
    totals.sent += request.count
    if (this.#kind === 'dns') countWait(exchange, totals)
    totals.unansweredInRow = isAnswered ? 0 : totals.unansweredInRow + 1
    if (isAnswered && response !== null) {
      totals.responses++
      totals.largestAnsweredBytes = Math.max(totals.largestAnsweredBytes, bytes)
      if (roundTripMs !== null) totals.roundTripMs = Math.min(totals.roundTripMs ?? Infinity, roundTripMs)
      if (response.last.message.kind === 'dns') countLookup(exchange, response.last.message, totals)
    }
    const losses = this.#lossesOf(exchange)
    if (losses === 0) return
    totals.lost += losses
    totals.firstLost ??= exchange
    totals.latestFailed = exchange
    totals.smallestLostBytes = Math.min(totals.smallestLostBytes, bytes)
  }

  #isOverdue({ request, response, bytes }: RequestExchange): boolean {
    if ((response ?? request).last.dropReason !== undefined || this.#context.errorAbout(request, bytes)) return true
    const ageMs = this.#context.ageMs(request.first)
    const waitMs = isForSharedName(request.first) ? SHARED_NAME_WAIT_MS : REQUESTS[this.#kind].waitMs
    return ageMs === null ? request.count >= MIN_SERIES : ageMs >= waitMs
  }

  /** A client repeats a request only if no response reached it, whatever the capture hides. */
  #isProvenLost({ request, response }: RequestExchange): boolean {
    if ((response ?? request).last.dropReason !== undefined) return true
    return this.#kind !== 'echo' && request.first.timeMs !== null && request.count > 1
  }

  /** Returns how many transmissions of the request got no response. */
  #lossesOf({ request, response, isAnswered, isAcknowledged }: RequestExchange): number {
    if (!isAnswered) return request.count
    // Without times, copies of one transmission may have been counted.
    if (request.first.timeMs === null) return 0
    // A client repeats a request that the name service holds.
    if (isForSharedName(request.first)) return 0
    if (isAcknowledged || response === null) return request.count - 1
    // The response to the latest transmission may lie beyond the end of the capture.
    const isRecent = (this.#context.ageMs(request.last) ?? 0) < REQUESTS[this.#kind].waitMs
    const open = isRecent && request.last.number > response.last.number ? 1 : 0
    return Math.max(0, request.count - open - response.count)
  }

  #assessLoss(example: RequestExchange, totals: Totals): ConnectionVerdict {
    const { request, response, bytes } = example
    const { lost, sent, open, smallestLostBytes } = totals
    const { noun } = REQUESTS[this.#kind]
    const isSilent = lost === sent
    const share = isSilent ? pluralize(sent + open, noun) : `${lost} of ${pluralize(sent, noun)}`
    const text = `no response to ${share} ${fromTo(request.ends)}`
    const evidence = request.first
    const latest = totals.latestFailed ?? example
    if (latest.untranslatedResponse !== null && !latest.isAnswered)
      return untranslatedResponse(latest.request.first, latest.untranslatedResponse)
    const error = this.#context.errorAbout(request, bytes)
    // An error about the hosts of an ARP request quotes another packet.
    if (error !== undefined && !example.isAnswered && this.#kind !== 'arp') {
      const rejection = assessIcmpError(error, `ICMP error for ${share} ${fromTo(request.ends)}`, request)
      const isException = 2 * lost < sent && totals.unansweredInRow < MIN_SERIES && error.error !== 'too-big'
      return isException && isFailure(rejection) ? { ...rejection, outcome: 'slowed-by-loss' } : rejection
    }
    if (isSilent && response !== null) return this.#assessLostResponse(example, response.first, response.farthest)
    if (isSilent) return this.#assessSilence(example, text, sent > 0)

    if (smallestLostBytes >= LARGE_BYTES && totals.largestAnsweredBytes < smallestLostBytes) {
      const onlyLarge = `${text}: only those of ${smallestLostBytes} bytes or more are lost`
      return { outcome: 'stalled-on-large-packets', fault: 'large-packets-lost', text: onlyLarge, evidence }
    }
    const { lastSeen } = latest
    // The network has not lost a request that its pod has got.
    const isIgnored = !latest.isAnswered && lastSeen.run.scope?.isAtPod(lastSeen)
    const outcome = isIgnored || totals.unansweredInRow >= MIN_SERIES ? 'no-response' : 'slowed-by-loss'
    return { outcome, fault: 'unanswered', text, evidence, lastSeen }
  }

  #assessSilence(example: RequestExchange, text: string, hasWaited: boolean): ConnectionVerdict {
    const { first, last, farthest, count } = example.request
    const silence: ConnectionVerdict = {
      outcome: 'no-response',
      fault: 'unanswered',
      text,
      evidence: first,
      // A bridge floods an ARP request to all its ports, so only the first copy has a meaning.
      lastSeen: this.#kind === 'arp' ? first : farthest,
    }
    // A third host of the link sees the requests, but only the node of a pod also sees the replies. An announcement gets none.
    const isOfPod = first.isAtSender && first.source.host !== first.destination.host && count >= MIN_SERIES
    if (this.#kind === 'arp' && !isOfPod) return { outcome: 'not-known', fault: 'unanswered', text, evidence: first }
    if ([example, ...this.#exchanges].some((exchange) => this.#isProvenLost(exchange))) return silence
    const blindness = this.#context.blindnessTo(last)
    if (blindness !== null) return pending(blindness)
    if (!hasWaited && last.timeMs !== null) return { ...silence, ...pending(text) }
    if (last.run.filter === 'both-ways' || this.#context.hasReverseOf(last)) return silence
    return { ...silence, outcome: 'not-known' }
  }

  #assessLostResponse(example: RequestExchange, evidence: Observation, lastSeen: Observation): ConnectionVerdict {
    const { first, ends } = example.request
    const isOnFirstNode = lastSeen.node === first.node
    const isInTunnel = isOnFirstNode && lastSeen.tunnel !== null
    const fate = isInTunnel
      ? 'arrives in the tunnel, but does not come out of it'
      : 'is sent, but does not reach the client'
    const text = `the response to a ${REQUESTS[this.#kind].noun} ${fromTo(ends)} ${fate}`
    // The response of a Service leaves the node with another source address, which a filter may not select.
    const mayBeTranslated = isOnFirstNode && !isInTunnel && this.#kind !== 'echo' && !this.#isProvenLost(example)
    if (mayBeTranslated && lastSeen.run.scope?.nextSighting(lastSeen) !== 'due')
      return notKnown(`${text}, unless NAT hides it from the filter`)
    return { outcome: 'no-response', fault: 'response-lost', text, evidence, lastSeen }
  }
}
