// TUN → underlay. The steps of a packet, in their order; those with a name in step.ts can be traced:
//
//   1  read       one packet, or a super-packet that stands for many, with its virtio-net header
//   2  check      version, lengths, virtio-net header against the packet behind it; a packet of the last flow with the
//                 same headers (flow-cache.ts) continues at 5
//   3  lookup     longest prefix → remote VTEP; a miss is answered with ICMP
//   4  fit        larger than the MTU or the path: answered with ICMP (DF), or sent alone for the underlay to fragment;
//                 then, in a tunnel that counts as a hop (plain UDP), TTL or hop limit minus one: at zero the packet is
//                 dropped and answered with ICMP; a packet from a standing queue may be marked or dropped (congestion/)
//   5  segment    a super-packet is segmented, unless it leaves whole (outbound-tunnel-gso.ts); a partial checksum is
//                 completed
//   6  encap      tunnel header in front, in the headroom; outer ECN and source port (source-ports/) follow from the inner packet;
//                 equal-sized frames to one peer share a message
//   7  send       full messages leave at once, the rest when the TUN is empty or the memory is full; a refused size
//                 lowers the limit of its path (paths/)
//
// Steps 5 and 6 are in outbound-frames.ts, step 7 in outbound-send.ts.
import type { PacketDevice } from '../../driver/packet-device.ts'
import type { SendBatch } from '../../driver/send-batch.ts'
import type { UnderlaySocket } from '../../driver/underlay-socket.ts'
import type { DropReason } from '../../drop-reason.ts'
import type { Encapsulation } from '../../encap/encapsulation.ts'
import { choiceOf } from '../../encap/flow-hash.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import { holdsForFlow, isTraced, SKIP_FLOW, type StepSink, TRACE_PACKET } from '../../step.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import type { PeerActivity } from '../accounting/peer-activity.ts'
import type { DropRecorder } from '../flight-recorder/drop-recorder.ts'
import { FlowHasher } from '../inner/flow-hasher.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { OwnSubnets } from '../inner/own-subnets.ts'
import { isProbe } from '../inner/probe.ts'
import { readAddress } from '../inner/read-address.ts'
import { decrementTtl } from '../inner/ttl.ts'
import type { DirectionOptions } from '../options.ts'
import { CongestionSignal } from '../scheduler/congestion-signal.ts'
import { checkOutbound, destinationOf, gsoSizeOf, isTunnelDatagram } from './check.ts'
import { FlowCache } from './flow-cache.ts'
import { OutboundFrames, READ_BYTES } from './frames.ts'
import { IcmpAnswer } from './icmp-answer.ts'
import { PathLimits } from './path-limits.ts'
import { PathRefusals } from './path-refusals.ts'
import { RequestCounter } from './request-counter.ts'
import { BatchSender } from './send.ts'
import { FlowPorts } from './source-ports.ts'
import { partialChecksumOffset, traceRead } from './trace.ts'

const READ_PACKETS = cellOf('outbound.packets.read')
const READ_BYTES_CELL = cellOf('outbound.bytes.read')
const READ_CALLS = cellOf('outbound.calls.read')
const FOREIGN_SOURCE = cellOf('outbound.foreign-source')
const PROBES = cellOf('outbound.probes')
const OVERSIZED = cellOf('outbound.oversized')

type Refusal = 'no-route' | 'too-big' | 'ttl-expired'

export class Outbound {
  /** Packets of the last turn, see {@link run}. */
  movedPackets = 0
  /** True if the last turn has moved more than TCP's acknowledgments. */
  hasMovedData = false
  readonly requests = new RequestCounter()
  readonly congestion: CongestionSignal
  readonly #device: PacketDevice
  readonly #socket: UnderlaySocket
  readonly #encapsulation: Encapsulation
  readonly #memory: PacketMemory
  readonly #view: DataView
  readonly #counters: Counters
  readonly #drops: DropRecorder
  #mtu: number
  readonly #sharesSourcePort: boolean
  readonly #hasher: FlowHasher
  /** `null` where the hash of a flow alone decides its source port. */
  readonly #ports: FlowPorts | null
  readonly #sender: BatchSender
  readonly #frames: OutboundFrames
  readonly #icmp: IcmpAnswer
  readonly #limits: PathLimits
  /** `null` where DF is clear. */
  readonly #refusals: PathRefusals | null
  readonly #packet = new InnerPacket()
  readonly #lastFlow = new FlowCache()
  #lastFlowEntry = NO_ENTRY
  #isLastFlowTraced = false
  readonly #own: OwnSubnets
  readonly #activity: PeerActivity
  #table: ForwardingTable
  /** Signed, as are the compared values: an unsigned number above 2^31 is boxed when it is stored. */
  #lastDestination = 0
  #lastTable: ForwardingTable | null = null
  #lastEntry = NO_ENTRY
  #sink: StepSink | null = null

  constructor(options: DirectionOptions) {
    const { memory, socket, encapsulation, settings, activity } = options
    this.#device = options.device
    this.#socket = socket
    this.#encapsulation = encapsulation
    this.#activity = activity
    this.#memory = memory
    this.#view = memory.view
    this.#counters = options.counters
    this.congestion = new CongestionSignal(memory, options.counters, 'outbound', options.backlogs?.outbound)
    this.#drops = options.drops
    this.#mtu = settings.mtuBytes
    this.#sharesSourcePort = settings.sharesSourcePort === true
    this.#hasher = new FlowHasher(memory.view)
    this.#ports = settings.adaptiveSourcePorts ? new FlowPorts(memory.view, socket.senders ?? 1, activity) : null
    this.#sender = new BatchSender(options, (batch) => this.#onSent(batch))
    this.#frames = new OutboundFrames(options, this.#packet, this.#sender)
    this.#icmp = new IcmpAnswer(options)
    const paths = socket.paths ?? null
    const encapBytes = encapsulation.headerBytes
    this.#limits = new PathLimits({ ...options, paths, encapBytes })
    this.#refusals = paths === null ? null : new PathRefusals(memory, this.#icmp, this.#limits, paths, encapBytes)
    this.#table = options.table
    this.#own = new OwnSubnets(settings.subnet, settings.ipv6Subnet)
  }

  replaceTable(table: ForwardingTable): void {
    this.#table = table
    this.#frames.table = table
    this.#limits.replaceTable(table)
    this.#ports?.replaceTable(table)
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
    this.#frames.sink = sink
    this.#sender.sink = sink
    this.#icmp.sink = sink
  }

  /**
   * Moves packets until the TUN is empty, or without another read once `maxPackets` have moved. A super-packet counts as
   * its segments. Returns the number of reads, or -errno when the TUN failed.
   *
   * With `holdsTail`, the last segments of a super-packet that did not fit into its send wait for the next turn, where the
   * next super-packet fills their message. A turn that reads nothing sends them.
   */
  run(maxPackets: number, holdsTail: boolean): number {
    let reads = 0
    let error = 0
    this.movedPackets = 0
    this.hasMovedData = false
    this.#lastFlow.clear() // traces, signals and source ports depend on the turn
    while (this.movedPackets < maxPackets) {
      const at = this.#frames.makeRoom()
      const read = this.#device.read(at - virtioNet.HEADER_LEN, READ_BYTES)
      if (read <= 0) {
        error = read
        break
      }
      if (reads++ === 0) this.#activity.readClock()
      this.movedPackets += 1
      const length = read - virtioNet.HEADER_LEN
      if (!this.#lastFlow.matches(this.#view, at, length)) this.#take(at, length)
      else if (this.#sink !== null && this.#isLastFlowTraced) this.#repeatTraced(this.#sink, at, length)
      else this.#repeat(at)
    }
    this.#counters.add(READ_CALLS, reads)
    if (!holdsTail || reads === 0 || !this.#frames.hasTail) this.#frames.flush()
    return reads > 0 ? reads : error
  }

  get isHolding(): boolean {
    return this.#frames.hasTail
  }

  /** One packet at `at` with the headers of the last one: steps 2 to 4 give the same answers. */
  #repeat(at: number): void {
    const packet = this.#packet
    packet.addressesAt += at - packet.at
    packet.at = at
    this.requests.add(this.#view, packet)
    this.#frames.repeat(this.#lastFlowEntry)
  }

  #repeatTraced(sink: StepSink, at: number, length: number): void {
    const checksumOffset = partialChecksumOffset(this.#view, at)
    const checksumAsRead = this.#view.getUint16(at + checksumOffset)
    this.#repeat(at)
    sink.repeatOutbound?.(at, length, this.#sender.traceMessage(), checksumOffset, checksumAsRead)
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
    const congested = this.congestion.give(packet)
    if (congested !== null) {
      this.#drops.congested(congested, at, length, this.#drop(congested, id, at, length), size, limit)
      return
    }
    if (packet.length > packet.headerBytes) this.hasMovedData = true
    this.requests.add(this.#view, packet)
    const isOwn = this.#own.containsSource(this.#view, packet)
    if (!isOwn) this.#counters.add(FOREIGN_SOURCE, packet.segments(gsoSize))
    packet.sender = this.#senderFor(entry, fits, gsoSize !== 0)
    if (!fits) this.#counters.add(OVERSIZED, packet.segments(gsoSize))
    if (gsoSize !== 0) {
      this.movedPackets += packet.segments(gsoSize) - 1
      this.#frames.addSuperPacket(id, gsoSize, entry, !fits)
      return
    }
    // The next frame overwrites bytes behind the packet's own length before a sink has copied them.
    const mayRepeat = holdsForFlow(selection) && (id === 0 || length === packet.length)
    const isSettled = !packet.isFragment && !this.congestion.isActive && this.#ports?.isSettled !== false
    if (mayRepeat && isSettled && fits && isOwn && !this.#encapsulation.countsHop) {
      this.#lastFlow.remember(this.#view, at, length)
      this.#isLastFlowTraced = id !== 0
    }
    this.#lastFlowEntry = entry
    this.#frames.add(id, entry, !fits)
  }

  /** The MTU that ICMP errors about the path to that entry's peer name. */
  #advertisedMtu(entry: number): number {
    return this.#limits.advertised(this.#table.peer(entry), this.#mtu)
  }

  /** Where outer DF is set, a packet that does not fit its path leaves from a port without DF. */
  #senderFor(entry: number, fits: boolean, isSuperPacket: boolean): number {
    const { senders = 1, paths } = this.#socket
    if (!fits && paths !== undefined) return paths.fragmentingSender
    const isShared =
      this.#sharesSourcePort && (this.#table.isUserspacePeer(entry) || this.#encapsulation.isUserspaceOnly === true)
    if (this.#ports === null && (isShared || senders <= 1)) return 0
    const hash = this.#hasher.hashOf(this.#packet)
    if (this.#ports === null) return choiceOf(hash, senders)
    const sender = this.#ports.choose(this.#packet, isSuperPacket, hash, this.#table.peer(entry) | 0, isShared)
    if (this.#ports.hasMoved) this.#frames.flush()
    return sender
  }

  /** Step 3. */
  #lookup(id: number): number {
    const packet = this.#packet
    let entry = packet.version === 4 ? this.#lookupIpv4() : this.#table.lookupIpv6(this.#view, destinationOf(packet))
    if (entry >= this.#table.leased && isTunnelDatagram(this.#view, packet, this.#table, entry, this.#encapsulation)) {
      entry = NO_ENTRY
    }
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

  /** A size that the kernel has refused lowers the limit of its path, and thus changes the answer of step 4. */
  #onSent(batch: SendBatch): void {
    if (this.#refusals?.handle(batch, this.#mtu)) this.#lastFlow.clear()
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
