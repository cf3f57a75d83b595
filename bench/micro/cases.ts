// The timed functions: parse headers, look up the peer, compute checksums, and each direction of the engine.

import { SLOT_BYTES } from '../../dataplane/driver/receive-slots.ts'
import type { Counters } from '../../dataplane/engine/accounting/counters.ts'
import { ENGINE_MEMORY_BYTES } from '../../dataplane/engine/engine.ts'
import { encodeForwardingTable, ForwardingTable, NO_ENTRY } from '../../dataplane/forwarding/forwarding-table.ts'
import { PacketMemory } from '../../dataplane/memory/packet-memory.ts'
import type { FieldNote } from '../../dataplane/wire/field.ts'
import * as ipv4 from '../../dataplane/wire/ipv4.ts'
import * as ipv6 from '../../dataplane/wire/ipv6.ts'
import * as extension from '../../dataplane/wire/ipv6-extension.ts'
import { describeLayers } from '../../dataplane/wire/layers.ts'
import { prefixAround } from '../../dataplane/wire/prefix.ts'
import { fromTun, icmpEcho, ip, superFromTun, tcpPacket, udpPacket, viewOf } from '../../test/support/engine/packets.ts'
import { vxlanFrame } from '../../test/support/wire/vxlan-frame.ts'
import { buildNode, MSS_BYTES, NODES, PORT, partial, SUPER_PAYLOAD_BYTES } from '../engine/scenario.ts'
import { ReplaySocket, SinkSocket } from './sockets.ts'

/** A function that is run repeatedly. */
export interface Subject {
  /** Returns its result, so that the compiler cannot omit the work. */
  readonly run: () => unknown
  /** Number of packets (or headers, addresses, byte ranges) per run. */
  readonly packets: number
  /** Runs once, and returns the number of packets that were handled to the end: a refusal is fast, and must not be timed. */
  readonly countHandled: () => number
}

export interface Case {
  readonly name: string
  readonly prepare: () => Subject
}

const SMALL_BYTES = 64
const FULL_BYTES = 1400
/** Packets that the TUN returns before it is empty. */
const READS = 62
const LEASES = 1000

/** Runs `once` on each of `values` in turn. `isHandled` tells the result of the whole work from a refusal. */
function overAll<T, R>(values: readonly T[], once: (value: T) => R, isHandled: (result: R) => boolean): Subject {
  let last: unknown
  const run = (): unknown => {
    for (const value of values) last = once(value)
    return last
  }
  return {
    run,
    packets: values.length,
    countHandled: () => values.map((value) => once(value)).filter(isHandled).length,
  }
}

/** `run` moves `packets` packets through the engine that has these counters. */
function throughEngine(run: () => void, packets: number, counters: Counters): Subject {
  const passed = () =>
    Object.entries(counters.snapshot())
      .filter(([name]) => name.endsWith('packets.passed'))
      .reduce((sum, [, value]) => sum + value, 0)
  const countHandled = (): number => {
    const before = passed()
    run()
    if (counters.imbalance().packets !== 0) throw new Error('the counters of the engine do not add up')
    return passed() - before
  }
  return { run, packets, countHandled }
}

function engineMemory(): PacketMemory {
  return new PacketMemory(2 * ENGINE_MEMORY_BYTES + 4 * SLOT_BYTES)
}

/** The sending node, whose TUN returns `packet` `reads` times per run, which results in `packets` datagrams. */
function sender(memory: PacketMemory, packet: Uint8Array, reads: number, packets: number) {
  const sink = new SinkSocket(memory)
  const { device, engine, counters } = buildNode(NODES[0], NODES[1], memory, sink)
  const at = memory.reserve(packet.length)
  memory.bytes.set(packet, at)
  const run = (): void => {
    device.replay(at, packet.length, reads)
    while (engine.outbound() > 0);
  }
  return { ...throughEngine(run, packets, counters), sink }
}

/** The receiving node, which receives the GRO batch that `from` sends repeatedly. */
function receiver(memory: PacketMemory, from: ReturnType<typeof sender>): Subject {
  from.run()
  const [batch] = from.sink.first
  if (batch === undefined) throw new Error('the sender sent nothing')
  const socket = new ReplaySocket(memory, batch, { address: NODES[0].underlayAddress, port: PORT })
  const { engine, counters } = buildNode(NODES[1], NODES[0], memory, socket)
  const packets = batch.segmentSize === 0 ? 1 : Math.ceil(batch.bytes.length / batch.segmentSize)
  const run = (): void => {
    socket.arm()
    while (engine.inbound() > 0);
  }
  return throughEngine(run, packets, counters)
}

const smallUdp = () => fromTun(udpPacket({ payload: new Uint8Array(SMALL_BYTES) }))
const fullUdp = () => fromTun(udpPacket({ payload: new Uint8Array(FULL_BYTES) }))
const bulkTcp = () => superFromTun(tcpPacket(partial(SUPER_PAYLOAD_BYTES)), MSS_BYTES)
const SUPER_PACKETS = Math.ceil(SUPER_PAYLOAD_BYTES / MSS_BYTES)

function sums(bytes: number): Subject {
  const memory = new PacketMemory(4 * SLOT_BYTES)
  const places = Array.from({ length: 32 }, () => memory.reserve(bytes))
  // Each 16-bit word is 1, so the sum counts the words that were read.
  for (const at of places) for (let low = at + 1; low < at + bytes; low += 2) memory.bytes[low] = 1
  return overAll(
    places,
    (at) => memory.sum(at, bytes),
    (sum) => sum === bytes / 2,
  )
}

function lookups(): Subject {
  const entries = Array.from({ length: LEASES }, (_, index) => ({
    prefix: prefixAround(ip('10.0.0.0') + index * 256, 24),
    vtep: { underlayAddress: index + 1, port: PORT, mac: index + 1, vni: 1 },
  }))
  const table = new ForwardingTable(encodeForwardingTable(entries, 1))
  // Strides that reach every part of the table, below 2^31, where V8 does not box numbers.
  const addresses = Array.from({ length: 64 }, (_, index) => ip('10.0.0.5') + ((index * 617) % LEASES) * 256)
  return overAll(
    addresses,
    (address) => table.lookup(address),
    (index) => index !== NO_ENTRY,
  )
}

/** An IPv6 packet without payload, with `extensions` destination options headers of 8 bytes. */
function ipv6Packet(extensions: number): Uint8Array {
  const packet = new Uint8Array(ipv6.HEADER_LEN + extensions * extension.MIN_BYTES)
  const follows = (index: number) => (index < extensions ? extension.DESTINATION_OPTIONS : extension.NO_NEXT_HEADER)
  const addresses = { source: 0xfd00n << 112n, destination: (0xfd00n << 112n) | 1n }
  const numbers = { version: 6, dscp: 0, ecn: 0, flowLabel: 0, hopLimit: 64, nextHeader: follows(0) }
  ipv6.emit({ ...numbers, ...addresses, payloadLength: packet.length - ipv6.HEADER_LEN }, packet, 0)
  for (let index = 0; index < extensions; index++) {
    const at = ipv6.HEADER_LEN + index * extension.MIN_BYTES
    extension.emit({ nextHeader: follows(index + 1), length: 0, options: new Uint8Array(6) }, packet, at)
  }
  return packet
}

/** A parser returns the name of a drop reason for a packet that it refuses. */
const isHeader = (parsed: object | string) => typeof parsed !== 'string'
const reachesEnd = (walked: number) => walked >= 0 && extension.walkedProtocol(walked) === extension.NO_NEXT_HEADER
const reachesTcp = (notes: readonly FieldNote[]) => notes.some(({ layer }) => layer === 'TCP')

export const CASES: readonly Case[] = [
  {
    name: 'parse: IPv4 header',
    prepare: () => overAll([tcpPacket()], (packet) => ipv4.parse(packet, 0, packet.length), isHeader),
  },
  {
    name: 'parse: IPv6 header',
    prepare: () => overAll([ipv6Packet(0)], (packet) => ipv6.parse(packet, 0, packet.length), isHeader),
  },
  {
    name: 'walk: IPv6 extension headers',
    prepare: () =>
      overAll(
        [0, 1, 2, 3].map(ipv6Packet).map(viewOf),
        (view) => extension.walkExtensions(view, 0, view.byteLength),
        reachesEnd,
      ),
  },
  {
    name: 'describe: a VXLAN frame',
    prepare: () =>
      overAll([vxlanFrame(tcpPacket())], (frame) => describeLayers(frame, 0, frame.length, 'vxlan'), reachesTcp),
  },
  { name: `lookup: ${LEASES} leases`, prepare: lookups },
  { name: `checksum: ${SMALL_BYTES} bytes`, prepare: () => sums(SMALL_BYTES) },
  { name: `checksum: ${FULL_BYTES} bytes`, prepare: () => sums(FULL_BYTES) },
  { name: `encap: ${SMALL_BYTES}-byte UDP`, prepare: () => sender(engineMemory(), smallUdp(), READS, READS) },
  { name: `encap: ${FULL_BYTES}-byte UDP`, prepare: () => sender(engineMemory(), fullUdp(), READS, READS) },
  { name: 'segment: TCP super-packet', prepare: () => sender(engineMemory(), bulkTcp(), 1, SUPER_PACKETS) },
  {
    name: `decap: ${SMALL_BYTES}-byte ICMP`,
    prepare: () => {
      const memory = engineMemory()
      const echo = fromTun(icmpEcho({ payload: new Uint8Array(SMALL_BYTES) }))
      return receiver(memory, sender(memory, echo, READS, READS))
    },
  },
  {
    name: `coalesce: ${SMALL_BYTES}-byte UDP`,
    prepare: () => {
      const memory = engineMemory()
      return receiver(memory, sender(memory, smallUdp(), READS, READS))
    },
  },
  {
    name: 'coalesce: TCP GRO batch',
    prepare: () => {
      const memory = engineMemory()
      return receiver(memory, sender(memory, bulkTcp(), 1, SUPER_PACKETS))
    },
  },
]
