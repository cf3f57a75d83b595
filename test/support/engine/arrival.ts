// Frames that arrive at node B from node A, and what B writes to its TUN for them.
import { expect } from 'vitest'
import type { DropReason } from '../../../dataplane/drop-reason.ts'
import { groBatch, vxlanFrame } from '../wire/vxlan-frame.ts'
import { type EnginePair, enginePair, type MemoryNode, NODE_A, type NodeOptions, type Written } from './engine-pair.ts'
import { ip } from './packets.ts'

export interface Arrival extends EnginePair {
  readonly written: readonly Written[]
}

/** The sender of a datagram, and its ancillary data. */
export interface DatagramOptions {
  readonly from?: string
  readonly tos?: number
  readonly segmentSize?: number
}

/** Delivers datagrams unchanged, one by one, to a new node B. */
export function receiveDatagrams(
  datagrams: readonly Uint8Array[],
  { from = NODE_A.underlay, ...facts }: DatagramOptions = {},
  options: NodeOptions = {},
): Arrival {
  const pair = enginePair(options)
  for (const datagram of datagrams) pair.b.socket.deliver(datagram, ip(from), facts)
  return { ...pair, written: pair.b.receive() }
}

/** Delivers inner packets, each in its own datagram; up to 16 of them are one batch. */
export function receivePackets(packets: readonly Uint8Array[], options: NodeOptions = {}): Arrival {
  const frames = packets.map((packet) => frameFor(packet, options))
  return receiveDatagrams(frames, {}, options)
}

/** Delivers inner packets of one size (the last perhaps shorter) as one merged GRO batch. */
export function receiveBatch(packets: readonly Uint8Array[], options: NodeOptions = {}): Arrival {
  const { bytes, segmentSize } = groBatch(packets.map((packet) => frameFor(packet, options)))
  return receiveDatagrams([bytes], { segmentSize }, options)
}

/** Delivers more inner packets, in VXLAN frames, to an existing node. Returns its writes. */
export function receiveMore(
  node: MemoryNode,
  packets: readonly Uint8Array[],
  options: DatagramOptions = {},
): Written[] {
  for (const packet of packets) node.socket.deliver(vxlanFrame(packet), ip(options.from ?? NODE_A.underlay), options)
  return node.receive()
}

/** Asserts that node B writes nothing for a datagram, and counts it under that reason. */
export function expectInboundDrop(
  datagram: Uint8Array,
  reason: DropReason,
  options: DatagramOptions & NodeOptions = {},
): Arrival {
  const arrival = receiveDatagrams([datagram], options, options)
  expect(arrival.written).toEqual([])
  expect(arrival.b.counters.dropped('inbound', reason)).toEqual({ packets: 1, bytes: datagram.length })
  expect(arrival.b.counters.get('inbound.packets.read')).toBe(1)
  return arrival
}

function frameFor(packet: Uint8Array, { encapsulation = 'vxlan' }: NodeOptions): Uint8Array {
  return encapsulation === 'vxlan' ? vxlanFrame(packet) : packet
}
