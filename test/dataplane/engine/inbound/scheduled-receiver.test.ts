// The source check and ECN rely on what the socket reports of a datagram, so the scheduler must keep all of it.
import { expect, test } from 'vitest'
import { ReceiveSlots } from '../../../../dataplane/driver/receive-slots.ts'
import { ScheduledReceiver } from '../../../../dataplane/engine/inbound/scheduled-receiver.ts'
import { Backlog } from '../../../../dataplane/engine/scheduler/backlog.ts'
import { ReadyQueues } from '../../../../dataplane/engine/scheduler/ready-queues.ts'
import { TrafficMeter } from '../../../../dataplane/engine/scheduler/traffic-meter.ts'
import { BLOCK_BYTES } from '../../../../dataplane/memory/block-pool.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { udpPacket } from '../../../support/engine/packets.ts'

const FIELDS = ['length', 'segmentSize', 'peer', 'port', 'tos', 'truncated'] as const
const DATAGRAMS = 40

/** Every fifth belongs to a light flow, and the others to a download. The last byte is the ID. */
function datagram(id: number) {
  const isLight = id % 5 === 4
  const payload = new Uint8Array((isLight ? 100 : 30_000) + id).fill(id)
  const bytes = udpPacket({ sourcePort: isLight ? 2000 : 1000, payload })
  const { length } = bytes
  const truncated = id % 6 === 3 ? 1 : 0
  const reported = {
    id,
    length,
    segmentSize: length,
    peer: 0xc0000200 + id,
    port: 50_000 + id,
    tos: 255 - id,
    truncated,
  }
  return { bytes, reported }
}

test('a datagram keeps its sender, its outer TOS and its sizes, whether it waits in the backlog or overtakes it', () => {
  const memory = new PacketMemory(128 * BLOCK_BYTES)
  const slots = new ReceiveSlots(memory, 4)
  const sent = Array.from({ length: DATAGRAMS }, (_, id) => datagram(id))
  const inKernel = [...sent]
  const receive = () => {
    const batch = inKernel.splice(0, slots.room)
    for (const [slot, { bytes, reported }] of batch.entries()) {
      memory.bytes.set(bytes, slots.at(slot))
      for (const field of FIELDS) slots[field][slot] = reported[field]
    }
    return batch.length
  }
  const queues = new ReadyQueues(1, () => {})
  const backlog = new Backlog(memory, 64 * BLOCK_BYTES, new TrafficMeter(memory.view))
  const receiver = new ScheduledReceiver(memory, { receive }, queues, backlog, 0)
  const readSlot = (slot: number) => {
    const end = (slots.borrowedAt[slot] || slots.at(slot)) + slots.length[slot]!
    return { id: memory.bytes[end - 1]!, ...Object.fromEntries(FIELDS.map((field) => [field, slots[field][slot]])) }
  }

  const received: { id: number }[] = []
  for (let turn = 0; turn < DATAGRAMS; turn++) {
    queues.setAll(true)
    receiver.beginTurn()
    for (let count = receiver.receive(slots); count > 0; count = receiver.receive(slots)) {
      for (let slot = 0; slot < count; slot++) received.push(readSlot(slot))
    }
    if (turn === 0) expect(backlog.isEmpty).toBe(false)
  }
  expect(received.toSorted((one, other) => one.id - other.id)).toEqual(sent.map(({ reported }) => reported))
})
