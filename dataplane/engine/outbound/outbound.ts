// TUN → underlay. The steps of a packet, in their order; those with a name in step.ts can be traced:
//
//   read      one packet, or a super-packet that stands for many, with its virtio-net header (tun-reader.ts)
//   wait      the only place where a packet waits: in the queue of its flow, while the worker or the card is busy (wait.ts)
//   check     version, lengths, and the virtio-net header against the packet behind it (check.ts)
//   lookup    longest prefix → remote VTEP; a miss is answered with ICMP
//   fit       larger than the MTU or the path: answered with ICMP (DF), or sent alone for the underlay to fragment
//   hop       in plain UDP, TTL or hop limit minus one; zero is answered with ICMP
//   admit     a packet from a standing queue may be marked or dropped (scheduler/)
//   enqueue   choose the source port, then segment and encap (frames.ts)
//   send      full messages leave at once, the rest when the TUN is empty or the memory is full (send.ts)
//
// A packet with the same headers as the last one goes from read to enqueue (flow-cache.ts).
import type { PacketDevice } from '../../driver/packet-device.ts'
import type { SendBatch } from '../../driver/send-batch.ts'
import type { UnderlaySocket } from '../../driver/underlay-socket.ts'
import type { DropReason } from '../../drop-reason.ts'
import type { Encapsulation } from '../../encap/encapsulation.ts'
import { choiceOf } from '../../encap/flow-hash.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import { holdsForFlow, isTraced, SKIP_FLOW, type StepSink, TRACE_PACKET } from '../../step.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import { containsAddress, type Prefix } from '../../wire/prefix.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import type { PeerActivity } from '../accounting/peer-activity.ts'
import type { DropRecorder } from '../flight-recorder/drop-recorder.ts'
import { IcmpAnswer } from '../icmp/icmp-answer.ts'
import { isBulk } from '../inner/bulk.ts'
import { FlowHasher } from '../inner/flow-hasher.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { OwnSubnets } from '../inner/own-subnets.ts'
import { isProbe } from '../inner/probe.ts'
import { decrementTtl } from '../inner/ttl.ts'
import type { DirectionOptions } from '../options.ts'
import { CongestionSignal } from '../scheduler/congestion-signal.ts'
import type { TrafficMeter } from '../scheduler/traffic-meter.ts'
import { checkOutbound, entryOf, gsoSizeOf, isTunnelDatagram } from './check.ts'
import { FlowCache } from './flow-cache.ts'
import { OutboundFrames, READ_BYTES } from './frames.ts'
import { PathLimits } from './path-limits.ts'
import { PathRefusals } from './path-refusals.ts'
import { BatchSender } from './send.ts'
import { SourcePorts } from './source-ports.ts'
import { lookupStep, partialChecksumOffset, traceRead } from './trace.ts'
import type { OutboundWait } from './wait.ts'

const READ_PACKETS = cellOf('outbound.packets.read')
const READ_BYTES_CELL = cellOf('outbound.bytes.read')
const READ_CALLS = cellOf('outbound.calls.read')
const FOREIGN_SOURCE = cellOf('outbound.foreign-source')
const PROBES = cellOf('outbound.probes')
const OVERSIZED = cellOf('outbound.oversized')

export class Outbound {
  /** Packets of the last turn, see {@link run}. */
  movedPackets = 0
  /** True if the last turn has moved more than TCP's acknowledgments. */
  hasMovedData = false
  readonly #congestion: CongestionSignal
  readonly #device: PacketDevice
  readonly #wait: OutboundWait | null
  readonly #socket: UnderlaySocket
  readonly #encapsulation: Encapsulation
  readonly #memory: PacketMemory
  readonly #view: DataView
  readonly #counters: Counters
  readonly #drops: DropRecorder
  readonly #meter: TrafficMeter | undefined
  #mtu: number
  readonly #sharesSourcePort: boolean
  readonly #hasher: FlowHasher
  /** `null` where the hash of a flow alone decides its source port. */
  readonly #ports: SourcePorts | null
  readonly #sender: BatchSender
  readonly #frames: OutboundFrames
  readonly #icmp: IcmpAnswer
  readonly #limits: PathLimits
  /** `null` where DF is clear. */
  readonly #refusals: PathRefusals | null
  readonly #lastFlow = new FlowCache()
  readonly #own: OwnSubnets
  readonly #activity: PeerActivity
  readonly #datagramBatchesWithin: Prefix | undefined
  /** The signed IDs of the peers outside that prefix. */
  #distantPeers: ReadonlySet<number> = new Set()
  #table: ForwardingTable
  #sink: StepSink | null = null

  // The present packet, and what its steps have found.
  readonly #packet = new InnerPacket()
  /** Its ID if it is traced, else 0. */
  #id = 0
  /** Bytes that were read behind the virtio-net header. */
  #length = 0
  #flaw: DropReason | null = null
  #gsoSize = 0
  #entry = NO_ENTRY
  /** Bytes of its largest segment. */
  #size = 0
  /** Bytes that reach its peer unfragmented. */
  #limit = 0

  constructor(options: DirectionOptions, wait: OutboundWait | null) {
    const { memory, socket, encapsulation, settings, activity } = options
    this.#device = options.device
    this.#wait = wait
    this.#socket = socket
    this.#encapsulation = encapsulation
    this.#activity = activity
    this.#memory = memory
    this.#view = memory.view
    this.#counters = options.counters
    this.#congestion = new CongestionSignal(memory, options.counters, 'outbound', options.backlogs?.outbound)
    this.#drops = options.drops
    this.#meter = options.meter
    this.#mtu = settings.mtuBytes
    this.#sharesSourcePort = settings.sharesSourcePort === true
    this.#hasher = new FlowHasher(memory.view)
    const { senders = 1 } = socket
    const shared = socket.queues?.shared
    const isAdaptive = settings.adaptiveSourcePorts && senders > 2
    this.#ports = isAdaptive ? new SourcePorts(memory.view, senders, activity, shared?.worker, shared?.workers) : null
    this.#sender = new BatchSender(options, (batch) => this.#onSent(batch))
    this.#frames = new OutboundFrames(options, this.#packet, this.#sender)
    this.#icmp = new IcmpAnswer(options)
    const paths = socket.paths ?? null
    const encapBytes = encapsulation.headerBytes
    this.#limits = new PathLimits({ ...options, paths, encapBytes })
    this.#refusals = paths === null ? null : new PathRefusals(memory, this.#icmp, this.#limits, paths, encapBytes)
    this.#table = options.table
    this.#datagramBatchesWithin = settings.datagramBatchesWithin
    this.#own = new OwnSubnets(settings.subnet, settings.ipv6Subnet)
  }

  replaceTable(table: ForwardingTable): void {
    this.#table = table
    this.#frames.replaceTable(table)
    this.#wait?.card.forgetIdlePeers()
    this.#limits.replaceTable(table)
    if (this.#datagramBatchesWithin) this.#distantPeers = peersOutside(table, this.#datagramBatchesWithin)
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
   * its segments. Returns the number of reads and releases, or -errno when the TUN failed.
   *
   * With `holdsTail`, the last segments of a super-packet that did not fit into its send wait for the next turn, where the
   * next super-packet fills their message. A turn that reads nothing sends them.
   */
  run(maxPackets: number, holdsTail: boolean): number {
    const wait = this.#wait
    let reads = 0
    let error = 0
    this.movedPackets = 0
    this.hasMovedData = false
    this.#lastFlow.clear() // traces depend on the turn
    while (this.movedPackets < maxPackets && (wait === null || wait.mayRead)) {
      const freeAt = this.#frames.makeRoom() - virtioNet.HEADER_LEN
      const readAt = wait === null ? freeAt : wait.placeToRead(freeAt)
      const read = this.#device.read(readAt, READ_BYTES)
      if (read <= 0) {
        error = read
        break
      }
      if (reads++ === 0) this.#activity.readClock()
      this.#take(readAt + virtioNet.HEADER_LEN, read - virtioNet.HEADER_LEN, freeAt + virtioNet.HEADER_LEN)
    }
    this.#counters.add(READ_CALLS, reads)
    const moves = reads + (wait === null || wait.backlog.isEmpty ? 0 : this.#release(wait, maxPackets))
    if (!holdsTail || moves === 0 || !this.#frames.hasTail) this.#frames.flush()
    return error < 0 && reads === 0 ? error : moves
  }

  get isHolding(): boolean {
    return this.#frames.hasTail
  }

  /** Takes the `length` bytes that were read at `at`. A frame must be built at `freeAt`. */
  #take(at: number, length: number, freeAt: number): void {
    const wait = this.#wait
    const mayHaveToWait = wait?.countRead(length) === true
    if (!mayHaveToWait) {
      if (this.#isRepeat(at, length)) this.#repeat(at, length)
      else {
        this.#parse(at, length)
        this.#forward()
      }
      return
    }
    const packet = this.#packet
    this.#parse(at, length)
    const isRoutable = this.#entry !== NO_ENTRY
    if (isRoutable && wait.hold(packet, length, this.#table.peer(this.#entry) | 0)) return
    packet.moveTo(wait.lendOrCopy(at, length, freeAt))
    this.#proceed()
  }

  /** Forwards the part of the backlog that this turn releases. Returns the number of packets and super-packets. */
  #release(wait: OutboundWait, maxPackets: number): number {
    let released = 0
    while (this.movedPackets < maxPackets && wait.selectNext()) {
      if (released++ === 0) this.#activity.readClock()
      const length = wait.release(this.#frames.makeRoom())
      this.#parse(wait.releasedAt, length)
      this.#proceed()
    }
    return released
  }

  /** Parses the packet, and finds its entry. The steps "check" and "lookup" act on the results. */
  #parse(at: number, length: number): void {
    const view = this.#view
    const packet = this.#packet
    const table = this.#table
    this.#flaw = checkOutbound(view, packet, at, length)
    this.#length = Math.max(length, 0)
    this.#gsoSize = gsoSizeOf(view, packet, length)
    const entry = this.#flaw === null ? entryOf(view, packet, table) : NO_ENTRY
    const isCircular = entry >= table.leased && isTunnelDatagram(view, packet, table, entry, this.#encapsulation)
    this.#entry = isCircular ? NO_ENTRY : entry
  }

  #isRepeat(at: number, length: number): boolean {
    return !this.#congestion.isActive && this.#lastFlow.matches(this.#view, at, length)
  }

  /** Continues with the parsed packet, which need not wait any longer. */
  #proceed(): void {
    const { at } = this.#packet
    if (this.#isRepeat(at, this.#length)) this.#repeat(at, this.#length)
    else this.#forward()
  }

  /** Takes the parsed packet through the steps. A step that returns false has dropped it. */
  #forward(): void {
    const { at } = this.#packet
    const length = this.#length
    const sink = this.#sink
    const selection = sink === null ? SKIP_FLOW : (sink.select?.(at, length) ?? TRACE_PACKET)
    this.#id = sink !== null && isTraced(selection) ? traceRead(sink, this.#view, at, length) : 0
    this.#lastFlow.clear()
    this.movedPackets += 1
    if (!this.#check()) return
    if (!this.#lookup()) return
    if (!this.#fit()) return
    if (!this.#hop()) return
    const isUntouched = !this.#congestion.isActive
    if (!this.#admit()) return
    if (isUntouched && holdsForFlow(selection) && this.#mayRepeat()) this.#lastFlow.remember(this.#view, at, length)
    this.#count()
    this.#enqueue()
  }

  #check(): boolean {
    const flaw = this.#flaw
    this.#size = 0
    this.#limit = 0
    if (flaw !== null) this.#drops.malformed(flaw, this.#packet.at, this.#length, this.#drop(flaw))
    return flaw === null
  }

  #lookup(): boolean {
    if (this.#id !== 0) this.#sink?.step(lookupStep(this.#id, this.#view, this.#packet, this.#table, this.#entry))
    if (this.#entry === NO_ENTRY) return this.#refuse('no-route')
    return true
  }

  #fit(): boolean {
    const packet = this.#packet
    const limits = this.#limits
    this.#size = this.#gsoSize === 0 ? packet.length : packet.headerBytes + this.#gsoSize
    this.#limit = limits.count === 0 ? this.#mtu : limits.unfragmented(this.#table.peer(this.#entry), this.#mtu)
    if (this.#id !== 0) this.#sink?.step({ kind: 'fit', id: this.#id, length: this.#size, mtuBytes: this.#limit })
    if (this.#size <= this.#limit || packet.routersMayFragment || this.#size <= this.#advertisedMtu()) return true
    return this.#refuse('too-big')
  }

  #hop(): boolean {
    if (!this.#encapsulation.countsHop) return true
    const isAlive = decrementTtl(this.#memory, this.#packet)
    return isAlive ? true : this.#refuse('ttl-expired')
  }

  #admit(): boolean {
    const reason = this.#congestion.markOrDrop(this.#packet)
    if (reason === null) return true
    this.#drops.congested(reason, this.#packet.at, this.#length, this.#drop(reason), this.#size, this.#limit)
    return false
  }

  #count(): void {
    const packet = this.#packet
    const segments = packet.segments(this.#gsoSize)
    this.movedPackets += segments - 1
    if (packet.length > packet.headerBytes) this.hasMovedData = true
    this.#meter?.add(packet, 1, 'outbound', segments > 1)
    if (!this.#own.containsSource(this.#view, packet)) this.#counters.add(FOREIGN_SOURCE, segments)
    if (this.#size > this.#limit) this.#counters.add(OVERSIZED, segments)
  }

  /** Where outer DF is set, a packet that does not fit its path leaves from a port without DF. */
  #enqueue(): void {
    const { paths } = this.#socket
    const isOversized = this.#size > this.#limit
    this.#packet.sender = isOversized && paths !== undefined ? paths.fragmentingSender : this.#chooseSourcePort()
    if (this.#gsoSize === 0) this.#frames.add(this.#id, this.#entry, isOversized || this.#leavesAlone())
    else this.#frames.addSuperPacket(this.#id, this.#gsoSize, this.#entry, isOversized)
  }

  #leavesAlone(): boolean {
    if (this.#distantPeers.size === 0 || this.#packet.protocol === ipv4.PROTOCOL_TCP) return false
    return this.#distantPeers.has(this.#table.peer(this.#entry))
  }

  #chooseSourcePort(): number {
    const { senders = 1 } = this.#socket
    const isUserspacePeer = this.#encapsulation.isUserspaceOnly === true || this.#table.isUserspacePeer(this.#entry)
    const isShared = this.#sharesSourcePort && isUserspacePeer
    if (this.#ports === null && (isShared || senders <= 1)) return 0
    const hash = this.#hasher.hashOf(this.#packet)
    if (this.#ports === null) return choiceOf(hash, senders)
    const mayShare = isShared && !isBulk(this.#packet, this.#gsoSize !== 0)
    const sender = this.#ports.choose(this.#packet, hash, mayShare)
    if (this.#ports.hasMoved) this.#frames.flush()
    if (this.#ports.hasTimedOut) this.#activity.timedOut(this.#table.peer(this.#entry))
    return sender
  }

  /** Returns whether the steps would do nothing new for another packet with the present one's headers. */
  #mayRepeat(): boolean {
    const packet = this.#packet
    if (this.#ports !== null && packet.protocol === ipv4.PROTOCOL_TCP) return false
    if (this.#gsoSize !== 0 || packet.isFragment || this.#size > this.#limit) return false
    if (this.#encapsulation.countsHop || this.#leavesAlone()) return false
    // The next frame overwrites bytes behind the packet's own length before a sink has copied them.
    if (this.#id !== 0 && this.#length !== packet.length) return false
    return this.#own.containsSource(this.#view, packet)
  }

  /** Enqueues the packet at `at`, which has the headers of the last one. */
  #repeat(at: number, length: number): void {
    const packet = this.#packet
    const hasTrace = this.#id !== 0
    const checksumOffset = hasTrace ? partialChecksumOffset(this.#view, at) : 0
    const checksumAsRead = hasTrace ? this.#view.getUint16(at + checksumOffset) : 0
    packet.moveTo(at)
    if (packet.protocol === ipv4.PROTOCOL_TCP) packet.readTransport(this.#view)
    this.movedPackets += 1
    this.#meter?.add(packet, 1, 'outbound')
    this.#frames.add(0, this.#entry, false)
    if (hasTrace) this.#sink?.repeatOutbound?.(at, length, this.#sender.traceMessage(), checksumOffset, checksumAsRead)
  }

  /** The MTU that ICMP errors about the path to the present peer name. */
  #advertisedMtu(): number {
    return this.#limits.advertised(this.#table.peer(this.#entry), this.#mtu)
  }

  /** A size that the kernel has refused lowers the limit of its path, and thus changes what fits. */
  #onSent(batch: SendBatch): void {
    if (this.#refusals?.handle(batch, this.#mtu)) this.#lastFlow.clear()
  }

  /** Drops the present packet, and answers it with ICMP. */
  #refuse(reason: 'no-route' | 'too-big' | 'ttl-expired'): false {
    const packet = this.#packet
    const icmp = this.#icmp
    const endsProbe = isProbe(this.#view, packet)
    const packets = this.#drop(reason, endsProbe)
    if (reason === 'no-route') icmp.networkUnreachable(this.#id, packet)
    else if (reason === 'too-big') icmp.tooBig(this.#id, packet, this.#advertisedMtu())
    else icmp.timeExceeded(this.#id, packet)
    if (!endsProbe) this.#drops.refused(reason, packet.at, this.#length, packets, this.#size, this.#limit, icmp.last)
    return false
  }

  /** A super-packet counts as the packets and bytes that its segmentation would have given. Returns these packets. */
  #drop(reason: DropReason, endsProbe = false): number {
    const { at, headerBytes } = this.#packet
    const id = this.#id
    const packets = this.#packet.segments(this.#gsoSize)
    const bytes = this.#length + (packets - 1) * headerBytes
    if (endsProbe) this.#counters.add(PROBES, packets)
    else {
      this.#counters.add(READ_PACKETS, packets)
      this.#counters.add(READ_BYTES_CELL, bytes)
      this.#counters.drop('outbound', reason, packets, bytes)
    }
    if (id !== 0)
      this.#sink?.step({ kind: 'drop', id, direction: 'outbound', reason, packets, at, length: this.#length })
    return packets
  }
}

function peersOutside(table: ForwardingTable, prefix: Prefix): Set<number> {
  const peers = new Set<number>()
  for (let entry = 0; entry < table.size; entry++) {
    if (!containsAddress(prefix, table.underlayAddress(entry))) peers.add(table.peer(entry))
  }
  return peers
}
