// Super-packets that the backlog lends to the engine, through the device that joins small ones.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { Counters } from '../../../../dataplane/engine/accounting/counters.ts'
import { READ_BYTES } from '../../../../dataplane/engine/outbound/frames.ts'
import { JoiningDevice, SMALL_BYTES } from '../../../../dataplane/engine/outbound/joining-device.ts'
import { ScheduledDevice } from '../../../../dataplane/engine/outbound/scheduled-device.ts'
import { Backlog } from '../../../../dataplane/engine/scheduler/backlog.ts'
import { ReadyQueues } from '../../../../dataplane/engine/scheduler/ready-queues.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { CHUNK_BYTES } from '../../../../dataplane/memory/record-queue.ts'
import { FLAG_ACK, FLAG_PSH } from '../../../../dataplane/wire/tcp.ts'
import { HEADER_LEN } from '../../../../dataplane/wire/virtio-net.ts'
import { countingBytes, sameBytes, superFromTun, tcpPacket } from '../../../support/engine/packets.ts'

const TUNNEL_BYTES = 22
const memory = new PacketMemory(10 * CHUNK_BYTES)

/** All have the same sequence number, so the device reads ahead but joins none. */
const superPacket = (sourcePort, length) =>
  superFromTun(tcpPacket({ sourcePort, flags: FLAG_ACK | FLAG_PSH, payload: countingBytes(length - 40) }), 1000)
const DOWNLOAD = [2040, SMALL_BYTES - 1, SMALL_BYTES, 65_002].map((length) => superPacket(1, length))
const OTHER_FLOW = superPacket(2, 40_000)

/** Overwrites each packet and the room of its tunnel header, as the engine may. */
function readAll(given) {
  memory.reset()
  const waiting = [...given]
  const read = (to) => {
    const next = waiting.shift() ?? []
    memory.bytes.set(next, to)
    return next.length
  }
  const queues = new ReadyQueues(1, () => undefined)
  const backlog = new Backlog(memory, 8 * CHUNK_BYTES)
  const at = memory.reserve(TUNNEL_BYTES + READ_BYTES) + TUNNEL_BYTES
  const device = new JoiningDevice(memory, new ScheduledDevice(memory, { read }, queues, backlog), new Counters())
  const reads = []
  while (waiting.length > 0 || !backlog.isEmpty) {
    queues.setAll(true)
    backlog.beginTurn()
    for (let bytes = device.read(at, READ_BYTES); bytes > 0; bytes = device.read(at, READ_BYTES)) {
      const from = device.borrowedAt || at
      reads.push({ packet: memory.bytes.slice(from, from + bytes), isInPlace: from !== at })
      memory.bytes.fill(0xff, from + HEADER_LEN - TUNNEL_BYTES, from + bytes)
    }
  }
  return reads
}

test('a large super-packet is not copied out of the backlog', () => {
  expect(readAll(Array(10).fill(DOWNLOAD.at(-1))).at(-1).isInPlace).toBe(true)
})

test('what the engine writes to one packet damages no other', () => {
  const all = [...DOWNLOAD, OTHER_FLOW]
  const indexes = fc.array(fc.nat(all.length - 1), { minLength: 30, maxLength: 60 })
  const property = fc.property(indexes, (given) => {
    const reads = readAll(given.map((index) => all[index]))
    const arrived = reads.map(({ packet }) => all.findIndex((original) => sameBytes([original], [packet])))
    const isOfDownload = (index) => index < DOWNLOAD.length
    expect(arrived).toHaveLength(given.length)
    expect(arrived.filter(isOfDownload)).toEqual(given.filter(isOfDownload))
  })
  fc.assert(property, { numRuns: 20 })
})
