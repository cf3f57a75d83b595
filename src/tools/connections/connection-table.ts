// Sorts the packets of one capture into connections, and gives each connection a verdict. It reads no clock and
// no host, so it also runs in a browser. Memory is bounded for a capture of any size.

import { CaptureContext } from './capture-context.ts'
import { EndsMap, RecentEnds } from './ends-map.ts'
import { RequestExchange } from './exchange.ts'
import {
  type ExchangeMessage,
  elapsedMs,
  hostAndPort,
  isForSharedName,
  isSameEnd,
  isSamePoint,
  type Observation,
  type PacketEnd,
} from './observation.ts'
import { RecentMap } from './recent-map.ts'
import { RequestSeries } from './request-series.ts'
import { isSyn, TcpConnection } from './tcp-connection.ts'
import { assessTcp } from './tcp-verdict.ts'
import { MIN_RETRANSMISSION_GAP_MS } from './transmissions.ts'
import { UdpFlow } from './udp-flow.ts'
import type { AssessedConnection } from './verdict.ts'
import { longestWaitMs } from './wait-verdict.ts'

/** Beyond this, the connection that has been idle longest gets its final verdict. The same limit holds for requests. */
export const MAX_OPEN_CONNECTIONS = 10_000
/** Closed connections stay for their last packets. */
const MAX_CLOSED_CONNECTIONS = 2000
/** So few are collected as young objects, which costs next to nothing. */
const MAX_COMPLETE_CONNECTIONS = 50
const MAX_FIRST_PACKETS = 2000
/** A connection has one more pair of ends for each NAT on its path. */
const MAX_ENDS = 4
/** An active connection moves to the end of its queue only once in so many packets of the capture. */
const REQUEUE_PACKETS = 1000
/** The copies of a packet follow each other closely, but other cores put their packets in between. */
const RECENT_PACKETS = 32
/** The longest timeout of glibc's resolver. */
const MAX_RETRY_MS = 30_000
/** MAXNS of resolv.conf(5). */
const MAX_SERVERS = 3

/** Nothing reads these fields of an entry that has left the table. */
const RELEASED = { state: null, settled: null, client: null, server: null, endpoint: null }

interface Entry<State = TcpConnection | UdpFlow | RequestSeries>
  extends Pick<AssessedConnection, 'id' | 'protocol' | 'client' | 'startMs'> {
  server: PacketEnd
  readonly state: State
  /** The packets by whose ends the table finds it; empty after it has left the table. */
  readonly ends: Observation[]
  packets: number
  queue: Map<number, Entry> | null
  /** The number of the packet that put it at the end of the queue. */
  queuedAt: number
  /** The verdict of a connection that has closed without a problem. Only another packet can change it. */
  settled: AssessedConnection | null
  endpoint: PacketEnd | null
  isSelected: boolean
}

interface Side {
  readonly entry: Entry<TcpConnection | UdpFlow>
  readonly isFromClient: boolean
}

interface KnownRequest {
  readonly entry: Entry<RequestSeries>
  readonly exchange: RequestExchange
}

export class ConnectionTable {
  readonly context = new CaptureContext()
  /** The number of the latest packet. A source that takes the place of another one goes on from there. */
  lastNumber = 0
  /** A live source sets it. A connection that is complete then leaves the table soon, and its late packets are ignored. */
  retiresEarly = false
  readonly #onFinal: (verdict: AssessedConnection) => void
  readonly #open = new RecentMap<number, Entry>(MAX_OPEN_CONNECTIONS, (entry) => this.#retire(entry))
  readonly #closed = new RecentMap<number, Entry>(MAX_CLOSED_CONNECTIONS, (entry) => this.#retire(entry))
  readonly #complete = new RecentMap<number, Entry>(MAX_COMPLETE_CONNECTIONS, (entry) => this.#retireEarly(entry))
  readonly #retiredEarly = new RecentEnds(MAX_CLOSED_CONNECTIONS)
  readonly #tcpSides = new EndsMap<Side>()
  readonly #udpSides = new EndsMap<Side>()
  readonly #series = new Map<string, Entry<RequestSeries>>()
  /** A client may send one request to several servers, as musl's resolver does. */
  readonly #requests = new RecentMap<string, KnownRequest[]>(MAX_OPEN_CONNECTIONS, (group) => group.forEach(forget))
  /** By the fields that NAT does not change. */
  readonly #firstSegments = new RecentMap<string, Side & { readonly packet: Observation }>(MAX_FIRST_PACKETS)
  readonly #latestRequests = new RecentMap<string, KnownRequest[]>(MAX_FIRST_PACKETS)
  /** A ring of the latest packets of flows. */
  readonly #recent: Observation[] = []
  #nextRecent = 0
  #lastId = -1

  /** `onFinal` receives the verdict of each connection that leaves the table to make room. */
  constructor(onFinal: (verdict: AssessedConnection) => void = () => {}) {
    this.#onFinal = onFinal
  }

  /**
   * Takes the packets in the order of their times, with rising numbers. Returns the ID of the packet's connection.
   * Only a connection with a selected packet gets a verdict, but its other packets count too.
   */
  add(packet: Observation, isSelected = true): number | null {
    this.lastNumber = packet.number
    this.context.add(packet)
    const { message } = packet
    if (message.kind === 'other' || message.kind === 'icmp-error') return null
    // A flow to a NodePort is not known to be DNS, although its endpoint responds from port 53.
    const isOfFlow = message.kind === 'dns' && this.#udpSides.get(packet.source, packet.destination) !== undefined
    const entry =
      message.kind === 'tcp' || message.kind === 'datagram' || isOfFlow
        ? this.#addToFlow(packet)
        : this.#addToSeries(packet, message)
    if (entry === null) return null
    entry.isSelected ||= isSelected
    entry.packets++
    entry.settled = null
    const queue = this.#queueOf(entry)
    if (queue !== entry.queue || packet.number - entry.queuedAt >= REQUEUE_PACKETS) {
      entry.queue?.delete(entry.id)
      entry.queue = queue
      entry.queuedAt = packet.number
      queue.set(entry.id, entry)
    }
    return entry.id
  }

  #queueOf({ state }: Entry): Map<number, Entry> {
    if (!(state instanceof TcpConnection) || !state.isClosed) return this.#open
    const isComplete = this.retiresEarly && state.isComplete && state.opening?.isAcknowledged === true
    return isComplete ? this.#complete : this.#closed
  }

  /** Returns the present verdicts of the connections in the table, the oldest first. */
  verdicts(): AssessedConnection[] {
    const all = [...this.#complete.values(), ...this.#closed.values(), ...this.#open.values()]
    const entries = all.filter(({ isSelected }) => isSelected)
    return entries.sort((a, b) => a.id - b.id).map((entry) => this.#verdictOf(entry))
  }

  /** Returns whether this capture has the response to a request of another capture. */
  hasResponseTo(request: Observation): boolean {
    const { message, source, destination } = request
    if ('id' in message)
      return Boolean(
        requestTo(destination, this.#requests.get(requestKey(message, source, destination)))?.exchange.response,
      )
    const side = this.#tcpSides.get(source, destination) ?? this.#firstSegments.get(segmentKey(request))
    const state = side?.entry.state
    return state instanceof TcpConnection && !state.isReplacedBy(request) && Boolean(state.opening?.response)
  }

  #verdictOf(entry: Entry): AssessedConnection {
    if (entry.settled !== null) return entry.settled
    const { id, protocol, client, server, endpoint, startMs, packets, state } = entry
    const isTcp = state instanceof TcpConnection
    const assessment = isTcp ? assessTcp(state, this.context) : state.assess()
    const figures = isTcp ? state.figures(longestWaitMs(state, this.context)) : state.figures()
    const verdict = { id, protocol, client, server, endpoint, startMs, packets, ...figures, ...assessment }
    if (isTcp && state.isComplete && assessment.outcome === 'ok') entry.settled = verdict
    return verdict
  }

  #retireEarly(entry: Entry): void {
    for (const ends of entry.ends) this.#retiredEarly.add(ends)
    this.#firstSegments.delete(segmentKey((entry.state as TcpConnection).first))
    this.#retire(entry)
    // V8 leaves the entry in the tables that its maps have outgrown, which would keep all of its state until a full collection.
    Object.assign(entry, RELEASED)
  }

  #retire(entry: Entry): void {
    const sides = entry.protocol === 'tcp' ? this.#tcpSides : this.#udpSides
    for (const packet of entry.ends.splice(0)) {
      const { source, destination } = packet
      if (entry.state instanceof RequestSeries) this.#series.delete(seriesKey(packet))
      if (sides.get(source, destination)?.entry === entry) sides.delete(source, destination)
      if (sides.get(destination, source)?.entry === entry) sides.delete(destination, source)
    }
    if (entry.isSelected) this.#onFinal(this.#verdictOf(entry))
  }

  #addToFlow(packet: Observation): Entry | null {
    const { source, destination, message } = packet
    const sides = message.kind === 'tcp' ? this.#tcpSides : this.#udpSides
    let side = sides.get(source, destination)
    if (
      side === undefined &&
      message.kind === 'tcp' &&
      !message.flags.includes('SYN') &&
      this.#retiredEarly.has(packet)
    )
      return null
    if (side === undefined || (side.entry.state instanceof TcpConnection && side.entry.state.isReplacedBy(packet))) {
      side = this.#translatedSide(packet) ?? this.#sideOfRecentCopy(packet, sides) ?? this.#openFlow(packet)
      if (side === undefined) return null
      sides.set(destination, source, { entry: side.entry, isFromClient: !side.isFromClient })
      sides.set(source, destination, side)
      side.entry.ends.push(packet)
      if (side.isFromClient) noteEndpoint(side.entry, destination)
      else noteService(side.entry, packet)
    }
    this.#recent[this.#nextRecent] = packet
    this.#nextRecent = (this.#nextRecent + 1) % RECENT_PACKETS
    side.entry.state.add(packet, side.isFromClient)
    return side.entry
  }

  /** Finds the flow of a translated datagram, or of a TCP connection whose translation changes after its first segment. */
  #sideOfRecentCopy(packet: Observation, sides: EndsMap<Side>): Side | null {
    const { message } = packet
    // In tcpdump's text, the relative numbers of different connections are equal.
    if (isSyn(packet) || (message.kind === 'tcp' && message.acknowledgment === 1)) return null
    for (let age = 1; age <= this.#recent.length; age++) {
      const earlier = this.#recent.at(this.#nextRecent - age)!
      if (!isTranslatedCopy(earlier, packet)) continue
      const side = sides.get(earlier.source, earlier.destination)
      return side !== undefined && side.entry.ends.length < MAX_ENDS ? side : null
    }
    return null
  }

  /** Finds the connection of a first packet whose addresses or ports NAT has changed. */
  #translatedSide(packet: Observation): Side | null {
    const { message } = packet
    if (message.kind !== 'tcp') {
      const known = this.#firstSegments.get(segmentKey(packet))
      return known && !isRetired(known.entry) && isTranslatedCopy(known.packet, packet) ? known : null
    }
    const isResponse =
      message.acknowledgment !== null && (message.flags.includes('SYN') || message.flags.includes('RST'))
    const known = this.#firstSegments.get(
      isResponse ? `${(message.acknowledgment - 1) >>> 0} null` : segmentKey(packet),
    )
    if (known === undefined || isRetired(known.entry) || known.entry.ends.length >= MAX_ENDS) return null
    const { entry, isFromClient } = known
    // With DNAT, one device can show a request to a pod and a response from a Service.
    if (isResponse) return isSameEnd(entry.client, packet.destination) ? { entry, isFromClient: false } : null
    // tcpdump's relative numbers begin in the same way for every connection.
    if (message.acknowledgment === 1) return null
    return isSameEnd(known.packet.source, packet.source) || isLeavingCopy(known.packet, packet)
      ? { entry, isFromClient }
      : null
  }

  #openFlow(packet: Observation): Side | undefined {
    if (packet.run.scope?.includes(packet) === false) return undefined
    const { source, destination, message } = packet
    if (message.kind !== 'tcp') {
      const entry = this.#newEntry(packet, 'udp', source, destination, new UdpFlow(packet, this.context))
      this.#firstSegments.set(segmentKey(packet), { entry, isFromClient: true, packet })
      return { entry, isFromClient: true }
    }
    // Without the handshake, the end with the lower port, or with a named one, is taken for the server.
    const isFromClient = message.flags.includes('SYN')
      ? isSyn(packet)
      : (Number(source.port) || 0) >= (Number(destination.port) || 0)
    const [client, server] = isFromClient ? [source, destination] : [destination, source]
    const entry = this.#newEntry(packet, 'tcp', client, server, new TcpConnection(packet, this.context))
    this.#firstSegments.set(segmentKey(packet), { entry, isFromClient, packet })
    return { entry, isFromClient }
  }

  #addToSeries(packet: Observation, message: ExchangeMessage): Entry | null {
    const { source, destination } = packet
    if (message.isResponse) {
      const known = requestTo(source, this.#requests.get(requestKey(message, destination, source)))
      if (known === undefined || isRetired(known.entry)) return null
      known.exchange.addResponse(packet)
      this.context.onArrival(known.exchange.request)
      return known.entry
    }
    const key = requestKey(message, source, destination)
    const mark = message.kind === 'dns' ? message.id : (message.digest ?? message.id)
    const latestKey = `${message.kind} ${mark}`
    const latest = this.#latestRequests.get(latestKey) ?? []
    const mayBeMasqueraded = mark !== '' && latest.some(({ exchange }) => mayLeaveAs(exchange, packet))
    const group = this.#requests.get(key) ?? (mayBeMasqueraded ? latest : [])
    let known = requestTo(destination, group)
    if (known !== undefined && !isRetired(known.entry) && !isForOtherHost(known.exchange.request.first, packet)) {
      known.exchange.addRequest(packet)
      if (packet.device === null || known.exchange.endpoint !== null) noteEndpoint(known.entry, destination)
    } else {
      if (packet.run.scope?.includes(packet) === false) return null
      const earlier = latest.at(-1)?.exchange
      known = this.#openExchange(
        packet,
        message,
        earlier && isNewAttempt(earlier, packet) ? earlier.firstAttempt : packet,
      )
      if (group.push(known) > MAX_SERVERS) forget(group.shift()!)
      this.#latestRequests.set(latestKey, group)
    }
    this.#requests.set(key, group)
    return known.entry
  }

  #openExchange(packet: Observation, { kind }: ExchangeMessage, firstAttempt: Observation): KnownRequest {
    const exchange = new RequestExchange(packet, firstAttempt)
    const client = { host: packet.source.host, port: null }
    const key = seriesKey(packet)
    let entry = this.#series.get(key)
    if (entry === undefined) {
      entry = this.#newEntry(packet, kind, client, packet.destination, new RequestSeries(kind, exchange, this.context))
      entry.ends.push(packet)
      this.#series.set(key, entry)
    }
    entry.state.add(exchange)
    return { entry, exchange }
  }

  #newEntry<State>(
    first: Observation,
    protocol: Entry['protocol'],
    client: PacketEnd,
    server: PacketEnd,
    state: State,
  ): Entry<State> {
    // The packets of one GSO batch have the same number.
    this.#lastId = Math.max(this.#lastId + 1, first.number)
    return {
      id: this.#lastId,
      protocol,
      client,
      server,
      endpoint: null,
      startMs: first.timeMs,
      state,
      ends: [],
      packets: 0,
      queue: null,
      queuedAt: 0,
      settled: null,
      isSelected: false,
    }
  }
}

function isRetired({ ends }: Entry): boolean {
  return ends.length === 0
}

function forget({ entry, exchange }: KnownRequest): void {
  entry.state.forget(exchange)
}

/** An unknown server is taken to be the endpoint to which NAT has sent the latest request. */
function requestTo(server: PacketEnd, group: readonly KnownRequest[] = []): KnownRequest | undefined {
  const asks = ({ exchange: { request, endpoint } }: KnownRequest) =>
    isSameEnd(request.first.destination, server) || (endpoint !== null && isSameEnd(endpoint, server))
  return group.findLast(asks) ?? group.at(-1)
}

function noteEndpoint(entry: Entry, destination: PacketEnd): void {
  if (!isSameEnd(entry.server, destination)) entry.endpoint = destination
}

/** If the capture begins with a packet of the endpoint, only its copy for the client shows the address that was asked. */
function noteService(entry: Side['entry'], packet: Observation): void {
  const { state, server, endpoint } = entry
  if (!(state instanceof TcpConnection) || endpoint !== null || isSameEnd(server, packet.source)) return
  if (!isSameEnd(state.first.source, server) || !isLeavingCopy(state.first, packet)) return
  entry.endpoint = server
  entry.server = packet.source
}

/** Returns whether `packet` is `earlier` at its next capture point, with other ends. */
function isTranslatedCopy(earlier: Observation, packet: Observation): boolean {
  if (isSamePoint(earlier, packet) || (elapsedMs(earlier, packet) ?? Infinity) >= MIN_RETRANSMISSION_GAP_MS)
    return false
  const before = earlier.message
  const after = packet.message
  const hasSameSource = isSameEnd(earlier.source, packet.source)
  if (before.kind === 'datagram' && after.kind === 'datagram') {
    if (before.digest === undefined || after.digest === undefined) return hasSameSource && before.bytes === after.bytes
    return before.digest === after.digest && (hasSameSource || isLeavingCopy(earlier, packet))
  }
  if (before.kind !== 'tcp' || after.kind !== 'tcp') return false
  const hasSameNumbers = before.sequence === after.sequence && before.acknowledgment === after.acknowledgment
  return hasSameNumbers && (hasSameSource || isLeavingCopy(earlier, packet))
}

/** Returns whether the client repeats a request from a new socket. */
function isNewAttempt({ request, isAnswered }: RequestExchange, packet: Observation): boolean {
  const { source, message } = request.first
  const isSoon = (elapsedMs(request.last, packet) ?? Infinity) <= MAX_RETRY_MS
  return message.kind === 'dns' && !isAnswered && isSoon && source.host === packet.source.host
}

/** Equal bytes do not prove a copy: the probes of all daemons are equal. A request leaves a node once, and before its response. */
function mayLeaveAs({ request, response }: RequestExchange, packet: Observation): boolean {
  return response === null && request.last.direction === 'in' && isLeavingCopy(request.first, packet)
}

/**
 * Returns whether `packet` can be `first` with another source: a node masquerades a packet as it leaves. A packet from the
 * receiver of `first` is that receiver's own.
 */
function isLeavingCopy(first: Observation, packet: Observation): boolean {
  const isSoon = (elapsedMs(first, packet) ?? 0) < MIN_RETRANSMISSION_GAP_MS
  const isOfReceiver = isSameEnd(first.destination, packet.source)
  return isSoon && !isOfReceiver && first.direction === 'in' && packet.direction === 'out'
}

/**
 * Returns whether the client uses the ID of a request for another server too, as some ping programs and resolvers do. A packet
 * passes a device once in each direction, so the time is needed to tell that from NAT only if the capture lacks the direction, or
 * if tcpdump has printed `?` for devices that it cannot name.
 */
function isForOtherHost(first: Observation, packet: Observation): boolean {
  const isPointKnown = packet.direction !== null && packet.device !== '?'
  const isNoCopy = isPointKnown || (elapsedMs(first, packet) ?? 0) >= MIN_RETRANSMISSION_GAP_MS
  return (
    isNoCopy &&
    packet.device !== null &&
    isSamePoint(first, packet) &&
    !isSameEnd(first.destination, packet.destination)
  )
}

/** The node answers the queries for its names in place of the server, so they say nothing about that server. */
function seriesKey(request: Observation): string {
  const { message, source, destination } = request
  return `${message.kind} ${source.host} ${hostAndPort(destination)} ${isForSharedName(request)}`
}

function segmentKey({ message }: Observation): string {
  if (message.kind === 'tcp') return `${message.sequence} ${message.acknowledgment}`
  return message.kind === 'datagram' ? `${message.digest}` : ''
}

/** The key omits the server where it can, because DNAT changes it. */
function requestKey({ kind, id }: ExchangeMessage, client: PacketEnd, server: PacketEnd): string {
  if (kind === 'arp') return `${kind} ${client.host} ${id}`
  return `${kind} ${hostAndPort(client)} ${kind === 'handshake' ? server.host : id}`
}
