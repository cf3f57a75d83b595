// What a capture as a whole adds to the verdict of a connection: its end, its gaps, its directions, and ICMP errors.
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
import type { Transmissions } from './transmissions.ts'
import { type Assessment, type ConnectionOutcome, LARGE_BYTES } from './verdict.ts'

export interface ObservedIcmpError extends IcmpErrorMessage {
  readonly packet: Observation
}

/** Ping and TCP send again after a second, so a response is overdue shortly before that. */
export const RESPONSE_WAIT_MS = 900
export const GAP_TEXT = 'packets came too fast, so the capture lacks some'

const MAX_ENTRIES = 20_000
const MAX_GAPS = 100
const ANY_END: PacketEnd = { host: '', port: null }

const ERRORS: Readonly<Record<IcmpErrorMessage['error'], readonly [ConnectionOutcome, name: string, cause: string]>> = {
  prohibited: ['refused', 'administratively prohibited', 'A firewall on that host rejects the packets.'],
  'port-unreachable': [
    'refused',
    'port unreachable',
    'Nothing listens on that port, or a firewall rejects the packets.',
  ],
  unreachable: ['no-response', 'unreachable', 'That host has no route, or the next hop does not respond to it.'],
  'too-big': [
    'stalled-on-large-packets',
    'packet too big',
    "The pods' MTU plus the tunnel's headers must fit into the MTU of the underlay.",
  ],
  'time-exceeded': ['not-known', 'time exceeded', 'The routes form a loop, unless the sender runs traceroute.'],
}

export class CaptureContext {
  /** The time up to which the capture was read; `null` if it has no times. */
  timeMs: number | null = null
  /** A SYN whose client completed the handshake, although the capture lacks the SYN-ACK. */
  synWithHiddenResponse: Observation | null = null
  /** Is told of each packet that is known to have arrived. */
  onArrival: (sent: Transmissions) => void = () => {}
  readonly #directions = new RecentMap<string, true>(MAX_ENTRIES)
  /** The latest error, by as much of the ends of the quoted packet as is known. */
  readonly #errors = new RecentMap<string, ObservedIcmpError>(MAX_ENTRIES)
  readonly #gaps: { sinceMs: number; readonly untilMs: number }[] = []

  add(packet: Observation): void {
    const { message, timeMs } = packet
    if (timeMs !== null) this.advance(timeMs)
    if (message.kind === 'arp') return
    for (const { source, destination } of layersOf(packet)) {
      const key = hostsKey(source, destination)
      if (!this.#directions.has(key)) this.#directions.set(key, true)
    }
    if (message.kind !== 'icmp-error') return
    const printed = { source: packet.destination, destination: message.target ?? ANY_END }
    for (const { source, destination } of message.quoted?.length ? message.quoted : [printed]) {
      this.#errors.set(endsKey(source, destination), { ...message, packet })
    }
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
    return layersOf(packet).some(({ source, destination }) => this.#directions.has(hostsKey(destination, source)))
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
  errorAbout({ first, last }: Pick<Transmissions, 'first' | 'last'>, bytes: number): ObservedIcmpError | undefined {
    if (this.#errors.size === 0) return undefined
    const keys = [...layersOf(last), first].flatMap(({ source, destination }) => {
      const targets = [destination, { host: destination.host, port: null }, ANY_END]
      return [
        endsKey(source, destination),
        ...targets.map((target) => endsKey({ host: source.host, port: null }, target)),
      ]
    })
    return keys
      .flatMap((key) => this.#errors.get(key) ?? [])
      .find(({ error, packet }) => packet.number > first.number && (error !== 'too-big' || bytes >= LARGE_BYTES))
  }
}

function layersOf(packet: Observation): PacketEnds[] {
  return packet.tunnel === null ? [packet] : [packet, packet.tunnel]
}

export function hostsKey(source: PacketEnd, destination: PacketEnd): string {
  return `${source.host} ${destination.host}`
}

/** Returns a clause that says who reported what, and a sentence about the cause. */
export function describeIcmpError({ error, packet, target, mtu }: ObservedIcmpError): { text: string; cause: string } {
  const [, name, cause] = ERRORS[error]
  const about = target === null ? '' : ` for ${hostAndPort(target)}`
  const limit = mtu === null ? '' : `, with an MTU of ${mtu}`
  return { text: `${packet.source.host} reports "${name}"${about}${limit}`, cause }
}

/** `loss` is a clause about the packets that got the error in place of a response. */
export function assessIcmpError(error: ObservedIcmpError, loss: string, evidence: Observation): Assessment {
  const { text, cause } = describeIcmpError(error)
  const fault = error.error === 'too-big' ? 'large-packets-lost' : 'rejected'
  return { outcome: ERRORS[error.error][0], fault, text: `${loss}: ${text}`, hint: cause, evidence }
}
