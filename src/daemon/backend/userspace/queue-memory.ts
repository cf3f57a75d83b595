// The memory that waiting packets of a userspace dataplane may hold under a flood, and the sizes that follow from it. The
// kernel limits a queue of the TUN by packets, so each packet counts as the largest that a flood can put there.
import { DEFAULT_BACKLOG_BYTES } from '../../../../dataplane/index.ts'
import { BACKLOGS, MAX_SEND_QUEUE_BYTES } from '../../../../dataplane/internal.ts'

export interface QueueMemory {
  /** Bytes for the queues of one device, its sockets and the backlogs of its workers. Default: no limit. */
  readonly queueMemoryBytes?: number
}

/** Less than a tenth, because a socket accepts one more GRO batch when it is nearly full. */
const SHARE_OF_MEMORY = 0.09
/** The parts of that share. */
const SHARE_OF_DEVICE = 0.5
const SHARE_OF_SOCKETS = 0.25
const SHARE_OF_BACKLOGS = 0.25
/** 64 KiB of data, and the kernel's structures for them. */
const SUPER_PACKET_BYTES = 68 * 1024
/** A shorter queue loses ordinary bursts of small datagrams. */
const BURST_PACKETS = 2000

/** The share of each of so many `devices`. */
export function queueMemory(memoryBytes: number, devices: number): QueueMemory {
  return { queueMemoryBytes: Math.floor((memoryBytes * SHARE_OF_MEMORY) / devices) }
}

/**
 * Returns whether each of so many `queues` of the device has room for a burst of super-packets. If not, the kernel must segment UDP
 * in front of the queue. Super-packets of TCP remain: they share their memory with the sender's socket, whose window limits them.
 */
export function affordsUdpSuperPackets(memory: QueueMemory, queues: number): boolean {
  return bytesOfQueue(memory, queues) >= BURST_PACKETS * SUPER_PACKET_BYTES
}

/** The greatest length of each of so many `queues` of the device. The kernel allocates up to twice the size of a packet. */
export function maxQueuePackets(memory: QueueMemory, queues: number, mtuBytes: number): number {
  const packetBytes = affordsUdpSuperPackets(memory, queues) ? SUPER_PACKET_BYTES : 2 * mtuBytes
  return Math.max(Math.floor(bytesOfQueue(memory, queues) / packetBytes), 1)
}

function bytesOfQueue({ queueMemoryBytes = Number.POSITIVE_INFINITY }: QueueMemory, queues: number): number {
  return (queueMemoryBytes * SHARE_OF_DEVICE) / queues
}

/** The largest receive buffer of each of so many `sockets`, in bytes as the kernel counts them. */
export function maxReceiveBytes({ queueMemoryBytes = Number.POSITIVE_INFINITY }: QueueMemory, sockets: number): number {
  return Math.floor((queueMemoryBytes * SHARE_OF_SOCKETS) / sockets)
}

/**
 * Each backlog of so many `workers`, bytes. Their share also covers what they leave waiting for the network card. On the smallest
 * hosts that queue would take all of the share, so it counts for no more than a third.
 */
export function maxBacklogBytes({ queueMemoryBytes = Number.POSITIVE_INFINITY }: QueueMemory, workers: number): number {
  const bytes = queueMemoryBytes * SHARE_OF_BACKLOGS
  const sendQueueBytes = Math.min(MAX_SEND_QUEUE_BYTES, bytes / 3)
  return Math.min(Math.floor((bytes - sendQueueBytes) / (workers * BACKLOGS)), DEFAULT_BACKLOG_BYTES)
}
