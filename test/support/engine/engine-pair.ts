// Two nodes in memory, as the fixture of most engine tests: node A holds 10.244.1.0/24 and fd00:10:244:1::/64 at
// 192.0.2.1, node B 10.244.2.0/24 and fd00:10:244:2::/64 at 192.0.2.2. VXLAN with VNI 1 on port 8472, plain UDP on
// 8285, or ipip. What either writes to its TUN is recorded.

import type { PacketDevice } from '../../../dataplane/driver/packet-device.ts'
import type { UnderlaySocket } from '../../../dataplane/driver/underlay-socket.ts'
import { encapsulationOf } from '../../../dataplane/encap/choose.ts'
import { IPV4_OVERHEAD_BYTES } from '../../../dataplane/encap/overhead.ts'
import { Counters } from '../../../dataplane/engine/accounting/counters.ts'
import { ENGINE_MEMORY_BYTES, Engine } from '../../../dataplane/engine/engine.ts'
import { dropLogMemory } from '../../../dataplane/engine/flight-recorder/drop-log.ts'
import type { EngineOptions } from '../../../dataplane/engine/options.ts'
import type { OutboundWait } from '../../../dataplane/engine/outbound/wait.ts'
import { encodeForwardingTable } from '../../../dataplane/forwarding/forwarding-table.ts'
import type { ForwardingEntry } from '../../../dataplane/forwarding/remote-vtep.ts'
import { gather, MemoryDevice } from '../../../dataplane/io/memory/memory-device.ts'
import { type MemorySocket, MemoryUnderlay } from '../../../dataplane/io/memory/memory-socket.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { DEFAULT_ENGINE_SETTINGS, type EngineSettings } from '../../../dataplane/settings.ts'
import type { Step } from '../../../dataplane/step.ts'
import { prefixAround } from '../../../dataplane/wire/prefix.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import { fromTun, ip, ip6 } from './packets.ts'

export type EncapsulationName = keyof typeof IPV4_OVERHEAD_BYTES

export const VNI = 1
export const PORTS = { vxlan: 8472, udp: 8285, ipip: 0 } as const
export const PORT = PORTS.vxlan
export const MTU = 1500 - IPV4_OVERHEAD_BYTES.vxlan

export interface NodeFacts {
  readonly underlay: string
  readonly subnet: string
  /** The /64 of the node; pods use it too. */
  readonly ipv6Subnet: string
  readonly mac: number
}

export const NODE_A: NodeFacts = {
  underlay: '192.0.2.1',
  subnet: '10.244.1.0',
  ipv6Subnet: 'fd00:10:244:1::',
  mac: 0x0a0000000001,
}
export const NODE_B: NodeFacts = {
  underlay: '192.0.2.2',
  subnet: '10.244.2.0',
  ipv6Subnet: 'fd00:10:244:2::',
  mac: 0x0a0000000002,
}

/** An underlay address that belongs to no lease. */
export const UNKNOWN_SOURCE = '192.0.2.99'

/** The forwarding entry by which peers reach the IPv4 subnet of a node. */
export function entryFor(node: Omit<NodeFacts, 'ipv6Subnet'>, prefixLength = 24): ForwardingEntry {
  return {
    prefix: prefixAround(ip(node.subnet), prefixLength),
    vtep: { underlayAddress: ip(node.underlay), port: PORT, mac: node.mac, vni: VNI },
  }
}

/** The entries for both families. */
export function entriesFor(node: NodeFacts, encapsulation: EncapsulationName = 'vxlan'): ForwardingEntry[] {
  const { prefix, vtep } = entryFor(node)
  const there = { ...vtep, port: PORTS[encapsulation] }
  return [
    { prefix, vtep: there },
    { prefix: prefixAround(ip6(node.ipv6Subnet), 64), vtep: there },
  ]
}

/** One write to a TUN: its virtio-net header and the packet behind it. */
export interface Written {
  readonly vnet: virtioNet.VirtioNetHeader
  readonly packet: Uint8Array
}

export interface NodeOptions {
  readonly encapsulation?: EncapsulationName
  readonly settings?: Partial<EngineSettings>
  readonly receivesMerged?: boolean
  readonly queueLength?: number
  /** Wraps the TUN, or replaces it. */
  readonly wrapDevice?: (device: PacketDevice) => PacketDevice
  /** Wraps the socket of node A, or replaces it. */
  readonly wrapSocket?: (socket: UnderlaySocket, memory: PacketMemory) => UnderlaySocket
  readonly meter?: EngineOptions['meter']
  readonly backlogs?: EngineOptions['backlogs']
  readonly wait?: OutboundWait
  readonly dropLog?: SharedArrayBuffer
  readonly nowMs?: () => number
  /** Errno with which the TUN refuses a write, 0 to accept it. */
  readonly refuseWrite?: (written: Written) => number
}

/** An engine with a memory TUN and a memory socket. Sending and receiving throw if its counters do not balance. */
export class MemoryNode {
  readonly device: MemoryDevice
  readonly socket: MemorySocket
  readonly counters = new Counters()
  readonly dropLog: SharedArrayBuffer
  readonly engine: Engine
  readonly written: Written[] = []
  /** Errno that the next writes to the TUN return, 0 for success. */
  writeErrno = 0
  #generation = 0

  constructor(underlay: MemoryUnderlay, facts: NodeFacts, options: NodeOptions = {}) {
    const { memory } = underlay
    this.device = new MemoryDevice(memory, (iovecs, count) => {
      const write = toWritten(gather(memory, iovecs, count))
      const errno = this.writeErrno || (options.refuseWrite?.(write) ?? 0)
      if (errno === 0) this.written.push(write)
      return errno
    })
    const { receivesMerged = true, queueLength = 64, encapsulation = 'vxlan' } = options
    const port = PORTS[encapsulation]
    this.socket = underlay.open({ address: ip(facts.underlay), port, receivesMerged, queueLength })
    this.dropLog = options.dropLog ?? dropLogMemory()
    const engineOptions: EngineOptions = {
      memory,
      device: options.wrapDevice?.(this.device) ?? this.device,
      socket: options.wrapSocket?.(this.socket, memory) ?? this.socket,
      encapsulation: encapsulationOf({ encapsulation, vni: VNI, mac: facts.mac }),
      counters: this.counters,
      dropLog: this.dropLog,
      ...(options.meter && { meter: options.meter }),
      ...(options.backlogs && { backlogs: options.backlogs }),
      settings: {
        ...DEFAULT_ENGINE_SETTINGS,
        overlayAddress: ip(facts.subnet),
        subnet: prefixAround(ip(facts.subnet), 24),
        mtuBytes: 1500 - IPV4_OVERHEAD_BYTES[encapsulation],
        overlayIpv6: ip6(facts.ipv6Subnet),
        ipv6Subnet: prefixAround(ip6(facts.ipv6Subnet), 64),
        ...options.settings,
      },
      nowMs: options.nowMs ?? (() => 0),
    }
    this.engine = new Engine(engineOptions, options.wait)
  }

  /** Forwards by these entries from here on. */
  learn(...entries: ForwardingEntry[]): void {
    this.engine.replaceTable(encodeForwardingTable(entries, ++this.#generation))
  }

  /** Sends packets (virtio-net header first) as if the host had routed them to the TUN. */
  sendFromTun(...packets: Uint8Array[]): void {
    for (const packet of packets) this.device.queue(packet)
    while (this.engine.outbound() > 0);
    this.#checkBalance()
  }

  /** Sends IP packets that request no offload. */
  send(...packets: Uint8Array[]): void {
    this.sendFromTun(...packets.map((packet) => fromTun(packet)))
  }

  /** Receives everything that has arrived. Returns the writes to the TUN since the last call. */
  receive(): Written[] {
    while (this.engine.inbound() > 0);
    this.#checkBalance()
    return this.written.splice(0)
  }

  /** Returns what was written to the TUN without a receive: ICMP answers. */
  takeWritten(): Written[] {
    return this.written.splice(0)
  }

  #checkBalance(): void {
    const { packets, bytes } = this.counters.imbalance()
    if (packets !== 0 || bytes !== 0) throw new Error(`the counters are off by ${packets} packets, ${bytes} bytes`)
  }
}

export interface EnginePair {
  readonly memory: PacketMemory
  readonly underlay: MemoryUnderlay
  readonly a: MemoryNode
  readonly b: MemoryNode
}

/** Nodes A and B, each with the other's entries in its table. */
export function enginePair(options: NodeOptions = {}): EnginePair {
  const rings = 2 * 64 * (options.queueLength ?? 64) * 1024
  const memory = new PacketMemory(4 * ENGINE_MEMORY_BYTES + rings + 4 * 1024 * 1024)
  const underlay = new MemoryUnderlay(memory)
  const a = new MemoryNode(underlay, NODE_A, options)
  const b = new MemoryNode(underlay, NODE_B, { ...options, wrapSocket: (socket) => socket })
  a.learn(...entriesFor(NODE_B, options.encapsulation))
  b.learn(...entriesFor(NODE_A, options.encapsulation))
  return { memory, underlay, a, b }
}

/** Nodes A and B, and the socket that `wrap` made for node A. */
export function wrappedPair<S extends UnderlaySocket>(
  wrap: (socket: UnderlaySocket, memory: PacketMemory) => S,
  options: NodeOptions = {},
): EnginePair & { readonly socket: S } {
  let socket!: S
  const pair = enginePair({ ...options, wrapSocket: (inner, memory) => (socket = wrap(inner, memory)) })
  return { ...pair, socket }
}

/** The steps of a node from here on. */
export function recordSteps(node: MemoryNode): Step[] {
  const steps: Step[] = []
  node.engine.setSink({ step: (step) => steps.push(step) })
  return steps
}

/** Parses a write; the packet is a view of `bytes`. @throws Error without a virtio-net header */
export function toWritten(bytes: Uint8Array): Written {
  const vnet = virtioNet.parse(bytes, 0, bytes.length)
  if (typeof vnet === 'string') throw new Error(`a write without a virtio-net header: ${vnet}`)
  return { vnet, packet: bytes.subarray(virtioNet.HEADER_LEN) }
}

/** Returns whether a write is a packet without offloads, behind an all-zero header. */
export function isPlain({ vnet }: Written): boolean {
  return Object.values(vnet).every((value) => value === 0)
}

/** The write of a packet without offloads. */
export const plainWrite = (packet: Uint8Array): Written => toWritten(fromTun(packet))

/** The packets of some writes, without their virtio-net headers. */
export const packetsIn = (written: readonly Written[]): Uint8Array[] => written.map(({ packet }) => packet)
