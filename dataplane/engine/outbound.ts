// TUN → underlay. The steps of a packet, in their order; those with a name in step.ts can be traced:
//
//   1  read       one packet, or a super-packet that stands for many, with its virtio-net header
//   2  check      version, lengths, virtio-net header against the packet behind it; a packet of the last flow with the
//                 same headers (flow-cache.ts) continues at 5
//   3  lookup     longest prefix → remote VTEP; a miss is answered with ICMP
//   4  fit        larger than the MTU or the path: answered with ICMP (DF), or sent alone for the underlay to fragment;
//                 then, in a tunnel that counts as a hop (plain UDP), TTL or hop limit minus one: at zero the packet is
//                 dropped and answered with ICMP
//   5  segment    a super-packet is segmented, unless it leaves whole (outbound-tunnel-gso.ts); a partial checksum is
//                 completed
//   6  encap      tunnel header in front, in the headroom; outer ECN and source port follow from the inner packet;
//                 equal-sized frames to one peer share a message
//   7  send       full messages leave at once, the rest when the TUN is empty or the memory is full; a refused size
//                 lowers the limit of its path (paths/)
//
// Memory: packets are read one behind the other so that each one's tunnel header ends where the packet starts and
// starts where the previous frame ends. Consecutive small packets are thus contiguous: nothing is copied and one iovec
// covers them. The batch owns these bytes until it is sent.
//
// Longer than 400 lines: the steps share the state of one packet and one batch.
import type { PacketDevice } from '../driver/packet-device.ts'
import { SendBatch } from '../driver/send-batch.ts'
import type { CompletedSend, UnderlaySocket } from '../driver/underlay-socket.ts'
import type { DropReason } from '../drop-reason.ts'
import type { Encapsulation } from '../encap/encapsulation.ts'
import { type ForwardingTable, NO_ENTRY } from '../forwarding/forwarding-table.ts'
import type { PacketMemory } from '../memory/packet-memory.ts'
import { holdsForFlow, isTraced, SKIP_FLOW, type StepSink, TRACE_PACKET } from '../step.ts'
import * as udp from '../wire/udp.ts'
import * as virtioNet from '../wire/virtio-net.ts'
import { type Counters, cellOf } from './accounting/counters.ts'
import type { PeerActivity } from './accounting/peer-activity.ts'
import { countCompleted, countSent } from './accounting/sent-counts.ts'
import type { DropRecorder } from './flight-recorder/drop-recorder.ts'
import { FlowCache } from './flow-cache.ts'
import { IcmpAnswer } from './icmp/icmp-answer.ts'
import { encapsulateEcn } from './inner/ecn.ts'
import { InnerPacket } from './inner/inner-packet.ts'
import { OwnSubnets } from './inner/own-subnets.ts'
import { packetId } from './inner/packet-id.ts'
import { isProbe } from './inner/probe.ts'
import { readAddress } from './inner/read-address.ts'
import { senderOf } from './inner/sender-of.ts'
import { completeChecksum } from './inner/transport-checksum.ts'
import { decrementTtl } from './inner/ttl.ts'
import { Segmenter } from './offload/segment.ts'
import { type DirectionOptions, TURN_PACKETS } from './options.ts'
import { checkOutbound, destinationOf, gsoSizeOf, isTunnelDatagram, vnetOf } from './outbound-check.ts'
import { partialChecksumOffset, sendTraced, traceRead } from './outbound-trace.ts'
import { TunnelGso } from './outbound-tunnel-gso.ts'
import { PathLimits } from './paths/path-limits.ts'
import { PathRefusals } from './paths/path-refusals.ts'
import type { PeerAddresses } from './source-check/peer-addresses.ts'

/** Largest read: virtio-net header and the largest IP packet. */
const READ_BYTES = virtioNet.HEADER_LEN + 65535
/**
 * Packets wait for their send in one of two areas: while the rest of a super-packet waits in one, the next packet is
 * read into the other. Always the same two, so that they stay in a core's cache. An area holds a whole turn of small
 * packets.
 */
const AREA_BYTES = 4 * 65536

const READ_PACKETS = cellOf('outbound.packets.read')
const READ_BYTES_CELL = cellOf('outbound.bytes.read')
const READ_CALLS = cellOf('outbound.calls.read')
const SUPER_PACKETS = cellOf('outbound.super-packets')
const FOREIGN_SOURCE = cellOf('outbound.foreign-source')
const PROBES = cellOf('outbound.probes')
const OVERSIZED = cellOf('outbound.oversized')

type Refusal = 'no-route' | 'too-big' | 'ttl-expired'

export class Outbound {
  readonly #device: PacketDevice
  readonly #socket: UnderlaySocket
  readonly #encapsulation: Encapsulation
  readonly #memory: PacketMemory
  readonly #view: DataView
  readonly #counters: Counters
  readonly #drops: DropRecorder
  readonly #encapBytes: number
  readonly #headroom: number
  #mtu: number
  readonly #batch: SendBatch
  readonly #segmenter: Segmenter
  readonly #tunnelGso: TunnelGso | null
  readonly #icmp: IcmpAnswer
  readonly #limits: PathLimits
  /** `null` where DF is clear. */
  readonly #refusals: PathRefusals | null
  readonly #areas: readonly [number, number]
  #area: number
  /** Where the next frame starts. */
  #cursor: number
  readonly #packet = new InnerPacket()
  readonly #lastFlow = new FlowCache()
  #lastFlowEntry = NO_ENTRY
  #isLastFlowTraced = false
  readonly #own: OwnSubnets
  readonly #activity: PeerActivity
  readonly #peerAddresses: PeerAddresses
  #table: ForwardingTable
  /** Signed, as are the compared values: an unsigned number above 2^31 is boxed when it is stored. */
  #lastDestination = 0
  #lastTable: ForwardingTable | null = null
  #lastEntry = NO_ENTRY
  #messageSerial = 0
  /** The highest serial of a message with a traced frame. */
  #lastTracedMessage = 0
  #segments = 0
  #sink: StepSink | null = null
  readonly #sendBatch = (): void => this.#send()
  readonly #unsentPacket = new InnerPacket()
  /** Returns whether a message of the batch is a single probe. */
  readonly #isProbeMessage = (message: number): boolean => {
    const batch = this.#batch
    if (batch.packets[message] !== 1 || batch.iovecCount[message] !== 1) return false
    const at = this.#memory.iovecAt(batch.iovecAt(message), 0) + this.#encapBytes
    const flaw = this.#unsentPacket.read(this.#view, at, batch.bytes[message]! - this.#encapBytes)
    return flaw === null && isProbe(this.#view, this.#unsentPacket)
  }

  constructor(options: DirectionOptions) {
    const { memory, socket, encapsulation, settings, activity } = options
    this.#device = options.device
    this.#socket = socket
    this.#encapsulation = encapsulation
    this.#activity = activity
    this.#peerAddresses = options.peerAddresses
    this.#memory = memory
    this.#view = memory.view
    this.#counters = options.counters
    this.#drops = options.drops
    this.#encapBytes = encapsulation.headerBytes
    this.#headroom = Math.max(this.#encapBytes, virtioNet.HEADER_LEN)
    this.#mtu = settings.mtuBytes
    this.#batch = new SendBatch(memory, socket.maxSegments)
    this.#segmenter = new Segmenter(memory)
    this.#tunnelGso = socket.tunnelGso === undefined ? null : new TunnelGso(socket.tunnelGso, options)
    this.#icmp = new IcmpAnswer(options)
    const paths = socket.paths ?? null
    this.#limits = new PathLimits({ ...options, paths, encapBytes: this.#encapBytes })
    this.#refusals = paths === null ? null : new PathRefusals(memory, this.#icmp, this.#limits, paths, this.#encapBytes)
    this.#areas = [memory.reserve(AREA_BYTES), memory.reserve(AREA_BYTES)]
    this.#area = this.#areas[0]
    this.#cursor = this.#area
    this.#table = options.table
    this.#own = new OwnSubnets(settings.subnet, settings.ipv6Subnet)
    socket.onSendCompleted?.((completed) => this.#onCompleted(completed))
  }

  replaceTable(table: ForwardingTable): void {
    this.#table = table
    this.#limits.replaceTable(table)
    this.#lastFlow.clear()
  }

  setMtu(mtuBytes: number): void {
    this.#mtu = mtuBytes
    this.#lastFlow.clear()
  }

  /** Asks the kernel again for the limits of paths to peers; costs nothing while no path has a limit. */
  recheckPaths(): void {
    if (this.#limits.recheck(this.#mtu)) this.#lastFlow.clear()
  }

  setSink(sink: StepSink | null): void {
    this.#sink = sink
    this.#lastFlow.clear()
    this.#icmp.sink = sink
  }

  /** Moves packets until the TUN is empty or the turn is over. Returns packets read, or -errno when the TUN failed. */
  run(): number {
    let reads = 0
    let error = 0
    this.#segments = 0
    if (this.#isLastFlowTraced) this.#lastFlow.clear() // a repeat never refers to the steps of an earlier turn
    while (reads < TURN_PACKETS && this.#segments < TURN_PACKETS) {
      if (this.#cursor > this.#area + AREA_BYTES - this.#headroom - READ_BYTES) this.#flush()
      if (this.#batch.count === 0) this.#cursor = this.#area
      const at = this.#cursor + this.#headroom
      const read = this.#device.read(at - virtioNet.HEADER_LEN, READ_BYTES)
      if (read <= 0) {
        error = read
        break
      }
      if (reads++ === 0) this.#activity.readClock()
      const length = read - virtioNet.HEADER_LEN
      if (!this.#lastFlow.matches(this.#view, at, length)) this.#take(at, length)
      else if (this.#sink !== null && this.#isLastFlowTraced) this.#repeatTraced(this.#sink, at, length)
      else this.#repeat(at)
    }
    this.#counters.add(READ_CALLS, reads)
    this.#flush()
    return reads > 0 ? reads : error
  }

  /** One packet at `at` with the headers of the last one: steps 2 to 4 give the same answers. */
  #repeat(at: number): void {
    const packet = this.#packet
    packet.addressesAt += at - packet.at
    packet.at = at
    this.#prepare(0, this.#lastFlowEntry)
    const bytes = this.#encapBytes + packet.length
    if (this.#batch.repeat(at - this.#encapBytes, bytes)) this.#cursor = at + packet.length
    else this.#add(0, this.#lastFlowEntry, false)
  }

  #repeatTraced(sink: StepSink, at: number, length: number): void {
    const checksumOffset = partialChecksumOffset(this.#view, at)
    const checksumAsRead = this.#view.getUint16(at + checksumOffset)
    this.#repeat(at)
    sink.repeatOutbound?.(at, length, this.#traceMessage(), checksumOffset, checksumAsRead)
  }

  /** One packet of `length` bytes at `at`, its virtio-net header in front of it. */
  #take(at: number, length: number): void {
    const sink = this.#sink
    const packet = this.#packet
    this.#lastFlow.clear()
    const selection = sink === null ? SKIP_FLOW : (sink.select?.(at, length) ?? TRACE_PACKET)
    const id = sink !== null && isTraced(selection) ? traceRead(sink, this.#view, at, length) : 0
    const reason = checkOutbound(this.#view, packet, at, length)
    if (reason !== null) {
      const bytes = Math.max(length, 0)
      this.#drops.malformed(reason, at, bytes, this.#drop(reason, id, at, bytes))
      return
    }
    const entry = this.#lookup(id)
    if (entry === NO_ENTRY) {
      this.#refuse('no-route', id, length, entry, 0, 0)
      return
    }
    const gsoSize = gsoSizeOf(this.#view, packet, length)
    const size = gsoSize === 0 ? packet.length : packet.headerBytes + gsoSize
    const limit = this.#limits.count === 0 ? this.#mtu : this.#limits.unfragmented(this.#table.peer(entry), this.#mtu)
    const fits = size <= limit
    if (id !== 0) sink?.step({ kind: 'fit', id, length: size, mtuBytes: limit })
    if (!fits && !packet.routersMayFragment && size > this.#advertisedMtu(entry)) {
      this.#refuse('too-big', id, length, entry, size, limit)
      return
    }
    if (this.#encapsulation.countsHop && !decrementTtl(this.#memory, packet)) {
      this.#refuse('ttl-expired', id, length, entry, size, limit)
      return
    }
    const isOwn = this.#own.containsSource(this.#view, packet)
    if (!isOwn) this.#counters.add(FOREIGN_SOURCE, packet.segments(gsoSize))
    packet.sender = this.#senderFor(fits)
    if (!fits) this.#counters.add(OVERSIZED, packet.segments(gsoSize))
    if (gsoSize !== 0) {
      this.#superPacket(id, gsoSize, entry, !fits)
      return
    }
    // The next frame overwrites bytes behind the packet's own length before a sink has copied them.
    const mayRepeat = holdsForFlow(selection) && (id === 0 || length === packet.length)
    if (mayRepeat && fits && isOwn && !this.#encapsulation.countsHop) {
      this.#lastFlow.remember(this.#view, at, length)
      this.#isLastFlowTraced = id !== 0
    }
    this.#lastFlowEntry = entry
    this.#prepare(id, entry)
    this.#add(id, entry, !fits)
  }

  /** The MTU that ICMP errors about the path to that entry's peer name. */
  #advertisedMtu(entry: number): number {
    return this.#limits.advertised(this.#table.peer(entry), this.#mtu)
  }

  /** Where outer DF is set, a packet that does not fit its path leaves from a port without DF. */
  #senderFor(fits: boolean): number {
    const { senders, paths } = this.#socket
    return fits || paths === undefined ? senderOf(this.#view, this.#packet, senders) : paths.fragmentingSender
  }

  /** Step 3. */
  #lookup(id: number): number {
    const packet = this.#packet
    let entry = packet.version === 4 ? this.#lookupIpv4() : this.#table.lookupIpv6(this.#view, destinationOf(packet))
    if (entry >= this.#table.leased && isTunnelDatagram(this.#view, packet, this.#table, entry)) entry = NO_ENTRY
    if (id === 0) return entry
    this.#sink?.step({
      kind: 'lookup',
      id,
      destination: readAddress(this.#view, this.#packet.version, destinationOf(this.#packet)),
      generation: this.#table.generation,
      entry: entry === NO_ENTRY ? null : this.#table.entry(entry),
    })
    return entry
  }

  /** The destination of the last packet is often that of this one. */
  #lookupIpv4(): number {
    const destination = this.#view.getInt32(destinationOf(this.#packet))
    if (destination !== this.#lastDestination || this.#lastTable !== this.#table) {
      this.#lastTable = this.#table
      this.#lastDestination = destination
      this.#lastEntry = this.#table.lookup(destination)
    }
    return this.#lastEntry
  }

  /** Step 5 and the tunnel header of step 6, for a packet without GSO. */
  #prepare(id: number, entry: number): void {
    const view = this.#view
    const { at, length } = this.#packet
    const vnet = vnetOf(at)
    if ((virtioNet.getFlags(view, vnet) & virtioNet.FLAG_NEEDS_CSUM) !== 0) {
      const start = virtioNet.getChecksumStart(view, vnet)
      const offset = virtioNet.getChecksumOffset(view, vnet)
      completeChecksum(this.#memory, at + start, length - start, at + start + offset, offset === udp.CHECKSUM_OFFSET)
      if (id !== 0) this.#sink?.step({ kind: 'checksum', id, verdict: 'completed' })
    }
    this.#encapsulate(at, entry)
  }

  /** The message of step 6, for a packet without GSO; bytes of the read behind the packet's own length are ignored. */
  #add(id: number, entry: number, alone: boolean): void {
    const { at, length } = this.#packet
    this.#addFrame(this.#encapBytes + length, entry, alone)
    if (id !== 0) this.#traceEncap(id, at, length, 0, 0)
    this.#batch.add(at - this.#encapBytes, this.#encapBytes + length)
    this.#cursor = at + length
  }

  /**
   * Steps 5 to 7 for a super-packet. Full messages leave at once; the last one waits until the next read fills it, or
   * the TUN is empty: half-filled sends cost as much as full ones.
   */
  #superPacket(id: number, gsoSize: number, entry: number, alone: boolean): void {
    // A trace shows each segment, so a traced packet is segmented here.
    if (this.#tunnelGso !== null && id === 0 && !alone && this.#sendWhole(this.#tunnelGso, gsoSize, entry)) return
    const segmenter = this.#segmenter
    const batch = this.#batch
    const encapBytes = this.#encapBytes
    const { at, length, headerBytes } = this.#packet
    segmenter.begin(this.#packet, gsoSize)
    this.#encapsulate(segmenter.template, entry)
    this.#counters.add(SUPER_PACKETS, 1)
    this.#segments += segmenter.count
    for (let index = 0; index < segmenter.count; index++) {
      if (segmenter.isFull) this.#flush()
      const header = segmenter.build(index)
      const payloadAt = segmenter.payloadAt(index)
      const payloadLength = segmenter.payloadLength(index)
      this.#addFrame(encapBytes + headerBytes + payloadLength, entry, alone)
      if (id !== 0) {
        const segmentId = packetId(this.#view, header, headerBytes + payloadLength, payloadAt)
        this.#sink?.step({
          kind: 'segment',
          id: segmentId,
          parent: id,
          index,
          at: header,
          headerLength: headerBytes,
          payloadAt,
          payloadLength,
        })
        this.#traceEncap(segmentId, header, headerBytes, payloadAt, payloadLength)
      }
      batch.addPair(header - encapBytes, encapBytes + headerBytes, payloadAt, payloadLength)
    }
    this.#cursor = at + length
    if (!batch.isOpen) this.#flush()
    else if (batch.sendAllButLast(this.#sendBatch)) this.#changeArea()
  }

  /** Returns whether the super-packet has left whole, after the packets that were read before it. */
  #sendWhole(tunnelGso: TunnelGso, gsoSize: number, entry: number): boolean {
    if (!tunnelGso.takes(this.#packet, gsoSize)) return false
    this.#flush()
    if (!tunnelGso.send(this.#packet, gsoSize, this.#table, entry)) return false
    this.#segments += this.#packet.segments(gsoSize)
    return true
  }

  /** The tunnel header in front of the inner packet at `at`. */
  #encapsulate(at: number, entry: number): void {
    this.#encapsulation.write(this.#view, at - this.#encapBytes, this.#table, entry, this.#packet.version)
  }

  /** Adds a frame of `bytes` to a message of the batch. */
  #addFrame(bytes: number, entry: number, alone: boolean): void {
    const tos = encapsulateEcn(this.#packet.tos)
    const peer = this.#table.peer(entry)
    const port = this.#table.port(entry)
    const { sender } = this.#packet
    if (!this.#batch.frame(peer, port, tos, bytes, alone, sender)) {
      this.#send()
      this.#batch.frame(peer, port, tos, bytes, alone, sender)
    }
  }

  /** Traces the frame just added: `bytes` of inner packet at `at`, and for a segment its payload. */
  #traceEncap(id: number, at: number, bytes: number, payloadAt: number, payloadLength: number): void {
    const headerLength = this.#encapBytes
    const message = this.#traceMessage()
    this.#sink?.step({
      kind: 'encap',
      id,
      at: at - headerLength,
      length: headerLength + bytes + payloadLength,
      payloadAt,
      payloadLength,
      headerLength,
      outerTos: encapsulateEcn(this.#packet.tos),
      message,
    })
  }

  /** Marks the message of the frame just added for a `send` step, and returns its serial. */
  #traceMessage(): number {
    const message = this.#messageSerial + this.#batch.current + 1
    this.#lastTracedMessage = Math.max(this.#lastTracedMessage, message)
    return message
  }

  /** All that is left of the batch lies in the present area: the other one is free. */
  #changeArea(): void {
    this.#area = this.#area === this.#areas[0] ? this.#areas[1] : this.#areas[0]
    this.#cursor = this.#area
  }

  /** Step 7, after which all memory is free. */
  #flush(): void {
    this.#send()
    this.#segmenter.reset()
  }

  /** Sends the batch and counts the result of each message: read and passed (or dropped) change together. */
  #send(): void {
    const batch = this.#batch
    if (batch.count === 0) return
    batch.firstSerial = this.#messageSerial + 1
    if (this.#sink === null || this.#lastTracedMessage < batch.firstSerial) this.#socket.send(batch)
    else sendTraced(this.#sink, this.#socket, batch, this.#peerAddresses)
    const hasFailed = countSent(this.#counters, batch, this.#encapBytes, this.#activity, this.#isProbeMessage)
    if (hasFailed) this.#drops.unsent(batch)
    if (this.#refusals?.handle(batch, this.#mtu)) this.#lastFlow.clear()
    this.#messageSerial += batch.count
    batch.clear()
  }

  /** Step 7 for a message whose send was pending. */
  #onCompleted(completed: CompletedSend): void {
    countCompleted(this.#counters, completed, this.#encapBytes)
    if (completed.errno !== 0) this.#drops.unsentLater(completed.errno, completed.bytes)
    if (this.#sink === null || completed.serial > this.#lastTracedMessage) return
    const { serial, peer, ...rest } = completed
    const address = this.#peerAddresses.addressOf(peer)
    this.#sink.step({ kind: 'send', message: serial, packets: 1, segmentSize: 0, address, ...rest })
  }

  /** Drops the present packet, a read of `length` bytes, and answers it with ICMP. `size` and `limit` are those of step 4. */
  #refuse(reason: Refusal, id: number, length: number, entry: number, size: number, limit: number): void {
    const packet = this.#packet
    const endsProbe = isProbe(this.#view, packet)
    const packets = this.#drop(reason, id, packet.at, length, endsProbe)
    if (reason === 'no-route') this.#icmp.networkUnreachable(id, packet)
    else if (reason === 'too-big') this.#icmp.tooBig(id, packet, this.#advertisedMtu(entry))
    else this.#icmp.timeExceeded(id, packet)
    if (!endsProbe) this.#drops.refused(reason, packet.at, length, packets, size, limit, this.#icmp.last)
  }

  /** A super-packet counts as the packets and bytes that its segmentation would have given. Returns these packets. */
  #drop(reason: DropReason, id: number, at: number, length: number, endsProbe = false): number {
    const packet = this.#packet
    const packets = packet.segments(gsoSizeOf(this.#view, packet, length))
    const bytes = length + (packets - 1) * packet.headerBytes
    if (endsProbe) this.#counters.add(PROBES, packets)
    else {
      this.#counters.add(READ_PACKETS, packets)
      this.#counters.add(READ_BYTES_CELL, bytes)
      this.#counters.drop('outbound', reason, packets, bytes)
    }
    if (id !== 0) this.#sink?.step({ kind: 'drop', id, direction: 'outbound', reason, packets, at, length })
    return packets
  }
}
