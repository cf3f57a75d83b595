// The underlay side of the engine: a UDP socket that moves batches, or a socket in memory.
import type { ReceiveSlots } from './receive-slots.ts'
import type { SendBatch } from './send-batch.ts'
import type { SendQueues } from './send-queues.ts'
import type { TunnelGsoDevice } from './tunnel-gso.ts'

/** The result of a message whose send was still pending when the call returned. */
export interface CompletedSend {
  /** `batch.firstSerial` plus the message's index in the batch. */
  readonly serial: number
  /** Peer ID of the receiver, as in the batch. */
  readonly peer: number
  readonly port: number
  readonly sourcePort: number
  readonly bytes: number
  /** 0 when it was sent. */
  readonly errno: number
}

/** Path MTUs that a socket with outer DF reports. */
export interface UnderlayPaths {
  /** `sender` of messages that are sent with DF clear. */
  readonly fragmentingSender: number
  /** Largest UDP payload that reaches the peer unfragmented, as far as the kernel knows; -errno if it does not know. */
  payloadTo(peer: number, port: number): number
}

export interface UnderlaySocket {
  /** Segments that one send may carry (UDP_SEGMENT); 1 without segmentation by the kernel. */
  readonly maxSegments: number
  /** Number of source ports of messages, by their `sender` (0 to this minus 1); 1 when absent. */
  readonly senders?: number
  /** Present if outer DF is set: a message larger than its path MTU then fails with EMSGSIZE. */
  readonly paths?: UnderlayPaths
  /** Present if super-packets may leave whole, from the address and the source ports of this socket. */
  readonly tunnelGso?: TunnelGsoDevice | undefined
  /** Present if the socket can tell how much of its sends waits in the kernel. */
  readonly queues?: SendQueues | undefined
  /**
   * Receives datagrams (or GRO batches, see ReceiveSlots.segmentSize) without waiting, into `slots.room` slots from
   * `slots.first` on. Returns how many, 0 when the socket is empty, or -errno.
   */
  receive(slots: ReceiveSlots): number
  /**
   * Sends every message of the batch in order and stores the result of each in `batch.errno` (0: sent). Waits at most
   * 10 ms for room. The caller owns the bytes again when the call returns.
   */
  send(batch: SendBatch): void
  /** Returns the UDP source port of a message of the batch that was just sent, for traces; 0 if it is unknown. */
  sourcePortOf?(batch: SendBatch, message: number): number
  /**
   * Tries again the offloads that the kernel has refused in use. Absent if refusals are not remembered.
   */
  forgetRefusals?(): void
  /** Sets the IDs of the peers whose path loses batches, and which therefore get single datagrams. Absent without batches. */
  setUnbatchedPeers?(peers: readonly number[]): void
  /** Returns whether {@link setUnbatchedPeers} has named the peer with that signed ID. */
  isUnbatched?(peer: number): boolean
  /**
   * Present where sends complete after the call has returned: their errno is EINPROGRESS then, and `listener` is called
   * once for each.
   */
  onSendCompleted?(listener: (completed: CompletedSend) => void): void
}

/** The receiving half of a socket. */
export type Receiver = Pick<UnderlaySocket, 'receive'>
