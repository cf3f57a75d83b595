// Runs one packet through the real engine in memory: what would a node with these settings and this table do with it?
// No packet is sent and no privilege is needed.

import {
  Counters,
  type DropReason,
  EMSGSIZE,
  ENGINE_MEMORY_BYTES,
  Engine,
  encapsulationOf,
  encodeForwardingTable,
  gather,
  Ipv6PeerAddresses,
  MemoryDevice,
  PacketMemory,
  type ReceiveSlots,
  type SendBatch,
  type Step,
  type UnderlayAddress,
  type UnderlaySocket,
  VIRTIO_NET_BYTES,
} from '../../../dataplane/index.ts'
import { bytesOfHex, concatBytes } from '../../base/bytes.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import type { EngineState } from '../../model/api/engine-state.ts'

interface Datagram {
  /** The UDP payload: tunnel header and inner packet. */
  readonly bytes: Uint8Array
  /** The address of the peer, in the family of the node's underlay address. */
  readonly address: UnderlayAddress
  readonly port: number
  /** The TOS byte of the outer header. */
  readonly tos: number
}

/** Outbound: an IP packet without a virtio-net header. The bytes may be malformed; at most 65,535 of them are read. */
export type SimulatedPacket =
  { readonly direction: 'outbound'; readonly bytes: Uint8Array } | ({ readonly direction: 'inbound' } & Datagram)

export interface EngineResult {
  readonly steps: readonly Step[]
  /** `null` for a packet that is passed on. */
  readonly dropped: DropReason | null
  readonly sent: Datagram | null
}

/** Calls with the same `state` object share one engine of 2 MiB; earlier packets do not affect the verdict. */
export function simulate(state: EngineState, packet: SimulatedPacket): EngineResult {
  return simulatorOf(state).run(packet)
}

const simulatorOf = memoizeByObject((state: EngineState) => new Simulator(state))

const MAX_PACKET_BYTES = 65535
/** Time between two packets, milliseconds: enough to refill the rate limit of ICMP errors. */
const PAUSE_MS = 60_000
const FRAGMENTING_SENDER = 1

/** Is also the engine's socket: unlike MemorySocket it has IPv6 peers and path MTUs, and needs no receiver. */
class Simulator implements UnderlaySocket {
  readonly maxSegments = 1
  readonly paths = { fragmentingSender: FRAGMENTING_SENDER, payloadTo: (peer: number) => this.#payloadTo(peer) }
  readonly #memory = new PacketMemory(ENGINE_MEMORY_BYTES)
  readonly #device = new MemoryDevice(this.#memory, () => 0)
  readonly #ipv6: Ipv6PeerAddresses | null
  readonly #payloadLimits: ReadonlyMap<UnderlayAddress, number>
  readonly #engine: Engine
  #nowMs = PAUSE_MS
  #arriving: Datagram | null = null
  #sent: Datagram | null = null

  constructor({ settings, entries, additions, generation, pathLimits = [] }: EngineState) {
    const encapsulation = encapsulationOf(settings)
    this.#payloadLimits = new Map(pathLimits.map(([peer, bytes]) => [peer, bytes + encapsulation.headerBytes]))
    this.#ipv6 = typeof settings.underlayAddress === 'bigint' ? new Ipv6PeerAddresses() : null
    this.#engine = new Engine({
      memory: this.#memory,
      device: this.#device,
      socket: this,
      encapsulation,
      counters: new Counters(),
      settings,
      nowMs: () => this.#nowMs,
      ...(this.#ipv6 === null ? {} : { peerAddresses: this.#ipv6 }),
    })
    this.#engine.replaceTable(encodeForwardingTable(entries, generation, undefined, additions))
  }

  run(packet: SimulatedPacket): EngineResult {
    const first = this.#runOnce(packet)
    // An engine learns the limit of a path from a refused send; the daemon's engine has learnt it already.
    return first.steps.some((step) => step.kind === 'send' && step.errno !== 0) ? this.#runOnce(packet) : first
  }

  #runOnce(packet: SimulatedPacket): EngineResult {
    const steps: Step[] = []
    const bytes = packet.bytes.subarray(0, MAX_PACKET_BYTES)
    this.#engine.setSink({ step: (step) => void steps.push(step) })
    this.#nowMs += PAUSE_MS
    this.#sent = null
    if (packet.direction === 'outbound') {
      this.#device.queue(concatBytes([new Uint8Array(VIRTIO_NET_BYTES), bytes]))
      this.#engine.outbound()
    } else {
      this.#arriving = { ...packet, bytes }
      this.#engine.inbound()
    }
    const isRefused = packet.direction === 'outbound' && this.#sent === null
    const dropped = steps.find((step) => step.kind === 'drop')?.reason ?? (isRefused ? 'tx-too-big' : null)
    return { steps, dropped, sent: this.#sent }
  }

  receive(slots: ReceiveSlots): number {
    if (this.#arriving === null) return 0
    const { bytes, address, port, tos } = this.#arriving
    const { first } = slots
    this.#arriving = null
    this.#memory.bytes.set(bytes, slots.at(first))
    slots.length[first] = bytes.length
    slots.peer[first] = this.#peerIdOf(address)
    slots.port[first] = port
    slots.tos[first] = tos
    return 1
  }

  send(batch: SendBatch): void {
    const peer = batch.peer[0]!
    const bytes = gather(this.#memory, batch.iovecAt(0), batch.iovecCount[0]!)
    const limit = batch.sender[0] === FRAGMENTING_SENDER ? this.#largestPayload : this.#payloadTo(peer)
    if (bytes.length > limit) batch.errno[0] = EMSGSIZE
    else this.#sent = { bytes, address: this.#addressOf(peer), port: batch.port[0]!, tos: batch.tos[0]! }
  }

  /** What the length fields of IPv4 and IPv6 leave for a UDP payload, in bytes. */
  get #largestPayload(): number {
    return this.#ipv6 === null ? 65507 : 65527
  }

  #payloadTo(peer: number): number {
    return this.#payloadLimits.get(this.#addressOf(peer)) ?? this.#largestPayload
  }

  #addressOf(peer: number): UnderlayAddress {
    return this.#ipv6?.addressOf(peer) ?? peer >>> 0
  }

  #peerIdOf(address: UnderlayAddress): number {
    if (this.#ipv6 === null) return Number(address)
    const { buffer, byteOffset } = bytesOfHex(address.toString(16).padStart(32, '0'))
    return this.#ipv6.peerIdAt(new DataView(buffer), byteOffset)
  }
}
