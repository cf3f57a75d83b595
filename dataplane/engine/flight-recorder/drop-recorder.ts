// Writes the facts about each dropped packet into the drop log, from which drop-steps.ts restores its steps. It runs only
// after a drop, so that a packet that passes costs nothing, and it allocates nothing per packet.
//
// It is always on, because the drop that an operator asks about has usually happened before any trace was started.
import { EINPROGRESS, reasonForSendErrno } from '../../driver/errno.ts'
import type { ReceiveSlots } from '../../driver/receive-slots.ts'
import type { SendBatch } from '../../driver/send-batch.ts'
import { DROP_REASON_NAMES, type DropReason } from '../../drop-reason.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import { copyToWords, TIME_WORDS, writeTime } from '../../memory/record-words.ts'
import type { EngineSettings } from '../../settings.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import type { LastAnswer } from '../icmp/icmp-answer.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { signedPacketId } from '../inner/packet-id.ts'
import { Ipv6PeerAddresses, type PeerAddresses } from '../source-check/peer-addresses.ts'
import { DROP_SNAP_BYTES, FACT, STAGE, slotIndex } from './drop-log.ts'

const REASON_INDEX = new Map(DROP_REASON_NAMES.map((reason, index) => [reason, index]))
const AFTER_SOURCE_LOOKUP = new Set<DropReason>([
  'unknown-peer',
  'inner-source-spoofed',
  'ecn-illegal',
  'ttl-expired',
  'standing-queue',
  'backlog-full',
])

interface DropRecorderOptions {
  readonly memory: PacketMemory
  readonly encapsulation: { readonly headerBytes: number }
  readonly settings: EngineSettings
  readonly peerAddresses: PeerAddresses
  readonly table: ForwardingTable
  readonly nowMs: () => number
}

export class DropRecorder {
  table: ForwardingTable
  /** Set before each run. The drops of a run share a reading of the clock, which allocates. */
  isTimeStale = true
  readonly #time = new Int32Array(TIME_WORDS)
  readonly #options: DropRecorderOptions
  readonly #memory: PacketMemory
  readonly #words: Int32Array
  readonly #wordView: DataView
  readonly #encapBytes: number
  readonly #packet = new InnerPacket()
  /** Index of the slot that is being written. */
  #slot = 0

  constructor(log: SharedArrayBuffer, options: DropRecorderOptions) {
    this.table = options.table
    this.#options = options
    this.#memory = options.memory
    this.#words = new Int32Array(log)
    this.#wordView = new DataView(log)
    this.#encapBytes = options.encapsulation.headerBytes
  }

  /** A read from the TUN that failed the checks before the lookup; its virtio-net header is in front of it. */
  malformed(reason: DropReason, at: number, length: number, packets: number): void {
    this.#beginRead(reason, at, length, packets)
    this.#publish()
  }

  /** A read from the TUN that was refused after the lookup. `size` and `mtuBytes` are 0 if they were not compared. */
  refused(
    reason: DropReason,
    at: number,
    length: number,
    packets: number,
    size: number,
    mtuBytes: number,
    answer: LastAnswer,
  ): void {
    this.#beginFitted(reason, at, length, packets, size, mtuBytes)
    this.#set(FACT.icmpType, answer.type)
    this.#set(FACT.icmpCode, answer.code)
    this.#set(FACT.icmpSuppressed, Number(answer.suppressed))
    this.#publish()
  }

  /** A read from the TUN that was dropped because its flow fills a queue, see {@link refused}. */
  congested(reason: DropReason, at: number, length: number, packets: number, size: number, mtuBytes: number): void {
    this.#beginFitted(reason, at, length, packets, size, mtuBytes)
    this.#publish()
  }

  /** Records the first packet of each message that the socket has refused; of a segment only its headers. */
  unsent(batch: SendBatch): void {
    const memory = this.#memory
    for (let message = 0; message < batch.count; message++) {
      const errno = batch.errno[message]!
      if (errno === 0 || errno === EINPROGRESS) continue
      const at = memory.iovecAt(batch.iovecAt(message), 0) + this.#encapBytes
      const length = batch.frameBytes[message]! - this.#encapBytes
      this.#begin(reasonForSendErrno(errno), STAGE.read, length, batch.packets[message]! - batch.sentPackets[message]!)
      this.#keep(at, length)
      this.#identify(at, length)
      this.#lookUp(STAGE.lookedUp)
      this.#publish()
    }
  }

  /** A send of `frameBytes` that failed after its call had returned: the packet is no longer in memory. */
  unsentLater(errno: number, frameBytes: number): void {
    this.isTimeStale = true
    this.#begin(reasonForSendErrno(errno), STAGE.read, frameBytes - this.#encapBytes, 1)
    this.#publish()
  }

  /** The frame of `length` bytes at `at`, received in that slot. */
  rejected(reason: DropReason, at: number, length: number, packets: number, slots: ReceiveSlots, slot: number): void {
    const inner = at + this.#encapBytes
    const innerLength = Math.max(0, length - this.#encapBytes)
    const isLate = AFTER_SOURCE_LOOKUP.has(reason)
    const isDecapsulated = isLate || reason === 'inner-destination-foreign'
    this.#begin(reason, isDecapsulated ? STAGE.decapsulated : STAGE.received, length, packets)
    this.#keep(at, length)
    this.#identify(inner, innerLength)
    this.#set(FACT.encapBytes, this.#encapBytes)
    this.#set(FACT.port, slots.port[slot]!)
    this.#set(FACT.tos, slots.tos[slot]!)
    this.#set(FACT.segmentSize, slots.segmentSize[slot]!)
    this.#setAddress(FACT.sender, slots.peer[slot]! | 0)
    if (isDecapsulated) this.#set(FACT.innerLength, this.#packet.length)
    if (isLate && this.#options.settings.sourceCheck !== 'off') this.#lookUp(STAGE.sourceChecked)
    this.#publish()
  }

  /** A packet of `length` bytes that the TUN has refused, in the iovecs behind that of the virtio-net header. */
  unwritten(reason: DropReason, iovecs: number, length: number, packets: number): void {
    const at = this.#memory.iovecAt(iovecs, 1)
    this.#begin(reason, STAGE.written, length, packets)
    this.#keep(at, this.#memory.iovecLength(iovecs, 1))
    this.#identify(at, length)
    this.#publish()
  }

  #begin(reason: DropReason, stage: number, length: number, packets: number): void {
    const index = REASON_INDEX.get(reason)!
    this.#slot = slotIndex(index, this.#words[index]!)
    for (let fact = 0; fact < FACT.entry; fact++) this.#set(fact, 0)
    if (this.isTimeStale) writeTime(this.#time, 0, this.#options.nowMs())
    this.isTimeStale = false
    for (let word = 0; word < TIME_WORDS; word++) this.#set(FACT.time + word, this.#time[word]!)
    this.#set(FACT.reason, index)
    this.#set(FACT.stage, stage)
    this.#set(FACT.length, length)
    this.#set(FACT.packets, packets)
  }

  #beginRead(reason: DropReason, at: number, length: number, packets: number): void {
    const { view } = this.#memory
    const vnet = at - virtioNet.HEADER_LEN
    this.#begin(reason, STAGE.read, length, packets)
    this.#keep(at, length)
    this.#identify(at, length)
    this.#set(FACT.gsoType, virtioNet.getGsoType(view, vnet))
    this.#set(FACT.segmentSize, virtioNet.getGsoSize(view, vnet))
    this.#set(FACT.needsChecksum, virtioNet.getFlags(view, vnet) & virtioNet.FLAG_NEEDS_CSUM)
  }

  #beginFitted(reason: DropReason, at: number, length: number, packets: number, size: number, mtuBytes: number): void {
    this.#beginRead(reason, at, length, packets)
    this.#lookUp(STAGE.lookedUp)
    this.#set(FACT.size, size)
    this.#set(FACT.mtuBytes, mtuBytes)
  }

  #keep(at: number, length: number): void {
    const kept = Math.min(length, DROP_SNAP_BYTES)
    this.#set(FACT.keptBytes, kept)
    copyToWords(this.#memory, at, kept, this.#words, this.#slot + FACT.bytes)
  }

  /** Also parses the packet into `#packet`. */
  #identify(at: number, length: number): void {
    this.#set(FACT.id, signedPacketId(this.#packet, this.#memory.view, at, length))
  }

  /** Repeats the lookup of that stage for the identified packet, in the same table. */
  #lookUp(stage: number): void {
    const { table } = this
    const { view } = this.#memory
    const { version, addressesAt, addressBytes } = this.#packet
    const address = stage === STAGE.lookedUp ? addressesAt + (addressBytes >> 1) : addressesAt
    const entry = version === 4 ? table.lookup(view.getInt32(address)) : table.lookupIpv6(view, address)
    this.#set(FACT.stage, stage)
    this.#set(FACT.generation, table.generation)
    if (entry === NO_ENTRY) return
    table.copyEntry(entry, this.#words, this.#slot + FACT.entry)
    this.#setAddress(FACT.vtep, table.peer(entry))
  }

  /** The address is stored in network byte order. */
  #setAddress(fact: number, peerId: number): void {
    const { peerAddresses } = this.#options
    const at = (this.#slot + fact + 1) * 4
    const isIpv6 = peerAddresses instanceof Ipv6PeerAddresses
    this.#set(fact, isIpv6 ? 6 : 4)
    if (isIpv6) peerAddresses.writeAddress(peerId, this.#wordView, at)
    else this.#wordView.setInt32(at, peerId)
  }

  #set(fact: number, value: number): void {
    this.#words[this.#slot + fact] = value
  }

  #publish(): void {
    Atomics.add(this.#words, this.#words[this.#slot + FACT.reason]!, 1)
  }
}
