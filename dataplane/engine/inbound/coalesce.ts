// Coalesces consecutive packets of a flow into one TUN write: TCP segments that follow each other, UDP datagrams of equal
// size. The reverse of segment.ts, and the reason why bulk receive costs few system calls. Several flows may be open
// within a batch; the order within a flow never changes. Payloads are gathered from where they arrived, not copied.
//
// Every packet offered here has a verified (or partial) checksum, so that the coalesced packet may carry a partial one
// (NEEDS_CSUM) without hiding damage. The rules are those of the kernel's GRO (net/ipv4/tcp_offload.c), except for PSH:
// see EngineSettings.mergePastPush.
//
// The outer checksum cannot replace that verification: it does not reveal damage from before the peer wrapped the packet, and
// the pod's kernel does not check a coalesced packet again.
import { isRefusedShape } from '../../driver/errno.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import type { EngineSettings } from '../../settings.ts'
import type { StepSink } from '../../step.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { isBulk } from '../inner/bulk.ts'
import { InnerPacket, sameHosts } from '../inner/inner-packet.ts'
import { packetId } from '../inner/packet-id.ts'
import {
  CHECKSUM_PARTIAL,
  checksumOffsetOf,
  pseudoHeaderSum,
  setIpLength,
  verifyTransport,
} from '../inner/transport-checksum.ts'
import { continuesTcp, hasSameIpHeader } from '../offload/same-headers.ts'
import { MAX_PACKETS, type Run, RunTable } from './run-table.ts'
import type { TunGsoSupport } from './tun-gso-support.ts'
import type { TunWriter } from './tun-writer.ts'

const MAX_IP_BYTES = 65535
/** TCP flags of packets that are coalesced; a packet with another flag passes alone. */
const MERGEABLE_FLAGS = tcp.FLAG_ACK | tcp.FLAG_PSH | tcp.FLAG_ECE
/** Fewer small datagrams of one flow in a batch are no flood; see EngineSettings.mergeOnlyUdpFloods. */
const MIN_FLOOD_DATAGRAMS = 5

export class Coalescer {
  sink: StepSink | null = null
  readonly #memory: PacketMemory
  readonly #view: DataView
  readonly #writer: TunWriter
  readonly #support: TunGsoSupport
  readonly #mergesPastPush: boolean
  readonly #mergesOnlyFloods: boolean
  readonly #member = new InnerPacket()
  readonly #table: RunTable
  /** The run of the latest packet, while it is open, and the offset of that packet. */
  #tail: Run | null = null
  #tailAt = 0

  constructor(memory: PacketMemory, writer: TunWriter, support: TunGsoSupport, settings: EngineSettings) {
    this.#memory = memory
    this.#view = memory.view
    this.#writer = writer
    this.#support = support
    this.#mergesPastPush = settings.mergePastPush === true
    this.#mergesOnlyFloods = settings.mergeOnlyUdpFloods === true
    this.#table = new RunTable(memory.view, () => writer.reserveIovecs(MAX_PACKETS))
  }

  /** Takes a whole, unfragmented TCP or UDP packet, received as `frameBytes` of datagram. */
  offer(id: number, packet: InnerPacket, frameBytes: number, partial: boolean): void {
    const isTcp = packet.protocol === ipv4.PROTOCOL_TCP
    const mayMerge = this.#mayMerge(packet)
    const pushed = isTcp && (packet.flags & tcp.FLAG_PSH) !== 0
    const run = this.#table.find(packet)
    if (run !== null && run.packets > 0) {
      const isShort = packet.length - packet.headerBytes < run.payloadBytes
      if (mayMerge && this.#continues(run, packet) && (!isShort || this.#support.takesShortTail)) {
        this.#append(run, id, packet, frameBytes)
        const isLast = isShort || (pushed && !this.#mergesPastPush)
        if (isLast || run.packets === MAX_PACKETS) this.#flush(run)
        else this.#remember(run, packet.at)
        return
      }
      this.#flush(run)
    }
    if (mayMerge && !pushed) this.#begin(run ?? this.#addFlow(packet), id, packet, frameBytes, partial)
    else this.#writeAlone(id, packet, frameBytes, partial)
  }

  /**
   * Takes frames of a GRO batch without checking each: of the `most` frames behind the packet at `at`, the latest that
   * was offered, those whose headers are identical to its headers (see countIdenticalHeaders), one every `stride`
   * bytes. They join the run of that packet. Returns how many; 0 when that packet is in no run, or the run is full.
   */
  extend(at: number, encapBytes: number, stride: number, most: number): number {
    const run = this.#tail
    if (run === null || this.#tailAt !== at) return 0
    const { head, payloadBytes } = run
    const { headerBytes } = head
    const room = ((MAX_IP_BYTES - headerBytes - run.payloadTotal) / payloadBytes) | 0
    const limit = Math.min(most, MAX_PACKETS - run.packets, room)
    const length = headerBytes + payloadBytes
    const count = this.#memory.countIdenticalHeaders(
      at - encapBytes,
      stride,
      limit,
      encapBytes,
      head.ipBytes,
      headerBytes,
      length,
    )
    if (count === 0) return 0
    if (run.id !== 0) this.sink?.repeatInbound?.(at + stride, stride - encapBytes, stride, count)
    this.#memory.setIovecs(run.iovecs, run.packets + 1, count, at + stride + headerBytes, stride, payloadBytes)
    run.frameBytesOf.fill(stride, run.packets, run.packets + count)
    run.packets += count
    run.payloadTotal += count * payloadBytes
    run.frameBytes += count * stride
    if (head.protocol === ipv4.PROTOCOL_TCP) run.nextSequence = (run.nextSequence + count * payloadBytes) | 0
    if (run.packets === MAX_PACKETS) this.#flush(run)
    else this.#tailAt = at + count * stride
    return count
  }

  #remember(run: Run, at: number): void {
    this.#tail = run
    this.#tailAt = at
  }

  /**
   * Returns whether the packet may be part of a super-packet at all: it has payload, no IP options or extensions, and
   * only the usual TCP flags.
   */
  #mayMerge(packet: InnerPacket): boolean {
    if (packet.length === packet.headerBytes) return false
    if (packet.ipBytes !== (packet.version === 4 ? ipv4.HEADER_LEN : ipv6.HEADER_LEN)) return false
    const isTcp = packet.protocol === ipv4.PROTOCOL_TCP
    if (!this.#support.mayCoalesce(isTcp, packet.version)) return false
    return !isTcp || isPlainData(packet.flags)
  }

  /**
   * Writes the open runs between the packet's hosts for its protocol: the packet, which has no ports, comes next. An IPv6
   * fragment may be of any protocol.
   */
  flushHosts(packet: InnerPacket): void {
    const isAny = packet.version === 6 && packet.isFragment
    for (let index = 0; index < this.#table.count; index++) {
      const run = this.#table.runs[index]!
      const { head } = run
      if ((isAny || head.protocol === packet.protocol) && sameHosts(this.#view, head, packet)) this.#flush(run)
    }
  }

  /** Writes the open run of the packet's flow: the packet, which cannot be coalesced, comes next. */
  flushFlow(packet: InnerPacket): void {
    const run = this.#table.find(packet)
    if (run !== null) this.#flush(run)
  }

  /** Writes all runs at the end of a batch: no packet waits for the next one. */
  flushAll(): void {
    for (let index = 0; index < this.#table.count; index++) this.#flush(this.#table.runs[index]!)
    this.#table.clear()
  }

  #addFlow(packet: InnerPacket): Run {
    if (this.#table.isFull) this.flushAll()
    return this.#table.add(packet)
  }

  /** Returns whether the packet continues the run: all fields that a super-packet has only once are the same. */
  #continues(run: Run, packet: InnerPacket): boolean {
    const { head } = run
    const payload = packet.length - packet.headerBytes
    if (payload > run.payloadBytes || head.headerBytes + run.payloadTotal + payload > MAX_IP_BYTES) return false
    if (!hasSameIpHeader(this.#view, head, packet, run.packets)) return false
    return packet.protocol === ipv4.PROTOCOL_UDP || continuesTcp(this.#view, head, packet, run.nextSequence)
  }

  #begin(run: Run, id: number, packet: InnerPacket, frameBytes: number, partial: boolean): void {
    run.id = id
    run.head.copy(packet)
    run.payloadBytes = packet.length - packet.headerBytes
    run.payloadTotal = run.payloadBytes
    run.packets = 1
    run.frameBytes = frameBytes
    run.frameBytesOf[0] = frameBytes
    run.partial = partial
    run.nextSequence = (packet.sequence + run.payloadBytes) | 0
    this.#memory.setIovec(run.iovecs, 1, packet.at, packet.length)
    this.#remember(run, packet.at)
    if (id !== 0) this.sink?.step({ kind: 'merge', id, into: id, index: 0 })
  }

  #append(run: Run, id: number, packet: InnerPacket, frameBytes: number): void {
    if (id !== 0) this.#traceAppend(run, id)
    const payload = packet.length - packet.headerBytes
    run.frameBytesOf[run.packets] = frameBytes
    run.packets += 1
    this.#memory.setIovec(run.iovecs, run.packets, packet.at + packet.headerBytes, payload)
    run.payloadTotal += payload
    run.frameBytes += frameBytes
    if (packet.protocol !== ipv4.PROTOCOL_TCP) return
    run.nextSequence = (run.nextSequence + payload) | 0
    const head = run.head.at + run.head.ipBytes
    tcp.setFlags(this.#view, head, tcp.getFlags(this.#view, head) | (packet.flags & tcp.FLAG_PSH))
  }

  #traceAppend(run: Run, id: number): void {
    run.id ||= id
    this.sink?.step({ kind: 'merge', id, into: run.id, index: run.packets })
  }

  /** Writes the packets of a run, if it has any. */
  #flush(run: Run): void {
    if (run.packets === 0) return
    if (run.packets === 1) this.#writeAlone(run.id, run.head, run.frameBytes, run.partial)
    else if (this.#isWorthMerging(run)) this.#writeCoalesced(run)
    else for (let index = 0; index < run.packets; index++) this.#writeMember(run.id, run, index)
    run.packets = 0
    this.#tail = null
  }

  #isWorthMerging({ head, packets }: Run): boolean {
    if (!this.#mergesOnlyFloods || head.protocol === ipv4.PROTOCOL_TCP) return true
    return packets >= MIN_FLOOD_DATAGRAMS || isBulk(head, false)
  }

  #writeCoalesced(run: Run): void {
    const { head } = run
    this.#patchHeader(run)
    const isTcp = head.protocol === ipv4.PROTOCOL_TCP
    const gsoTcp = head.version === 4 ? virtioNet.GSO_TCPV4 : virtioNet.GSO_TCPV6
    const gsoType = isTcp ? gsoTcp : virtioNet.GSO_UDP_L4
    const checksumOffset = checksumOffsetOf(head.protocol)
    this.#writer.setOffloaded(gsoType, run.payloadBytes, head.headerBytes, head.ipBytes, checksumOffset)
    const length = head.headerBytes + run.payloadTotal
    const result = this.#writer.write(run.id, run.iovecs, run.packets, run.packets, length, run.frameBytes)
    if (result < 0 && isRefusedShape(-result)) this.#writeSeparately(run, gsoType)
  }

  /** The kernel refused the super-packet: the head gets its own header back, and the packets are written one by one. */
  #writeSeparately(run: Run, gsoType: number): void {
    this.#restoreHeader(run)
    let anyPassed = false
    for (let index = 0; index < run.packets; index++) {
      const { at, length } = this.#readMember(run, index)
      const id = run.id === 0 ? 0 : packetId(this.#view, at, length)
      if (this.#writeMember(id, run, index) >= 0) anyPassed = true
    }
    const hasShortTail = run.payloadTotal < run.packets * run.payloadBytes
    if (anyPassed) this.#support.onRefused(gsoType, hasShortTail)
  }

  /** Parses a packet of the run. Its headers still lie in front of its payload. */
  #readMember({ head, iovecs }: Run, index: number): InnerPacket {
    if (index === 0) return head
    const at = this.#memory.iovecAt(iovecs, index + 1) - head.headerBytes
    this.#member.read(this.#view, at, head.headerBytes + this.#memory.iovecLength(iovecs, index + 1))
    return this.#member
  }

  #writeMember(id: number, run: Run, index: number): number {
    const member = this.#readMember(run, index)
    const partial = verifyTransport(this.#memory, member) === CHECKSUM_PARTIAL
    return this.#writeAlone(id, member, run.frameBytesOf[index]!, partial)
  }

  /** Undoes {@link #patchHeader}, and the PSH flag copied from a later packet. */
  #restoreHeader({ head, transportChecksum }: Run): void {
    const transport = head.at + head.ipBytes
    this.#setLength(head, head.length, transportChecksum)
    if (head.protocol !== ipv4.PROTOCOL_TCP) return
    tcp.setFlags(this.#view, transport, tcp.getFlags(this.#view, transport) & ~tcp.FLAG_PSH)
  }

  /** Makes the first packet's header that of the super-packet: lengths, header checksum, pseudo-header sum. */
  #patchHeader(run: Run): void {
    const { head } = run
    const length = head.headerBytes + run.payloadTotal
    run.transportChecksum = this.#view.getUint16(head.at + head.ipBytes + checksumOffsetOf(head.protocol))
    this.#setLength(head, length, pseudoHeaderSum(this.#memory, head, length - head.ipBytes))
  }

  #setLength(head: InnerPacket, length: number, transportChecksum: number): void {
    const transport = head.at + head.ipBytes
    setIpLength(this.#memory, head, head.at, length)
    if (head.protocol === ipv4.PROTOCOL_UDP) udp.setLength(this.#view, transport, length - head.ipBytes)
    this.#view.setUint16(transport + checksumOffsetOf(head.protocol), transportChecksum)
  }

  #writeAlone(id: number, packet: InnerPacket, frameBytes: number, partial: boolean): number {
    if (!partial) return this.#writer.writePlain(id, packet.at, packet.length, frameBytes)
    const checksumOffset = checksumOffsetOf(packet.protocol)
    this.#writer.setOffloaded(virtioNet.GSO_NONE, 0, packet.headerBytes, packet.ipBytes, checksumOffset)
    return this.#writer.writeOffloaded(id, packet.at, packet.length, frameBytes)
  }
}

/**
 * Data with ACK and at most PSH or ECE. Accurate ECN (RFC 9768) counts in AE, CWR and ECE. A kernel that segments the result again
 * copies AE and ECE to each segment, but not CWR.
 */
function isPlainData(flags: number): boolean {
  return (flags & ~MERGEABLE_FLAGS) === 0 && (flags & tcp.FLAG_ACK) !== 0
}
