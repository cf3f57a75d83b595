// The path of a multicast packet, which allocates nothing:
//   pod → bridge → TAP → a unicast datagram to each peer with a listener → the overlay → that peer's TAPs → its bridges → pods
import type { PacketDevice } from '../../../dataplane/driver/packet-device.ts'
import { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import { SendBatch } from '../../../dataplane/driver/send-batch.ts'
import type { UnderlaySocket } from '../../../dataplane/driver/underlay-socket.ts'
import { complement, IOVEC_BYTES, type PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import * as ethernet from '../../../dataplane/wire/ethernet.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as udp from '../../../dataplane/wire/udp.ts'
import { refusalOf, type SourceRange } from './filter.ts'
import type { GroupTable } from './group-table.ts'
import * as message from './relay-message.ts'

export const MAX_BRIDGES = 16
export const FORWARDER_MEMORY_BYTES = 2 << 20

const MAX_FRAME_BYTES = 65536
/** Holds the frames of one turn until they are sent. */
const TURN_BYTES = 3 * MAX_FRAME_BYTES
const FRAMES_PER_TURN = 64
const RECEIVE_SLOTS = 16
/** What the relay adds to the packet of a pod. */
export const RELAY_OVERHEAD_BYTES = ipv4.HEADER_LEN + udp.HEADER_LEN + message.HEADER_LEN
/** The MAC of a group is 01:00:5e and its lower 23 bits (RFC 1112 §6.4). */
const GROUP_MAC = { high: 0x0100, low: 0x5e00_0000, groupBits: 0x007f_ffff }
/** A delivered frame comes from this MAC and the pod's address. Without that mark, two bridges on one cable make a storm. */
const RELAYED_MAC_HIGH = 0x066d

/** A TAP on a bridge. */
export interface BridgePort {
  readonly device: PacketDevice
  /** The addresses of the pods on that bridge. */
  readonly sources: SourceRange
}

/** Receives the messages that are no data. */
interface ControlMessages {
  onIgmp(igmpMessage: Uint8Array): void
  /** The sender may be unknown. */
  onAnnouncement(relay: number, announcement: message.Announcement): void
}

export class Forwarder {
  ports: readonly BridgePort[] = []
  /** By the address of a peer's relay, the subnet of that peer. */
  peers: ReadonlyMap<number, SourceRange> = new Map()
  /** Packets of the host are not carried: a reflector there, such as Avahi's, could close a loop through the LAN. */
  hostAddresses: ReadonlySet<number> = new Set()
  /** Of the overlay. The kernel fragments a larger datagram. */
  mtuBytes = ipv4.LEAST_MTU_BYTES
  /** Datagrams to and from other relays, with the announcements. */
  readonly counters = { sent: 0, failed: 0, received: 0, refused: 0 }
  readonly #memory: PacketMemory
  readonly #socket: UnderlaySocket
  readonly #groups: GroupTable
  readonly #control: ControlMessages
  readonly #batch: SendBatch
  readonly #slots: ReceiveSlots
  readonly #turnAt: number
  readonly #ethernetAt: number
  readonly #iovecs: number

  constructor(memory: PacketMemory, socket: UnderlaySocket, groups: GroupTable, control: ControlMessages) {
    this.#memory = memory
    this.#socket = socket
    this.#groups = groups
    this.#control = control
    this.#batch = new SendBatch(memory, socket.maxSegments)
    this.#slots = new ReceiveSlots(memory, RECEIVE_SLOTS)
    this.#turnAt = memory.reserve(TURN_BYTES)
    this.#ethernetAt = memory.reserve(ethernet.HEADER_LEN)
    this.#iovecs = memory.reserve(2 * IOVEC_BYTES)
    memory.setIovec(this.#iovecs, 0, this.#ethernetAt, ethernet.HEADER_LEN)
  }

  /** Forwards some of the frames that wait in a TAP. Returns false if its device is gone. */
  readPort(port: BridgePort): boolean {
    const lastAt = this.#turnAt + TURN_BYTES - MAX_FRAME_BYTES
    let at = this.#turnAt
    let length = 0
    for (let count = 0; count < FRAMES_PER_TURN && at <= lastAt; count++) {
      length = port.device.read(at, MAX_FRAME_BYTES)
      if (length <= 0) break
      this.#fromPod(port, at, length)
      at += length
    }
    this.#flush()
    return length >= 0
  }

  /** Takes some of the datagrams that wait in the socket. */
  readSocket(): void {
    const slots = this.#slots
    const count = this.#socket.receive(slots)
    for (let slot = 0; slot < count; slot++) {
      const end = slots.at(slot) + slots.length[slot]!
      const size = slots.segmentSize[slot] || slots.length[slot]!
      for (let at = slots.at(slot); at < end; at += size) {
        const isAccepted =
          slots.port[slot] === message.RELAY_PORT && this.#fromPeer(slots.peer[slot]! | 0, at, Math.min(size, end - at))
        if (isAccepted) this.counters.received++
        else this.counters.refused++
      }
    }
  }

  /** Sends a datagram of this relay to other relays. Not to be called from `onIgmp`, which runs while frames are held. */
  announce(datagram: Uint8Array, relays: readonly number[]): void {
    this.#memory.bytes.set(datagram, this.#turnAt)
    for (const relay of relays) this.#enqueue(relay, this.#turnAt, datagram.length, true)
    this.#flush()
  }

  /** Writes an IP packet of this relay to a bridge. */
  query(packet: Uint8Array, port: BridgePort): void {
    this.#memory.bytes.set(packet, this.#turnAt)
    this.#prepareFrame(this.#turnAt)
    port.device.write(this.#iovecs, 2)
  }

  #fromPod(port: BridgePort, frameAt: number, frameBytes: number): void {
    const { view, bytes } = this.#memory
    const at = frameAt + ethernet.HEADER_LEN
    const refusal = refusalOf(view, at, frameBytes - ethernet.HEADER_LEN, port.sources)
    if (refusal !== null && refusal !== 'igmp') return
    if (ethernet.getEtherType(view, frameAt) !== ethernet.ETHERTYPE_IPV4) return
    const source = ipv4.getSource(view, at) | 0
    if (this.hostAddresses.has(source) || ethernet.hasSource(view, frameAt, RELAYED_MAC_HIGH, source)) return
    const length = ipv4.getTotalLength(view, at)
    if (refusal === 'igmp') {
      this.#control.onIgmp(bytes.subarray(at + ipv4.getHeaderBytes(view, at), at + length))
      return
    }
    const group = ipv4.getDestination(view, at) | 0
    if (this.ports.length > 1 && this.#groups.local.has(group)) this.#deliver(at, port)
    const relays = this.#groups.receivers.get(group)
    if (relays === undefined) return
    const headerAt = at - message.HEADER_LEN
    message.writePacketHeader(view, headerAt)
    const needsFragments = length + RELAY_OVERHEAD_BYTES > this.mtuBytes
    for (let index = 0; index < relays.length; index++) {
      this.#enqueue(relays[index]!, headerAt, message.HEADER_LEN + length, needsFragments)
    }
  }

  /** Returns false for a datagram that is refused. */
  #fromPeer(relay: number, datagramAt: number, length: number): boolean {
    const { view } = this.#memory
    const sources = this.peers.get(relay)
    if (!message.holdsPacket(view, datagramAt, length)) {
      const announcement = message.parseAnnouncement(view, datagramAt, length)
      if (announcement !== null) this.#control.onAnnouncement(relay, announcement)
      return announcement !== null && sources !== undefined
    }
    const at = datagramAt + message.HEADER_LEN
    if (sources === undefined || refusalOf(view, at, length - message.HEADER_LEN, sources) !== null) return false
    if (this.#groups.local.has(ipv4.getDestination(view, at) | 0)) this.#deliver(at, null)
    return true
  }

  /**
   * With br_netfilter the kernel reassembles the fragments of all bridges in one queue, in which only the first bridge would
   * get a whole datagram. So each bridge gets fragments with an identification of its own.
   */
  #deliver(at: number, origin: BridgePort | null): void {
    const { view } = this.#memory
    const identification = ipv4.getIdentification(view, at)
    const isFragment = (ipv4.getFragmentWord(view, at) & (ipv4.MORE_FRAGMENTS | ipv4.OFFSET_MASK)) !== 0
    const needsRenumbering = isFragment && this.ports.length > 1
    this.#prepareFrame(at)
    for (let index = 0; index < this.ports.length; index++) {
      const port = this.ports[index]!
      if (port === origin) continue
      if (needsRenumbering) this.#renumber(at, identification + (index * 0x1_0000) / MAX_BRIDGES)
      port.device.write(this.#iovecs, 2)
    }
    if (needsRenumbering) this.#renumber(at, identification)
  }

  #renumber(at: number, identification: number): void {
    const { view } = this.#memory
    ipv4.setIdentification(view, at, identification)
    ipv4.setChecksum(view, at, 0)
    ipv4.setChecksum(view, at, complement(this.#memory.sum(at, ipv4.getHeaderBytes(view, at))))
  }

  /** Points the iovecs at an Ethernet header and the IP packet at `at`. */
  #prepareFrame(at: number): void {
    const { view } = this.#memory
    const groupLow = GROUP_MAC.low | (ipv4.getDestination(view, at) & GROUP_MAC.groupBits)
    const source = ipv4.getSource(view, at) | 0
    const type = ethernet.ETHERTYPE_IPV4
    ethernet.writeSplit(view, this.#ethernetAt, GROUP_MAC.high, groupLow, RELAYED_MAC_HIGH, source, type)
    this.#memory.setIovec(this.#iovecs, 1, at, ipv4.getTotalLength(view, at))
  }

  #enqueue(relay: number, at: number, length: number, isAlone: boolean): void {
    while (!this.#batch.frame(relay, message.RELAY_PORT, 0, length, isAlone)) this.#flush()
    this.#batch.add(at, length)
  }

  #flush(): void {
    const batch = this.#batch
    this.#socket.send(batch)
    for (let index = 0; index < batch.count; index++) {
      const sent = batch.errno[index] === 0 ? batch.packets[index]! : batch.sentPackets[index]!
      this.counters.sent += sent
      this.counters.failed += batch.packets[index]! - sent
    }
    batch.clear()
  }
}
