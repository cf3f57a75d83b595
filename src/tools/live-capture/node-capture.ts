// The packets of one node, one at a time. If a way to capture them fails, the next one takes its place.

import { icmpv4, ipv4, ipv6, tcp } from '../../../dataplane/headers.ts'
import { inOneLine } from '../../base/errors.ts'
import { echoKind, type FrameLayout, hasPorts } from '../capture/values/layout.ts'
import { prefixTest } from '../connections/capture-scope.ts'
import type { CaptureRun } from '../connections/observation.ts'
import { cookedSighting, type DraftObservation, observeFrame } from '../connections/observe-frame.ts'
import { RecentMap } from '../connections/recent-map.ts'
import type { OpenTap, PacketTap, TapOptions, TapStatistics } from './packet-tap.ts'
import { RecordCursor } from './record-cursor.ts'
import { SegmentCache } from './segment-cache.ts'

export interface NodeCaptureOptions extends TapOptions {
  readonly name: string
  readonly subnets: readonly string[]
  readonly run: CaptureRun
  readonly hidesOwnProbes: boolean
  /** The best one first. */
  readonly taps: readonly OpenTap[]
  onGap(sinceMs: number, untilMs: number): void
  warn(sentence: string): void
}

interface OpenCapture {
  readonly tap: PacketTap
  readonly records: RecordCursor
  statistics: TapStatistics
}

const MAX_ARRIVALS = 1000
const PROTOCOL_SCTP = 132

function isSctp({ view, packets: [packet] }: FrameLayout): boolean {
  if (packet === undefined) return false
  return (packet.version === 4 ? ipv4.getProtocol : ipv6.getNextHeader)(view, packet.at) === PROTOCOL_SCTP
}

export class NodeCapture {
  /** The oldest packet that is not in the table; `null` if none waited at the last `next`. */
  packet: DraftObservation | null = null
  /** The time of that packet, or else the time before which no packet will come. Milliseconds since 1970. */
  timeMs = 0
  /** Packets that have found the buffer full. */
  missed = 0
  readonly #options: NodeCaptureOptions
  readonly #untried: OpenTap[]
  readonly #isLocal: (host: string) => boolean
  /** The copies of the latest datagrams as they arrived, by the digest of their payload. */
  readonly #arrivals = new RecentMap<number, DraftObservation[]>(MAX_ARRIVALS)
  readonly #segments: SegmentCache
  #open: OpenCapture | null = null
  #failure: unknown = null
  #hasSeenSctp = false

  constructor(options: NodeCaptureOptions) {
    this.#options = options
    this.#isLocal = prefixTest(options.subnets)
    this.#segments = new SegmentCache(options.run, options.name)
    this.#untried = [...options.taps]
  }

  /** Resolves when packets are captured. @throws Error of the last tap, if none works */
  async start(): Promise<void> {
    while (this.#open === null) {
      const openTap = this.#untried.shift()
      if (openTap === undefined) throw this.#failure
      try {
        const tap = await openTap(this.#options)
        const statistics = { timeMs: Date.now(), missed: 0 }
        this.#open = { tap, records: new RecordCursor(), statistics }
      } catch (error) {
        this.#failure = error
      }
    }
    this.timeMs ||= Date.now()
  }

  /** Reports missed packets, and replaces a tap that has failed. @throws Error as `start` */
  async check(): Promise<void> {
    const { name, onGap, warn } = this.#options
    if (this.#open === null) {
      const cause = inOneLine(this.#failure)
      await this.start()
      onGap(this.timeMs, Date.now())
      warn(`the capture on ${name} was restarted, because ${cause}`)
    }
    const open = this.#open!
    const before = open.statistics
    open.statistics = open.tap.statistics()
    if (open.statistics.missed <= before.missed) return
    this.missed += open.statistics.missed - before.missed
    onGap(before.timeMs - open.tap.delayMs, open.statistics.timeMs)
  }

  /** Replaces `packet` and `timeMs`. */
  next(): void {
    this.packet = null
    const open = this.#open
    if (open === null) return
    while (this.packet === null) {
      if (open.records.advance()) this.packet = this.#observe(open.records)
      else if (!this.#readChunk(open)) return
    }
    this.timeMs = this.packet.timeMs!
  }

  close(): void {
    this.#open?.tap.close()
    this.#open = null
  }

  /** Returns false if no bytes wait. */
  #readChunk({ tap, records, statistics }: OpenCapture): boolean {
    try {
      const chunk = tap.read()
      if (chunk === null) this.timeMs = Math.max(this.timeMs, statistics.timeMs - tap.delayMs)
      else records.append(chunk)
      return chunk !== null
    } catch (error) {
      // `check` reports it.
      this.#failure = error
      this.close()
      return false
    }
  }

  #observe(record: RecordCursor): DraftObservation | null {
    const segments = this.#segments
    if (!segments.find(record)) return this.#observeAnyFrame(record)
    if (!segments.isKnown(record)) {
      const packet = this.#observeAnyFrame(record)
      if (packet === null) return null
      segments.remember(record, packet, this.#isLocal(packet.source.host))
    }
    return segments.isNeedlessCopy(record) ? null : segments.observe(record)
  }

  #observeAnyFrame(record: RecordCursor): DraftObservation | null {
    const layout = record.layout()
    const sighting = cookedSighting(record.timeMs, record.first, layout)
    if (sighting === null || (this.#options.hidesOwnProbes && isOwnProbe(layout))) return null
    const packet = observeFrame(layout, sighting, 0)!
    packet.run = this.#options.run
    packet.node = this.#options.name
    packet.isAtSender = packet.direction === 'in' && this.#isLocal(packet.source.host)
    if ('digest' in packet.message) this.#linkCopies(packet, packet.message.digest)
    if (packet.message.kind === 'other' && !this.#hasSeenSctp && isSctp(layout)) {
      this.#hasSeenSctp = true
      this.#options.warn(
        `the trace leaves out SCTP, such as that from ${packet.source.host} to ${packet.destination.host}`,
      )
    }
    return packet
  }

  #linkCopies(packet: DraftObservation, digest = 0): void {
    const copies = this.#arrivals.get(digest) ?? []
    // A datagram of a pod arrives on its port, and then on the bridge.
    const unforwarded = copies.slice(-1).filter(({ leftAs }) => leftAs === undefined)
    if (packet.direction === 'in') this.#arrivals.set(digest, [...unforwarded, packet])
    else for (const copy of copies) copy.leftAs = packet
    // A datagram stays in its flow if NAT gives it the port of DNS.
    const isRequest = packet.message.kind === 'dns' && !packet.message.isResponse
    if (isRequest && packet.direction === 'out' && copies[0]?.message.kind === 'datagram')
      packet.message = copies[0].message
  }
}

/** ping(8) puts a timestamp in front of its pattern. */
const PATTERN_OFFSET = icmpv4.HEADER_LEN + 16
const PATTERN_BYTES = 4

/** Recognises the keepalives of daemons, and the probes of `doctor` and `ping NODE`. Some are meant to be refused. */
function isOwnProbe({ view, limit, packets }: FrameLayout): boolean {
  const [packet] = packets
  if (packet === undefined) return false
  const { transport, transportAt: at, end } = packet
  if (transport === 'TCP' && hasPorts(packet)) {
    return tcp.getSourcePort(view, at) === tcp.PROBE_PORT || tcp.getDestinationPort(view, at) === tcp.PROBE_PORT
  }
  if (echoKind(view, packet) === null) return false
  if (end - at === icmpv4.HEADER_LEN) return true
  const holdsPattern = at + PATTERN_OFFSET + PATTERN_BYTES <= Math.min(end, limit)
  return holdsPattern && view.getInt32(at + PATTERN_OFFSET) === icmpv4.PROBE_PATTERN
}
