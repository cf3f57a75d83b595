// What a capture as a whole adds to the verdict of a connection: its end, its gaps, its directions, and ICMP errors.
import { Lookups } from './lookups.ts'
import {
  elapsedMs,
  endsKey,
  hostAndPort,
  type IcmpErrorMessage,
  type Observation,
  type PacketEnd,
  type PacketEnds,
} from './observation.ts'
import { RecentMap } from './recent-map.ts'
import { Transmissions } from './transmissions.ts'
import { type ConnectionOutcome, type ConnectionVerdict, LARGE_BYTES } from './verdict.ts'

export interface ObservedIcmpError extends IcmpErrorMessage {
  readonly packet: Observation
}

interface CountedError extends ObservedIcmpError {
  /** Counts how often the error was sent. A burst counts once. */
  readonly sent: Transmissions
}

/** Ping and TCP send again after a second, so a response is overdue shortly before that. */
export const RESPONSE_WAIT_MS = 900
export const GAP_TEXT = 'packets came too fast, so the capture lacks some'

const MAX_ENTRIES = 20_000
const MAX_GAPS = 100
/** For so long after a gap, the capture counts as behind. */
const BEHIND_MS = 10_000
const ANY_END: PacketEnd = { host: '', port: null }

const ERRORS: Readonly<Record<IcmpErrorMessage['error'], readonly [ConnectionOutcome, name: string]>> = {
  prohibited: ['refused', 'administratively prohibited'],
  'port-unreachable': ['refused', 'port unreachable'],
  unreachable: ['no-response', 'unreachable'],
  'too-big': ['stalled-on-large-packets', 'packet too big'],
  'time-exceeded': ['not-known', 'time exceeded'],
}

export class CaptureContext {
  /** The time up to which the capture was read; `null` if it has no times. */
  timeMs: number | null = null
  /** A SYN whose client completed the handshake, although the capture lacks the SYN-ACK. */
  synWithHiddenResponse: Observation | null = null
  /** Is told of each packet that is known to have arrived. */
  onArrival: (sent: Transmissions) => void = () => {}
  /** Is set by a live source while it reads packets seconds after their capture. */
  isLagging = false
  readonly lookups = new Lookups()
  /** The destination hosts of each source host. */
  readonly #directions = new Map<string, Set<string>>()
  #directionCount = 0
  /** Source and destination of the two directions that were added last. */
  readonly #recentHosts = ['', '', '', '']
  /** The latest error, by the ends of the packet that it quotes. */
  readonly #errors = new RecentMap<string, CountedError>(MAX_ENTRIES)
  /** The latest error whose quote is known only in part, by that part. */
  readonly #vagueErrors = new RecentMap<string, CountedError>(MAX_ENTRIES)
  readonly #gaps: { sinceMs: number; readonly untilMs: number }[] = []
  /** The latest packet that is no error. */
  #previous: Observation | null = null

  get isBehind(): boolean {
    return this.isLagging || (this.#gaps.at(-1)?.untilMs ?? -Infinity) + BEHIND_MS > (this.timeMs ?? 0)
  }

  add(packet: Observation): void {
    const { message, timeMs, tunnel } = packet
    if (timeMs !== null) this.advance(timeMs)
    if (message.kind === 'arp') return
    this.lookups.add(packet)
    if (!this.#hasRecentHosts(packet)) this.#addDirection(packet.source.host, packet.destination.host)
    if (tunnel !== null) this.#addDirection(tunnel.source.host, tunnel.destination.host)
    if (message.kind === 'icmp-error') this.#addError({ ...message, packet })
    else this.#previous = packet
  }

  /** Spares the lookup for a request and its response, which take turns. */
  #hasRecentHosts({ source, destination }: PacketEnds): boolean {
    const recent = this.#recentHosts
    const isLatest = source.host === recent[0] && destination.host === recent[1]
    return isLatest || (source.host === recent[2] && destination.host === recent[3])
  }

  #addDirection(source: string, destination: string): void {
    const recent = this.#recentHosts
    recent[2] = recent[0]!
    recent[3] = recent[1]!
    recent[0] = source
    recent[1] = destination
    if (this.#directions.get(source)?.has(destination)) return
    // The directions that are in use return with their next packets.
    if (this.#directionCount === MAX_ENTRIES) {
      this.#directions.clear()
      this.#directionCount = 0
    }
    const destinations = this.#directions.get(source) ?? new Set()
    this.#directions.set(source, destinations.add(destination))
    this.#directionCount++
  }

  #addError(error: ObservedIcmpError): void {
    const { packet, target } = error
    const quoted = error.quoted?.length ? error.quoted : this.#guessQuoted(error)
    if (quoted.length === 0) countError(this.#vagueErrors, endsKey(packet.destination, target ?? ANY_END), error)
    for (const { source, destination } of quoted) {
      countError(this.#errors, endsKey(source, destination), error)
      // A node that cannot forward a masqueraded response quotes its own address in place of the pod's.
      if (error.error === 'too-big' && source.port !== null && destination.host === packet.source.host)
        countError(this.#vagueErrors, endsKey(source, ANY_END), error)
    }
  }

  /** tcpdump prints nothing of a packet whose TTL ran out, but the error follows that packet. */
  #guessQuoted({ error, packet }: ObservedIcmpError): PacketEnds[] {
    const previous = this.#previous
    return error === 'time-exceeded' && previous?.source.host === packet.destination.host ? [previous] : []
  }

  /** Notes that the capture has gone on until this time, also without packets. */
  advance(timeMs: number): void {
    this.timeMs = Math.max(this.timeMs ?? timeMs, timeMs)
  }

  /** Notes that packets of this period may be missing. */
  addGap(sinceMs: number, untilMs: number): void {
    this.#gaps.push({ sinceMs, untilMs })
    if (this.#gaps.length <= MAX_GAPS) return
    const oldest = this.#gaps.shift()!
    this.#gaps[0]!.sinceMs = Math.min(oldest.sinceMs, this.#gaps[0]!.sinceMs)
  }

  /** Returns whether packets may be missing between these two, or within `waitMs` after the last. */
  hasGap(first: Observation, last: Observation, waitMs: number): boolean {
    return this.#gaps.some(
      ({ sinceMs, untilMs }) => (first.timeMs ?? 0) <= untilMs && (last.timeMs ?? 0) + waitMs >= sinceMs,
    )
  }

  /** Returns for how long the capture goes on after the packet; `null` without times. */
  ageMs(packet: Observation): number | null {
    return elapsedMs(packet, this)
  }

  /** Returns whether any packet goes the other way, between the same hosts or the same ends of the tunnel. */
  hasReverseOf(packet: Observation): boolean {
    return layersOf(packet).some(({ source, destination }) => this.#directions.get(destination.host)?.has(source.host))
  }

  /** Returns why the capture cannot show the response to a packet; `null` if nothing is known to hide it. */
  blindnessTo(packet: Observation): string | null {
    if (packet.run.filter === 'one-way')
      return 'the filter hides responses, so the capture cannot show whether they arrive'
    const syn = this.synWithHiddenResponse
    if (syn === null || this.hasReverseOf(syn) || this.hasReverseOf(packet)) return null
    return 'the capture holds only one direction, although TCP shows that the other one works'
  }

  /** Returns the ICMP error that a packet of so many bytes, or the tunnel packet around it, may have caused. */
  errorAbout({ first, last }: Pick<Transmissions, 'first' | 'last'>, bytes: number): CountedError | undefined {
    return [...layersOf(last), first]
      .flatMap(({ source, destination }) => this.#errorsAbout(source, destination))
      .find(({ error, packet }) => packet.number > first.number && (error !== 'too-big' || bytes >= LARGE_BYTES))
  }

  /** Returns the error about a packet of this flow, in either direction, that was too big. */
  tooBigError({ first, last }: Transmissions): CountedError | undefined {
    return [first, last]
      .flatMap(({ source, destination }) => [
        ...this.#errorsAbout(source, destination),
        ...this.#errorsAbout(destination, source),
      ])
      .find(({ error, packet }) => error === 'too-big' && packet.number > first.number)
  }

  #errorsAbout(source: PacketEnd, destination: PacketEnd): CountedError[] {
    if (this.#errors.size + this.#vagueErrors.size === 0) return []
    const exact = this.#errors.get(endsKey(source, destination))
    const targets = [destination, { host: destination.host, port: null }, ANY_END]
    const keys = [
      ...targets.map((target) => endsKey({ host: source.host, port: null }, target)),
      endsKey(source, ANY_END),
    ]
    return [exact, ...keys.map((key) => this.#vagueErrors.get(key))].filter((error) => error !== undefined)
  }
}

function countError(errors: Map<string, CountedError>, key: string, error: ObservedIcmpError): void {
  const earlier = errors.get(key)
  const sent = earlier?.error === error.error ? earlier.sent.add(error.packet) : new Transmissions(error.packet)
  errors.set(key, { ...error, sent })
}

function layersOf(packet: Observation): PacketEnds[] {
  return packet.tunnel === null ? [packet] : [packet, packet.tunnel]
}

export function hostsKey(source: PacketEnd, destination: PacketEnd): string {
  return `${source.host} ${destination.host}`
}

/** Returns a clause that says who reported what. */
export function describeIcmpError({ error, packet, target, mtu }: ObservedIcmpError): string {
  const about = target === null ? '' : ` for ${hostAndPort(target)}`
  const limit = mtu === null ? '' : `, with an MTU of ${mtu}`
  return `${packet.source.host} reports "${ERRORS[error][1]}"${about}${limit}`
}

/** `loss` is a clause about the packets that got the error in place of a response. */
export function assessIcmpError(error: ObservedIcmpError, loss: string, sent: Transmissions): ConnectionVerdict {
  const fault = error.error === 'too-big' ? 'large-packets-lost' : 'rejected'
  const text = `${loss}: ${describeIcmpError(error)}`
  if (error.endsTraceroute) return { outcome: 'ok', text: `a traceroute has reached ${error.packet.source.host}` }
  return { outcome: ERRORS[error.error][0], fault, text, evidence: sent.first, farthest: sent.farthest }
}
