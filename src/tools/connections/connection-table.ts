// Sorts the packets of one capture into connections, and gives each connection a verdict. This folder reads no clock and
// no host, so it also runs in a browser. Memory is bounded for a capture of any size.
import { CaptureContext } from './capture-context.ts'
import { RequestExchange } from './exchange.ts'
import {
  type ExchangeMessage,
  elapsedMs,
  endsKey,
  hostAndPort,
  isSamePoint,
  type Observation,
  type PacketEnd,
} from './observation.ts'
import { RecentMap } from './recent-map.ts'
import { RequestSeries } from './request-series.ts'
import { assessTcp } from './tcp-assessment.ts'
import { isSyn, TcpConnection } from './tcp-connection.ts'
import { MIN_RETRANSMISSION_GAP_MS } from './transmissions.ts'
import { UdpFlow } from './udp-flow.ts'
import type { AssessedConnection } from './verdict.ts'

/** Beyond this, the connection that has been idle longest gets its final verdict. The same limit holds for requests. */
export const MAX_OPEN_CONNECTIONS = 10_000
/** Closed connections stay for their last packets. */
const MAX_CLOSED_CONNECTIONS = 2000
const MAX_FIRST_PACKETS = 2000
/** A connection has one more pair of ends for each NAT on its path. */
const MAX_KEYS = 8

interface Entry<State = TcpConnection | UdpFlow | RequestSeries>
  extends Pick<AssessedConnection, 'id' | 'protocol' | 'client' | 'server' | 'startMs'> {
  readonly state: State
  readonly keys: string[]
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
  readonly #onFinal: (verdict: AssessedConnection) => void
  readonly #open = new RecentMap<number, Entry>(MAX_OPEN_CONNECTIONS, (entry) => this.#retire(entry))
  readonly #closed = new RecentMap<number, Entry>(MAX_CLOSED_CONNECTIONS, (entry) => this.#retire(entry))
  /** By protocol, source and destination. */
  readonly #sides = new Map<string, Side>()
  readonly #series = new Map<string, Entry<RequestSeries>>()
  readonly #requests = new RecentMap<string, KnownRequest>(MAX_OPEN_CONNECTIONS, ({ entry, exchange }) =>
    entry.state.forget(exchange),
  )
  /** By the fields that NAT does not change. */
  readonly #firstSegments = new RecentMap<string, Side & { readonly packet: Observation }>(MAX_FIRST_PACKETS)
  readonly #latestRequests = new RecentMap<string, KnownRequest>(MAX_FIRST_PACKETS)

  /** `onFinal` receives the verdict of each connection that leaves the table to make room. */
  constructor(onFinal: (verdict: AssessedConnection) => void = () => {}) {
    this.#onFinal = onFinal
  }

  /**
   * Takes the packets in the order of their times, with rising numbers. Returns the ID of the packet's connection.
   * Only a connection with a selected packet gets a verdict, but its other packets count too.
   */
  add(packet: Observation, isSelected = true): number | null {
    this.context.add(packet)
    const { message } = packet
    if (message.kind === 'other' || message.kind === 'icmp-error') return null
    const entry =
      message.kind === 'tcp' || message.kind === 'datagram'
        ? this.#addToFlow(packet)
        : this.#addToSeries(packet, message)
    if (entry === null) return null
    entry.isSelected ||= isSelected
    const isClosed = entry.state instanceof TcpConnection && entry.state.isClosed
    const [from, to] = isClosed ? [this.#open, this.#closed] : [this.#closed, this.#open]
    from.delete(entry.id)
    to.set(entry.id, entry)
    return entry.id
  }

  /** Returns the present verdicts of the connections in the table, the oldest first. */
  verdicts(): AssessedConnection[] {
    const entries = [...this.#closed.values(), ...this.#open.values()].filter(({ isSelected }) => isSelected)
    return entries.sort((a, b) => a.id - b.id).map((entry) => this.#verdictOf(entry))
  }

  /** Returns whether this capture has the response to a request of another capture. */
  hasResponseTo(request: Observation): boolean {
    const { message, source, destination } = request
    if ('id' in message) return Boolean(this.#requests.get(requestKey(message, source, destination))?.exchange.response)
    const side = this.#sides.get(sideKey(request, source, destination)) ?? this.#firstSegments.get(segmentKey(request))
    const state = side?.entry.state
    return state instanceof TcpConnection && !state.isReplacedBy(request) && Boolean(state.opening?.response)
  }

  #verdictOf({ id, protocol, client, server, endpoint, startMs, state }: Entry): AssessedConnection {
    const assessment = state instanceof TcpConnection ? assessTcp(state, this.context) : state.assess()
    return { id, protocol, client, server, endpoint, startMs, ...state.figures(), ...assessment }
  }

  #retire(entry: Entry): void {
    for (const key of entry.keys.splice(0)) {
      if (this.#sides.get(key)?.entry === entry) this.#sides.delete(key)
      this.#series.delete(key)
    }
    if (entry.isSelected) this.#onFinal(this.#verdictOf(entry))
  }

  #addToFlow(packet: Observation): Entry {
    const { source, destination } = packet
    const key = sideKey(packet, source, destination)
    let side = this.#sides.get(key)
    if (side === undefined || (side.entry.state instanceof TcpConnection && side.entry.state.isReplacedBy(packet))) {
      side = this.#translatedSide(packet) ?? this.#openFlow(packet)
      const reverseKey = sideKey(packet, destination, source)
      this.#sides.set(reverseKey, { entry: side.entry, isFromClient: !side.isFromClient })
      this.#sides.set(key, side)
      side.entry.keys.push(key, reverseKey)
      if (side.isFromClient) noteEndpoint(side.entry, destination)
    }
    side.entry.state.add(packet, side.isFromClient)
    return side.entry
  }

  /** Finds the connection of a TCP segment whose addresses or ports NAT has changed. */
  #translatedSide(packet: Observation): Side | null {
    const { message } = packet
    if (message.kind !== 'tcp') return null
    const isResponse =
      message.acknowledgment !== null && (message.flags.includes('SYN') || message.flags.includes('RST'))
    const known = this.#firstSegments.get(
      isResponse ? `${(message.acknowledgment - 1) >>> 0} null` : segmentKey(packet),
    )
    if (known === undefined || isRetired(known.entry) || known.entry.keys.length >= MAX_KEYS) return null
    const { entry, isFromClient } = known
    // With DNAT, one device can show a request to a pod and a response from a Service.
    if (isResponse) return isSameEnd(entry.client, packet.destination) ? { entry, isFromClient: false } : null
    // tcpdump's relative numbers begin in the same way for every connection.
    if (message.acknowledgment === 1) return null
    return isSameEnd(known.packet.source, packet.source) || isLeavingCopy(known.packet, packet)
      ? { entry, isFromClient }
      : null
  }

  #openFlow(packet: Observation): Side {
    const { source, destination, message } = packet
    if (message.kind !== 'tcp') {
      return {
        entry: newEntry(packet, 'udp', source, destination, new UdpFlow(packet, this.context)),
        isFromClient: true,
      }
    }
    // Without the handshake, the end with the lower port, or with a named one, is taken for the server.
    const isFromClient = message.flags.includes('SYN')
      ? isSyn(packet)
      : (Number(source.port) || 0) >= (Number(destination.port) || 0)
    const [client, server] = isFromClient ? [source, destination] : [destination, source]
    const entry = newEntry(packet, 'tcp', client, server, new TcpConnection(packet, this.context))
    this.#firstSegments.set(segmentKey(packet), { entry, isFromClient, packet })
    return { entry, isFromClient }
  }

  #addToSeries(packet: Observation, message: ExchangeMessage): Entry | null {
    const { source, destination } = packet
    if (message.isResponse) {
      const known = this.#requests.get(requestKey(message, destination, source))
      if (known === undefined || isRetired(known.entry)) return null
      known.exchange.addResponse(packet)
      this.context.onArrival(known.exchange.request)
      return known.entry
    }
    const key = requestKey(message, source, destination)
    const latestKey = `${message.kind} ${message.id}`
    let known = this.#requests.get(key)
    const latest = this.#latestRequests.get(latestKey)
    if (latest !== undefined && message.id !== '' && isLeavingCopy(latest.exchange.request.first, packet))
      known ??= latest
    if (known !== undefined && !isRetired(known.entry) && !isForOtherHost(known.exchange.request.first, packet)) {
      known.exchange.addRequest(packet)
      noteEndpoint(known.entry, destination)
    } else {
      known?.entry.state.forget(known.exchange)
      known = this.#openExchange(packet, message)
      this.#latestRequests.set(latestKey, known)
    }
    this.#requests.set(key, known)
    return known.entry
  }

  #openExchange(packet: Observation, { kind }: ExchangeMessage): KnownRequest {
    const exchange = new RequestExchange(packet)
    const client = { host: packet.source.host, port: null }
    const key = sideKey(packet, client, packet.destination)
    let entry = this.#series.get(key)
    if (entry === undefined) {
      entry = newEntry(packet, kind, client, packet.destination, new RequestSeries(kind, exchange, this.context))
      entry.keys.push(key)
      this.#series.set(key, entry)
    }
    entry.state.add(exchange)
    return { entry, exchange }
  }
}

function newEntry<State>(
  first: Observation,
  protocol: Entry['protocol'],
  client: PacketEnd,
  server: PacketEnd,
  state: State,
): Entry<State> {
  return {
    id: first.number,
    protocol,
    client,
    server,
    endpoint: null,
    startMs: first.timeMs,
    state,
    keys: [],
    isSelected: false,
  }
}

function isRetired({ keys }: Entry): boolean {
  return keys.length === 0
}

function noteEndpoint(entry: Entry, destination: PacketEnd): void {
  if (!isSameEnd(entry.server, destination)) entry.endpoint = destination
}

function isSameEnd(a: PacketEnd, b: PacketEnd): boolean {
  return a.host === b.host && a.port === b.port
}

/** Returns whether `packet` can be `first` with another source: a node masquerades a packet as it leaves. */
function isLeavingCopy(first: Observation, packet: Observation): boolean {
  const isSoon = (elapsedMs(first, packet) ?? 0) < MIN_RETRANSMISSION_GAP_MS
  return isSoon && first.direction === 'in' && packet.direction === 'out'
}

/** Returns whether the client uses the ID of a request again for another server, as some ping programs and resolvers do. */
function isForOtherHost(first: Observation, packet: Observation): boolean {
  const isLater = (elapsedMs(first, packet) ?? 0) >= MIN_RETRANSMISSION_GAP_MS
  return (
    isLater && packet.device !== null && isSamePoint(first, packet) && !isSameEnd(first.destination, packet.destination)
  )
}

function sideKey({ message }: Observation, source: PacketEnd, destination: PacketEnd): string {
  return `${message.kind} ${endsKey(source, destination)}`
}

function segmentKey({ message }: Observation): string {
  return message.kind === 'tcp' ? `${message.sequence} ${message.acknowledgment}` : ''
}

/** The key omits the server where it can, because DNAT changes it. */
function requestKey({ kind, id }: ExchangeMessage, client: PacketEnd, server: PacketEnd): string {
  if (kind === 'arp') return `${kind} ${id}`
  return `${kind} ${hostAndPort(client)} ${kind === 'handshake' ? server.host : id}`
}
