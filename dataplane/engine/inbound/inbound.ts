// Underlay → TUN. The steps of a packet, in their order; those with a name in step.ts can be traced:
//
//   receive        a batch of datagrams; a GRO batch is split into its frames
//   decap          tunnel header: well-formed and for this node; inner IP header: lengths and IPv4 checksum
//   source-check   the outer source must be the address of the peer behind which the inner source lies (source-check/)
//   ecn            congestion marks of both headers are combined
//   hop            in plain UDP, TTL or hop limit minus one
//   admit          a packet from a standing queue may be marked or dropped (scheduler/)
//   deliver        TCP and UDP checksums are verified; consecutive packets of a flow are merged (coalesce.ts), and written
//                  to the TUN (tun-writer.ts)
//
// Frames of a GRO batch with the same headers as the last one are merged at once.
//
// Over veth a peer's kernel VTEP leaves work to the receiver that its network card would do: packets whose checksum
// field holds only the pseudo-header sum, and super-packets of up to 64 KiB in one datagram. Neither is damaged.
import { ReceiveSlots } from '../../driver/receive-slots.ts'
import type { Receiver } from '../../driver/underlay-socket.ts'
import type { DropReason } from '../../drop-reason.ts'
import type { Encapsulation } from '../../encap/encapsulation.ts'
import type { ForwardingTable } from '../../forwarding/forwarding-table.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import { holdsForFlow, isTraced, type StepSink, TRACE_PACKET } from '../../step.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import type { PeerActivity } from '../accounting/peer-activity.ts'
import type { DropRecorder } from '../flight-recorder/drop-recorder.ts'
import { decapsulateEcn, ECN_ILLEGAL, ECN_MASK, setEcn } from '../inner/ecn.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { OwnSubnets } from '../inner/own-subnets.ts'
import { packetId } from '../inner/packet-id.ts'
import {
  CHECKSUM_BAD,
  CHECKSUM_GOOD,
  CHECKSUM_PARTIAL,
  CHECKSUM_UNUSED,
  checksumOffsetOf,
  headerChecksumIsGood,
  verifyTransport,
} from '../inner/transport-checksum.ts'
import { decrementTtl } from '../inner/ttl.ts'
import type { DirectionOptions } from '../options.ts'
import { CongestionSignal } from '../scheduler/congestion-signal.ts'
import type { TrafficMeter } from '../scheduler/traffic-meter.ts'
import type { PeerAddresses } from '../source-check/peer-addresses.ts'
import { RejectedSources } from '../source-check/rejected-sources.ts'
import { SourceCheck } from '../source-check/source-check.ts'
import { Answers } from './answers.ts'
import { Coalescer } from './coalesce.ts'
import { TunGsoSupport } from './tun-gso-support.ts'
import { TunWriter } from './tun-writer.ts'
import { UnsegmentedPackets } from './unsegmented.ts'

/** Datagrams, or GRO batches of them, that one receive may return. */
const SLOTS = 16
/** Frames of a full GRO batch (UDP_GRO_CNT_MAX). */
const GRO_FRAMES = 64
/** Received bytes from which everything is written: in bulk the same few slots are used again and stay in a core's cache. */
const HELD_BYTES = 256 * 1024

const READ_PACKETS = cellOf('inbound.packets.read')
const READ_BYTES = cellOf('inbound.bytes.read')
const RECEIVE_CALLS = cellOf('inbound.calls.receive')
const PARTIAL = cellOf('inbound.checksum.partial')
const BAD = cellOf('inbound.checksum.bad')
const PROBES = cellOf('inbound.probes')
const OVERFLOWED = cellOf('socket.overflowed')

const VERDICTS = { [CHECKSUM_GOOD]: 'verified', [CHECKSUM_PARTIAL]: 'partial', [CHECKSUM_UNUSED]: 'unused' } as const

export class Inbound {
  /** Packets of the last turn, see {@link run}. */
  movedPackets = 0
  /** True if the last turn has moved more than TCP's acknowledgments. */
  hasMovedData = false
  readonly #congestion: CongestionSignal
  readonly #memory: PacketMemory
  readonly #view: DataView
  readonly #receiver: Receiver
  readonly #encapsulation: Encapsulation
  readonly #encapBytes: number
  readonly #counters: Counters
  readonly #drops: DropRecorder
  readonly #meter: TrafficMeter | undefined
  readonly #slots: ReceiveSlots
  readonly #writer: TunWriter
  readonly #coalescer: Coalescer
  readonly #unsegmented: UnsegmentedPackets
  readonly #sourceCheck: SourceCheck
  readonly rejectedSources: RejectedSources
  readonly #peerAddresses: PeerAddresses
  readonly #activity: PeerActivity
  readonly #answers: Answers
  /** Answers among the frames of the present datagram. */
  #answerCount = 0
  readonly #packet = new InnerPacket()
  #datagramSerial = 0
  #sink: StepSink | null = null
  /** True if frames may pass without a separate check of each: the sink treats their flow as one, and no TTL is decremented. */
  #mayExtend: boolean

  constructor(options: DirectionOptions) {
    const { memory, counters, settings, encapsulation, peerAddresses } = options
    this.#activity = options.activity
    this.#memory = memory
    this.#view = memory.view
    this.#answers = new Answers(memory.view)
    this.#receiver = options.receiver
    this.#encapsulation = encapsulation
    this.#encapBytes = encapsulation.headerBytes
    this.#counters = counters
    this.#congestion = new CongestionSignal(memory, counters, 'inbound', options.backlogs?.inbound)
    this.#unsegmented = new UnsegmentedPackets(memory.view, settings.mtuBytes)
    this.#mayExtend = !encapsulation.countsHop
    this.#slots = new ReceiveSlots(memory, SLOTS)
    const support = new TunGsoSupport(counters, settings)
    this.#writer = new TunWriter(memory, options.device, counters, support)
    this.#drops = options.drops
    this.#meter = options.meter
    this.#writer.drops = options.drops
    this.#coalescer = new Coalescer(memory, this.#writer, support, settings)
    const own = new OwnSubnets(settings.subnet, settings.ipv6Subnet)
    this.#peerAddresses = peerAddresses
    this.rejectedSources = new RejectedSources(options.nowMs, peerAddresses)
    this.#sourceCheck = new SourceCheck(settings, own, options.table, this.rejectedSources)
  }

  replaceTable(table: ForwardingTable): void {
    this.#sourceCheck.replaceTable(table)
  }

  setMtu(mtuBytes: number): void {
    this.#unsegmented.mtuBytes = mtuBytes
  }

  setSink(sink: StepSink | null): void {
    this.#sink = sink
    this.#mayExtend = sink === null && !this.#encapsulation.countsHop
    this.#writer.sink = sink
    this.#coalescer.sink = sink
    this.#sourceCheck.sink = sink
  }

  /**
   * Moves datagrams until the socket is empty, or without another receive once `maxPackets` have moved. A GRO batch counts
   * as its frames. The next receive fills the slots behind those in use, so that packets of a flow are coalesced across
   * receives; everything is written once the slots are used up or the turn ends. Returns the number of datagrams, or
   * -errno when the socket failed.
   */
  run(maxPackets: number): number {
    const slots = this.#slots
    let total = 0
    let packets = 0
    let heldBytes = 0
    let error = 0
    slots.first = 0
    this.hasMovedData = false
    while (packets < maxPackets) {
      slots.wanted = datagramsToAsk(maxPackets - packets, total, packets)
      const received = this.#receiver.receive(slots)
      if (received <= 0) {
        error = received
        break
      }
      if (total === 0) this.#activity.readClock()
      this.#counters.add(RECEIVE_CALLS, 1)
      this.#counters.cells[OVERFLOWED] = slots.overflowed
      const end = slots.first + received
      for (let slot = slots.first; slot < end; slot++) {
        packets += this.#receive(slot)
        heldBytes += slots.length[slot]!
      }
      total += received
      slots.first = end
      if (end < SLOTS && heldBytes < HELD_BYTES) continue
      this.#coalescer.flushAll()
      heldBytes = 0
      slots.first = 0
    }
    this.#coalescer.flushAll()
    this.movedPackets = packets
    return total > 0 ? total : error
  }

  /** Takes one datagram, or the frames of a GRO batch. Returns the packets that it counts as in a turn. */
  #receive(slot: number): number {
    const slots = this.#slots
    const at = slots.borrowedAt[slot] || slots.at(slot)
    const length = slots.length[slot]!
    const segmentSize = slots.segmentSize[slot]!
    this.#datagramSerial += 1
    if (slots.truncated[slot] === 1) {
      const id = this.#sink === null ? 0 : this.#beginTrace(this.#sink, slot, at, length)
      this.#drop('rx-truncated', id, slot, at, length, segmentSize === 0 ? 1 : Math.ceil(length / segmentSize))
      return 1
    }
    if (length === 0) {
      // `flannelette ping` and `doctor` send an empty datagram to learn whether the port is refused.
      this.#counters.add(PROBES, 1)
      return 1
    }
    this.#answerCount = 0
    let passed = 0
    let frames = 1
    if (segmentSize === 0 || segmentSize >= length || this.#isOneFrame(at, length)) {
      passed = this.#forward(slot, at, length, segmentSize)
      if (passed > 0) this.#meter?.add(this.#packet, 1, 'inbound', passed > 1)
    } else {
      for (let done = 0; done < length; done += segmentSize) {
        const first = this.#forward(slot, at + done, Math.min(segmentSize, length - done), 0)
        const more = first > 0 && this.#mayExtend ? this.#extend(at + done, segmentSize, length - done) : 0
        if (first > 0) this.#meter?.add(this.#packet, 1 + more, 'inbound')
        passed += first + more
        done += segmentSize * more
      }
      frames = Math.ceil(length / segmentSize)
    }
    if (passed > 0) {
      const sender = this.#sourceCheck.senderOf(this.#view, this.#packet, slots.peer[slot]! | 0)
      this.#activity.received(sender, passed, length - frames * this.#encapBytes, this.#answerCount)
    }
    return Math.max(frames, passed)
  }

  /**
   * Coalesces the frames whose headers are identical to those of the first, just handled, of the `length` bytes at `at`.
   * Returns how many.
   */
  #extend(at: number, segmentSize: number, length: number): number {
    const whole = ((length / segmentSize) | 0) - 1
    return whole > 0 ? this.#coalescer.extend(at + this.#encapBytes, this.#encapBytes, segmentSize, whole) : 0
  }

  /**
   * Returns whether a datagram with a segment size is a single frame: a kernel VTEP reached over veth whose pod sent
   * with UDP_SEGMENT delivers such frames, and the size is that of the inner segments. The inner length tells them
   * apart.
   */
  #isOneFrame(at: number, length: number): boolean {
    return this.#packet.fills(this.#view, at + this.#encapBytes, length - this.#encapBytes)
  }

  /**
   * Takes the frame of `length` bytes at `at` through the steps; `segmentSize` is that of inner segments, 0 for none. Returns
   * the packets that it stands for, 0 when it was dropped.
   */
  #forward(slot: number, at: number, length: number, segmentSize: number): number {
    const id = this.#sink === null ? 0 : this.#beginTrace(this.#sink, slot, at, length)
    const outerSource = this.#slots.peer[slot]! | 0
    const reason =
      this.#decap(id, at, length) ??
      this.#sourceCheck.check(id, this.#view, this.#packet, outerSource) ??
      this.#combineEcn(id, this.#slots.tos[slot]!) ??
      this.#hop() ??
      this.#congestion.markOrDrop(this.#packet)
    if (reason !== null) {
      const packets = this.#packetsInRejected(at + this.#encapBytes, length - this.#encapBytes, segmentSize)
      this.#drop(reason, id, slot, at, length, packets)
      return 0
    }
    if (this.#answers.isAnswer(this.#packet, outerSource)) this.#answerCount += 1
    return this.#deliver(id, length, segmentSize)
  }

  /** Packets that the `length` bytes behind a rejected frame's tunnel header would have counted as. */
  #packetsInRejected(at: number, length: number, segmentSize: number): number {
    const packet = this.#packet
    if (packet.read(this.#view, at, length) !== null || packet.headerBytes === 0) return 1
    if (!this.#unsegmented.isSuperPacket(packet, segmentSize)) return 1
    return this.#checksumState(segmentSize) === CHECKSUM_PARTIAL ? this.#unsegmented.count(packet, segmentSize) : 1
  }

  #checksumState(segmentSize: number): number {
    return verifyTransport(this.#memory, this.#packet, this.#unsegmented.exceedsSegment(this.#packet, segmentSize))
  }

  #decap(id: number, frameAt: number, frameBytes: number): DropReason | null {
    const packet = this.#packet
    const at = frameAt + this.#encapBytes
    const reason =
      this.#encapsulation.check(this.#view, frameAt, frameBytes) ??
      packet.read(this.#view, at, frameBytes - this.#encapBytes)
    if (reason !== null) return reason
    if (packet.version === 4 && !headerChecksumIsGood(this.#memory, at, packet.ipBytes)) return 'bad-checksum'
    if (id !== 0) this.#sink?.step({ kind: 'decap', id, datagram: this.#datagramSerial, at, length: packet.length })
    return null
  }

  /** Writes the combined mark (RFC 6040) into the inner header, unless the combination is illegal. */
  #combineEcn(id: number, outerTos: number): DropReason | null {
    const packet = this.#packet
    const before = packet.tos & ECN_MASK
    const outer = outerTos & ECN_MASK
    const after = decapsulateEcn(before, outer)
    if (after === ECN_ILLEGAL) return 'ecn-illegal'
    if (after !== before) {
      if (this.#sink !== null) this.#mayExtend = false // the sink has selected by the header as it was
      setEcn(this.#memory, packet, after)
    }
    if (id !== 0) this.#sink?.step({ kind: 'ecn', id, innerBefore: before, outer, inner: after })
    return null
  }

  #hop(): DropReason | null {
    if (!this.#encapsulation.countsHop) return null
    return decrementTtl(this.#memory, this.#packet) ? null : 'ttl-expired'
  }

  /** Returns the packets that the frame stands for. Ethernet padding behind the packet is not written. */
  #deliver(id: number, frameBytes: number, segmentSize: number): number {
    const packet = this.#packet
    if (packet.length > packet.headerBytes) this.hasMovedData = true
    if (packet.headerBytes === 0) {
      // Fragments, other protocols and malformed transport headers are left to the pod's stack, in order.
      this.#coalescer.flushHosts(packet)
      this.#writer.writePlain(id, packet.at, packet.length, frameBytes)
      return 1
    }
    const state = this.#checksumState(segmentSize)
    if (id !== 0) {
      this.#sink?.step({ kind: 'checksum', id, verdict: state === CHECKSUM_BAD ? 'bad' : VERDICTS[state as 0 | 1 | 2] })
    }
    if (state === CHECKSUM_PARTIAL) {
      this.#counters.add(PARTIAL, 1)
      if (this.#unsegmented.isSuperPacket(packet, segmentSize)) return this.#superPacket(id, frameBytes, segmentSize)
    }
    if (state === CHECKSUM_GOOD || state === CHECKSUM_PARTIAL) {
      this.#coalescer.offer(id, packet, frameBytes, state === CHECKSUM_PARTIAL)
      return 1
    }
    // A packet with a bad checksum passes alone, so that the pod's stack counts it; one without cannot be coalesced.
    if (state === CHECKSUM_BAD) this.#counters.add(BAD, 1)
    this.#coalescer.flushFlow(packet)
    this.#writer.writePlain(id, packet.at, packet.length, frameBytes)
    return 1
  }

  /** Writes the super-packet of a peer's kernel as a super-packet: the receiving kernel takes it whole. */
  #superPacket(id: number, frameBytes: number, segmentSize: number): number {
    const packet = this.#packet
    const isTcp = packet.protocol === ipv4.PROTOCOL_TCP
    const gsoTcp = packet.version === 4 ? virtioNet.GSO_TCPV4 : virtioNet.GSO_TCPV6
    const gsoSize = this.#unsegmented.gsoSize(packet, segmentSize)
    const gsoType = gsoSize === 0 ? virtioNet.GSO_NONE : isTcp ? gsoTcp : virtioNet.GSO_UDP_L4
    const packets = this.#unsegmented.count(packet, segmentSize)
    this.#coalescer.flushFlow(packet)
    this.#writer.setOffloaded(gsoType, gsoSize, packet.headerBytes, packet.ipBytes, checksumOffsetOf(packet.protocol))
    this.#writer.writeOffloaded(id, packet.at, packet.length, frameBytes, packets)
    return packets
  }

  #drop(reason: DropReason, id: number, slot: number, at: number, length: number, packets: number): void {
    this.#counters.add(READ_PACKETS, packets)
    this.#counters.add(READ_BYTES, length)
    this.#counters.drop('inbound', reason, packets, length)
    this.#drops.rejected(reason, at, length, packets, this.#slots, slot)
    if (id !== 0) this.#sink?.step({ kind: 'drop', id, direction: 'inbound', reason, packets, at, length })
  }

  /** Returns the ID of the packet in the frame of `length` bytes at `at`, 0 if the sink skips it. */
  #beginTrace(sink: StepSink, slot: number, at: number, length: number): number {
    const inner = at + this.#encapBytes
    const innerLength = Math.max(0, length - this.#encapBytes)
    const selection = sink.select?.(inner, innerLength) ?? TRACE_PACKET
    this.#mayExtend = holdsForFlow(selection) && !this.#encapsulation.countsHop
    if (!isTraced(selection)) return 0
    this.#traceReceive(sink, slot, at, length)
    return packetId(this.#view, inner, innerLength)
  }

  #traceReceive(sink: StepSink, slot: number, at: number, length: number): void {
    const slots = this.#slots
    sink.step({
      kind: 'receive',
      datagram: this.#datagramSerial,
      at,
      length,
      address: this.#peerAddresses.addressOf(slots.peer[slot]!),
      port: slots.port[slot]!,
      tos: slots.tos[slot]!,
      segmentSize: slots.segmentSize[slot]!,
    })
  }
}

/**
 * Returns how many datagrams are likely to hold the packets that are `left` of a turn, which has found `packets` in
 * `datagrams` so far. Full GRO batches may follow small ones, so a receive at most doubles the datagrams for their sake.
 */
function datagramsToAsk(left: number, datagrams: number, packets: number): number {
  const ifFull = Math.ceil(left / GRO_FRAMES)
  const asBefore = datagrams === 0 ? 0 : Math.min(Math.ceil((left * datagrams) / packets), datagrams)
  return Math.min(Math.max(ifFull, asBefore), SLOTS) | 0
}
