// Chooses the source port of each flow. A bulk flow gets its own, so that a router with fair queueing can tell it from the light
// flows. Those may share one, and so share sends. docs/design/dataplane.md has the rules and their price.
import { choiceOf } from '../../encap/flow-hash.ts'
import type { ForwardingTable } from '../../forwarding/forwarding-table.ts'
import * as icmpv4 from '../../wire/icmpv4.ts'
import * as icmpv6 from '../../wire/icmpv6.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as tcp from '../../wire/tcp.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { icmpTypeOf } from '../inner/probe.ts'
import { BULK_MS, type CachedClock, PeerPorts } from '../source-ports/peer-ports.ts'

/** Flows are told apart by so many values of their hash. A power of two. */
const FLOWS = 4096
const LARGE_PACKET_BYTES = 512
/** A flow of small datagrams is bulk from so many packets in one window on. */
export const BULK_PACKETS = 32
const WINDOW_MS = 100
/** A light flow follows the shared port only after such a pause, in which its earlier packets have left; milliseconds. */
const PAUSE_MS = 5

interface PeerResponses extends CachedClock {
  /** Returns a number that changes with each response of the peer. */
  responsesOf(peer: number): number
}

export class FlowPorts {
  /** True if the flow of the last packet has changed its port. Its earlier packets must be sent first. */
  hasMoved = false
  /** True if the flow's next packets of the same size need no {@link choose} until the clock advances. */
  isSettled = false
  readonly #view: DataView
  readonly #count: number
  readonly #activity: PeerResponses
  readonly #peers = new Map<number, PeerPorts>()
  readonly #portOf = new Uint8Array(FLOWS)
  readonly #lastPacketMs = new Float64Array(FLOWS).fill(Number.NEGATIVE_INFINITY)
  readonly #bulkUntilMs = new Float64Array(FLOWS)
  readonly #windowEndMs = new Float64Array(FLOWS)
  readonly #windowPackets = new Uint8Array(FLOWS)

  /** `count` is the number of ports, at most 256. */
  constructor(view: DataView, count: number, activity: PeerResponses) {
    this.#view = view
    this.#count = count
    this.#activity = activity
  }

  replaceTable(table: ForwardingTable): void {
    for (const peer of this.#peers.keys()) if (table.peers.indexOf(peer) < 0) this.#peers.delete(peer)
  }

  /** Returns the index of the port. Without `isShared`, light flows are spread over the ports that carry no bulk. */
  choose(packet: InnerPacket, isSuperPacket: boolean, hash: number, peer: number, isShared: boolean): number {
    const { nowMs } = this.#activity
    const flow = hash & (FLOWS - 1)
    const ports = this.#portsTo(peer)
    const previous = this.#portOf[flow]!
    const pauseMs = nowMs - this.#lastPacketMs[flow]!
    const isTcp = packet.protocol === ipv4.PROTOCOL_TCP
    const isRequest = this.#isRequest(packet)
    if (isRequest && isTcp && this.#isToProbePort(packet)) return this.#chooseForProbe(hash)
    if (isRequest) ports.checkSilence(this.#activity.responsesOf(peer))
    const mustMove = ports.isBlocked(previous)
    const wasBulk = nowMs < this.#bulkUntilMs[flow]! && !mustMove
    const isBulk = isSuperPacket || (isTcp ? this.#isMidTransfer(packet) : wasBulk || this.#countDatagram(packet, flow))

    let port = previous
    if (isRequest && ports.probing !== null) {
      port = ports.probing
    } else if (isBulk && !wasBulk) {
      // Only TCP restores the order of its packets. Any other flow keeps its port if it can, and the light flows leave.
      const isTaken = !ports.isFree(previous) && (packet.length >= LARGE_PACKET_BYTES || pauseMs >= PAUSE_MS)
      const mayMove = isTcp || mustMove || isTaken || pauseMs >= BULK_MS
      if (mayMove || !ports.tryToVacate(previous)) port = ports.nextBulkPort()
    } else if (!wasBulk && (isTcp || mustMove || pauseMs >= PAUSE_MS)) {
      port = isShared || ports.hasBlockedPort ? ports.light : choiceOf(hash, this.#count)
      if (!ports.isFree(port)) port = ports.light
    }

    if (isBulk) {
      this.#bulkUntilMs[flow] = nowMs + BULK_MS
      ports.noteBulk(port)
    }
    if (isRequest) ports.noteRequest(port)
    this.#portOf[flow] = port
    this.#lastPacketMs[flow] = nowMs
    this.hasMoved = port !== previous && pauseMs < BULK_MS
    this.isSettled = isTcp || isBulk
    return port
  }

  /** Probes sample all ports, also those that only bulk uses or that seem blocked. A lost probe moves no other flow. */
  #chooseForProbe(hash: number): number {
    this.hasMoved = false
    this.isSettled = false
    return choiceOf(hash, this.#count)
  }

  #isToProbePort(packet: InnerPacket): boolean {
    return tcp.getDestinationPort(this.#view, packet.at + packet.ipBytes) === tcp.PROBE_PORT
  }

  #portsTo(peer: number): PeerPorts {
    let ports = this.#peers.get(peer)
    if (ports === undefined) {
      ports = new PeerPorts(this.#count, this.#activity)
      this.#peers.set(peer, ports)
    }
    return ports
  }

  /** Returns whether the packet asks for a response: a SYN or a ping, which is also what a keepalive of the daemon is. */
  #isRequest(packet: InnerPacket): boolean {
    if (packet.protocol === ipv4.PROTOCOL_TCP) return (this.#tcpFlags(packet) & tcp.FLAG_SYN) !== 0
    const echoRequest = packet.version === 4 ? icmpv4.TYPE_ECHO_REQUEST : icmpv6.TYPE_ECHO_REQUEST
    return icmpTypeOf(this.#view, packet) === echoRequest
  }

  /** A segment without PSH is not the last of its write. Unlike a full size, this holds for every MTU. */
  #isMidTransfer(packet: InnerPacket): boolean {
    return packet.length >= LARGE_PACKET_BYTES && (this.#tcpFlags(packet) & tcp.FLAG_PSH) === 0
  }

  #tcpFlags(packet: InnerPacket): number {
    return packet.headerBytes === 0 ? 0 : tcp.getFlags(this.#view, packet.at + packet.ipBytes)
  }

  /** Counts a packet of a light flow other than TCP, and returns whether it makes the flow bulk. */
  #countDatagram(packet: InnerPacket, flow: number): boolean {
    const { nowMs } = this.#activity
    if (nowMs >= this.#windowEndMs[flow]!) {
      this.#windowEndMs[flow] = nowMs + WINDOW_MS
      this.#windowPackets[flow] = 0
    }
    this.#windowPackets[flow]! += 1
    return packet.length >= LARGE_PACKET_BYTES || this.#windowPackets[flow]! >= BULK_PACKETS
  }
}
