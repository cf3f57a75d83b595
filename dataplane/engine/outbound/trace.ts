// Outbound steps about whole reads and messages.
import { EINPROGRESS } from '../../driver/errno.ts'
import type { SendBatch } from '../../driver/send-batch.ts'
import type { UnderlaySocket } from '../../driver/underlay-socket.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { Step, StepSink } from '../../step.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { packetId } from '../inner/packet-id.ts'
import { readAddress } from '../inner/read-address.ts'
import type { PeerAddresses } from '../source-check/peer-addresses.ts'
import { destinationOf, vnetOf } from './check.ts'

/** Returns the ID of the packet. */
export function traceRead(sink: StepSink, view: DataView, at: number, length: number): number {
  const id = packetId(view, at, length)
  const vnet = vnetOf(at)
  sink.step({
    kind: 'tun-read',
    id,
    at,
    length,
    gsoType: virtioNet.getGsoType(view, vnet),
    gsoSize: virtioNet.getGsoSize(view, vnet),
    needsChecksum: (virtioNet.getFlags(view, vnet) & virtioNet.FLAG_NEEDS_CSUM) !== 0,
  })
  return id
}

export function lookupStep(id: number, view: DataView, packet: InnerPacket, table: ForwardingTable, at: number): Step {
  const destination = readAddress(view, packet.version, destinationOf(packet))
  const entry = at === NO_ENTRY ? null : table.entry(at)
  return { kind: 'lookup', id, destination, generation: table.generation, entry }
}

/** Offset, in the packet at `at`, of the checksum that the engine completes; 0 without one. */
export function partialChecksumOffset(view: DataView, at: number): number {
  const vnet = vnetOf(at)
  if ((virtioNet.getFlags(view, vnet) & virtioNet.FLAG_NEEDS_CSUM) === 0) return 0
  return virtioNet.getChecksumStart(view, vnet) + virtioNet.getChecksumOffset(view, vnet)
}

/** Sends a batch and traces each of its messages. */
export function sendTraced(sink: StepSink, socket: UnderlaySocket, batch: SendBatch, peers: PeerAddresses): void {
  for (let message = 0; message < batch.count; message++) sink.beforeSend?.(batch.firstSerial + message)
  socket.send(batch)
  for (let message = 0; message < batch.count; message++) traceSend(sink, socket, batch, message, peers)
}

/** A pending send is traced when it completes. */
function traceSend(
  sink: StepSink,
  socket: UnderlaySocket,
  batch: SendBatch,
  message: number,
  peerAddresses: PeerAddresses,
): void {
  if (batch.errno[message] === EINPROGRESS) return
  sink.step({
    kind: 'send',
    message: batch.firstSerial + message,
    address: peerAddresses.addressOf(batch.peer[message]!),
    port: batch.port[message]!,
    sourcePort: socket.sourcePortOf?.(batch, message) ?? 0,
    packets: batch.packets[message]!,
    bytes: batch.bytes[message]!,
    segmentSize: batch.segmentSize(message),
    errno: batch.errno[message]!,
  })
}
