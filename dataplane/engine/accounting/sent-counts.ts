// Counts the result of each message of a batch, the last step outbound. Read and passed (or dropped) change together, so
// that the counters balance between any two sends.
import { EINPROGRESS, reasonForSendErrno } from '../../driver/errno.ts'
import type { SendBatch } from '../../driver/send-batch.ts'
import type { CompletedSend } from '../../driver/underlay-socket.ts'
import { type Counters, cellOf, messageSizeCellOf } from './counters.ts'
import type { PeerActivity } from './peer-activity.ts'

const READ_PACKETS = cellOf('outbound.packets.read')
const READ_BYTES = cellOf('outbound.bytes.read')
const PASSED_PACKETS = cellOf('outbound.packets.passed')
const PASSED_BYTES = cellOf('outbound.bytes.passed')
const SEND_CALLS = cellOf('outbound.calls.send')
const MESSAGES_PACKETS = cellOf('outbound.messages.packets')
const MESSAGES_SENT = cellOf('outbound.messages.sent')
const MESSAGES_RESENT = cellOf('outbound.messages.resent')
const PROBES = cellOf('outbound.probes')
const UDP_GSO_DISABLED = cellOf('downgrade.udp-gso')

/**
 * Counts a batch after its send. `encapBytes` is the tunnel header of each frame, which is not counted. `activity` counts
 * the traffic of each peer; it counts a pending send as sent. `isProbe` is asked about failed messages. Returns
 * whether a message has been dropped.
 */
export function countSent(
  counters: Counters,
  batch: SendBatch,
  encapBytes: number,
  activity: PeerActivity | null = null,
  isProbe: ((message: number) => boolean) | null = null,
): boolean {
  let hasFailed = false
  counters.add(SEND_CALLS, 1)
  for (let message = 0; message < batch.count; message++) {
    const errno = batch.errno[message]!
    const packets = batch.packets[message]!
    const bytes = batch.bytes[message]! - packets * encapBytes
    counters.add(messageSizeCellOf(packets), 1)
    counters.add(MESSAGES_PACKETS, packets)
    if (packets > 1) activity?.batched(batch.peer[message]! | 0, bytes)
    if (errno === 0 || errno === EINPROGRESS) activity?.sent(batch.peer[message]! | 0, packets, bytes)
    if (errno === EINPROGRESS) continue
    if (errno !== 0 && isProbe?.(message)) {
      counters.add(PROBES, packets)
      continue
    }
    counters.add(READ_PACKETS, packets)
    counters.add(READ_BYTES, bytes)
    if (errno === 0) {
      counters.add(PASSED_PACKETS, packets)
      counters.add(PASSED_BYTES, bytes)
      counters.add(MESSAGES_SENT, 1)
    } else {
      hasFailed = true
      countFailed(counters, batch, message, packets, bytes, encapBytes)
      const left = batch.sentPackets[message]!
      if (left > 0) activity?.sent(batch.peer[message]! | 0, left, batch.sentBytes[message]! - left * encapBytes)
    }
  }
  if (batch.resent === 0) return hasFailed
  counters.add(MESSAGES_RESENT, batch.resent)
  counters.add(UDP_GSO_DISABLED, batch.gsoDisabled)
  batch.resent = 0
  batch.gsoDisabled = 0
  return hasFailed
}

/** Counts a call that has sent one message outside a batch: 1 to 128 packets, `bytes` of inner packets. */
export function countMessage(counters: Counters, packets: number, bytes: number): void {
  counters.add(SEND_CALLS, 1)
  counters.add(MESSAGES_SENT, 1)
  counters.add(messageSizeCellOf(packets), 1)
  counters.add(MESSAGES_PACKETS, packets)
  counters.add(READ_PACKETS, packets)
  counters.add(READ_BYTES, bytes)
  counters.add(PASSED_PACKETS, packets)
  counters.add(PASSED_BYTES, bytes)
}

/** Counts a message of one packet whose send was pending when its batch was counted. */
export function countCompleted(counters: Counters, completed: CompletedSend, encapBytes: number): void {
  const bytes = completed.bytes - encapBytes
  counters.add(READ_PACKETS, 1)
  counters.add(READ_BYTES, bytes)
  if (completed.errno !== 0) {
    counters.drop('outbound', reasonForSendErrno(completed.errno), 1, bytes)
    return
  }
  counters.add(PASSED_PACKETS, 1)
  counters.add(PASSED_BYTES, bytes)
  counters.add(MESSAGES_SENT, 1)
}

/** Counts a message that failed, or of which some frames failed when they were sent one by one. */
function countFailed(
  counters: Counters,
  batch: SendBatch,
  message: number,
  packets: number,
  bytes: number,
  encapBytes: number,
): void {
  const sent = batch.sentPackets[message]!
  const sentBytes = batch.sentBytes[message]! - sent * encapBytes
  counters.add(PASSED_PACKETS, sent)
  counters.add(PASSED_BYTES, sentBytes)
  if (sent > 0) counters.add(MESSAGES_SENT, 1)
  counters.drop('outbound', reasonForSendErrno(batch.errno[message]!), packets - sent, bytes - sentBytes)
}
