// Counters: always on, one writer per cell, readable by any thread. Cells are 64-bit floats in shared memory: exact up to
// 2^53, and never torn on 64-bit machines. The names are those of metrics and docs.
//
// A packet is counted as read only at the moment when it is passed on or dropped. So the packets read equal those passed plus
// those dropped, also while others wait. A super-packet counts as the number of its segments, or as one packet if its headers
// contradict each other. For a super-packet of a peer (inbound/unsegmented.ts) the count assumes segments that fill the MTU.

import { DROP_REASON_NAMES, type DropReason } from '../../drop-reason.ts'
import { sharedMemory } from '../../memory/shared-memory.ts'
import type { Direction } from '../../step.ts'

const NAMES = [
  // A super-packet counts as the packets it stands for; bytes are those of the inner packets (outbound) or of the
  // datagrams (inbound). For each direction: read = passed + dropped, in packets and in bytes.
  'outbound.packets.read',
  'outbound.bytes.read',
  'outbound.packets.passed',
  'outbound.bytes.passed',
  'inbound.packets.read',
  'inbound.bytes.read',
  'inbound.packets.passed',
  'inbound.bytes.passed',
  // system calls and messages
  'outbound.calls.read',
  'outbound.calls.send',
  'outbound.messages.sent',
  // packets in all messages, sent or not; messages by size, each counted under the smallest bound that holds it
  'outbound.messages.packets',
  'outbound.messages.up-to-1',
  'outbound.messages.up-to-2',
  'outbound.messages.up-to-4',
  'outbound.messages.up-to-8',
  'outbound.messages.up-to-16',
  'outbound.messages.up-to-32',
  'outbound.messages.up-to-64',
  'outbound.messages.up-to-128',
  // sent again frame by frame, because the kernel refused the segmented send
  'outbound.messages.resent',
  'outbound.super-packets',
  // sent whole, for the kernel or the network card to segment
  'outbound.super-packets.tunnel-gso',
  // segmented by the engine, because the kernel refused to take them whole
  'outbound.super-packets.refused',
  'outbound.foreign-source',
  'inbound.calls.receive',
  'inbound.calls.write',
  'inbound.super-packets',
  // written again packet by packet, because the kernel refused the super-packet
  'inbound.super-packets.refused',
  'inbound.checksum.partial',
  'inbound.checksum.bad',
  // completed in software, because the kernel refused a partial checksum
  'inbound.checksum.refused',
  'icmp.sent',
  'icmp.suppressed',
  'icmp.failed',
  // larger than the path to the peer: left to the underlay to fragment
  'outbound.oversized',
  // limits of paths where DF is set, as the kernel reports them: smaller or larger than before, or below what every
  // host must accept
  'path-mtu.lowered',
  'path-mtu.raised',
  'path-mtu.ignored',
  'socket.overflowed',
  // packets or super-packets from a standing queue that got an ECN mark in place of a drop
  'outbound.congestion-marks',
  'inbound.congestion-marks',
  // packets that have waited in the worker, because the network card was the bottleneck
  'outbound.held-for-card',
  // probes of ping, doctor and keepalives that ended here: counted neither as read nor as dropped
  'outbound.probes',
  'inbound.probes',
  // written by the main thread: threads that ended with an error and were replaced
  'worker.restarts',
  // offloads disabled because the kernel refused them in use
  'downgrade.udp-gso',
  'downgrade.tun-gso-tcp4',
  'downgrade.tun-gso-tcp6',
  'downgrade.tun-gso-udp',
  'downgrade.tun-short-tail',
  'downgrade.tun-checksum',
] as const

export type CounterName = (typeof NAMES)[number]

const INDEX = new Map<string, number>(NAMES.map((name, index) => [name, index]))
const REASONS = new Map<DropReason, number>(DROP_REASON_NAMES.map((reason, index) => [reason, index]))
const DIRECTIONS: Record<Direction, number> = { outbound: 0, inbound: 1 }
/** Per direction and reason: packets, bytes. */
const DROP_CELLS = DROP_REASON_NAMES.length * 2
const CELLS = NAMES.length + 2 * DROP_CELLS

/** Cell of a counter; resolve once, at module load, and use the number on the hot path. */
export function cellOf(name: CounterName): number {
  return INDEX.get(name)!
}

/** Bounds of the message sizes, in packets. */
export const MESSAGE_SIZES = [1, 2, 4, 8, 16, 32, 64, 128] as const

const SMALLEST_MESSAGES = cellOf('outbound.messages.up-to-1')

/** Cell that counts messages of so many packets, 1 to 128. */
export function messageSizeCellOf(packets: number): number {
  return SMALLEST_MESSAGES + 32 - Math.clz32(packets - 1)
}

/** First of the two cells (packets, bytes) of a drop reason. */
function dropCellOf(direction: Direction, reason: DropReason): number {
  return NAMES.length + DIRECTIONS[direction] * DROP_CELLS + REASONS.get(reason)! * 2
}

export class Counters {
  readonly buffer: SharedArrayBuffer
  readonly cells: Float64Array

  /** Uses new shared memory, or that of another thread. */
  constructor(buffer: SharedArrayBuffer = sharedMemory(CELLS * 8)) {
    this.buffer = buffer
    this.cells = new Float64Array(buffer)
  }

  add(cell: number, amount: number): void {
    this.cells[cell]! += amount
  }

  /** Counts dropped packets and their bytes. */
  drop(direction: Direction, reason: DropReason, packets: number, bytes: number): void {
    const cell = dropCellOf(direction, reason)
    this.cells[cell]! += packets
    this.cells[cell + 1]! += bytes
  }

  get(name: CounterName): number {
    return this.cells[cellOf(name)]!
  }

  dropped(direction: Direction, reason: DropReason): { packets: number; bytes: number } {
    const cell = dropCellOf(direction, reason)
    return { packets: this.cells[cell]!, bytes: this.cells[cell + 1]! }
  }

  /** Every counter by name; drops as `outbound.dropped.no-route` and `outbound.dropped-bytes.no-route`. */
  snapshot(): Record<string, number> {
    const all: Record<string, number> = {}
    for (const name of NAMES) all[name] = this.get(name)
    for (const direction of ['outbound', 'inbound'] as const) {
      for (const reason of DROP_REASON_NAMES) {
        const { packets, bytes } = this.dropped(direction, reason)
        all[`${direction}.dropped.${reason}`] = packets
        all[`${direction}.dropped-bytes.${reason}`] = bytes
      }
    }
    return all
  }

  /** Read minus passed minus dropped, of both directions: always zero. */
  imbalance(): { packets: number; bytes: number } {
    let packets = 0
    let bytes = 0
    for (const direction of ['outbound', 'inbound'] as const) {
      packets += this.get(`${direction}.packets.read`) - this.get(`${direction}.packets.passed`)
      bytes += this.get(`${direction}.bytes.read`) - this.get(`${direction}.bytes.passed`)
      for (const reason of DROP_REASON_NAMES) {
        const dropped = this.dropped(direction, reason)
        packets -= dropped.packets
        bytes -= dropped.bytes
      }
    }
    return { packets, bytes }
  }
}
