// The kernel memory that the queues of a userspace dataplane may hold under a flood, and the sizes that follow from it. The
// kernel limits a queue of the TUN by packets, so each packet counts as a full super-packet.

export interface QueueMemory {
  /** Bytes for the queues of one device and its receiving sockets. Default: no limit. */
  readonly queueMemoryBytes?: number
  /** So many flow queues are opened, whatever the memory allows. */
  readonly fixedFlowQueues?: number
}

/** Less than a tenth, because a socket accepts one more GRO batch when it is nearly full. */
const SHARE_OF_MEMORY = 0.09
/** The sockets get a quarter, and the device the rest. */
const SHARE_OF_SOCKETS = 0.25
/** 64 KiB of data, and the kernel's structures for them. */
const SUPER_PACKET_BYTES = 68 * 1024
/** A shorter queue loses bursts of small packets, so a small host has fewer queues before it has shorter ones. */
const ROOMY_QUEUE_PACKETS = 250
/** With fewer flow queues, most requests would wait behind a transfer. */
const MIN_FLOW_QUEUES = 4

/** The share of each of so many `devices`. */
export function queueMemory(memoryBytes: number, devices: number): QueueMemory {
  return { queueMemoryBytes: Math.floor((memoryBytes * SHARE_OF_MEMORY) / devices) }
}

/** How many flow queues the memory allows. */
export function maxFlowQueues(memory: QueueMemory): number {
  return Math.max(Math.floor(maxQueuePackets(memory, 1) / ROOMY_QUEUE_PACKETS), MIN_FLOW_QUEUES)
}

/** The greatest length of each of so many `queues` of the device. */
export function maxQueuePackets({ queueMemoryBytes = Number.POSITIVE_INFINITY }: QueueMemory, queues: number): number {
  return Math.max(Math.floor((queueMemoryBytes * (1 - SHARE_OF_SOCKETS)) / SUPER_PACKET_BYTES / queues), 1)
}

/** The largest receive buffer of each of so many `sockets`, in bytes as the kernel counts them. */
export function maxReceiveBytes({ queueMemoryBytes = Number.POSITIVE_INFINITY }: QueueMemory, sockets: number): number {
  return Math.floor((queueMemoryBytes * SHARE_OF_SOCKETS) / sockets)
}
