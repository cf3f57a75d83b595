// Where the step "wait" copies a packet, and where it does not.
import { expect, test } from 'vitest'
import { Counters } from '../../../../dataplane/engine/accounting/counters.ts'
import { Card } from '../../../../dataplane/engine/card/card.ts'
import { InnerPacket } from '../../../../dataplane/engine/inner/inner-packet.ts'
import { READ_BYTES } from '../../../../dataplane/engine/outbound/frames.ts'
import { OutboundWait } from '../../../../dataplane/engine/outbound/wait.ts'
import { Backlog } from '../../../../dataplane/engine/scheduler/backlog.ts'
import { TrafficMeter } from '../../../../dataplane/engine/scheduler/traffic-meter.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { HEADER_LEN } from '../../../../dataplane/wire/virtio-net.ts'
import { countingBytes, superFromTun, tcpPacket } from '../../../support/engine/packets.ts'

const SUPER_PACKET = superFromTun(tcpPacket({ payload: countingBytes(60_000) }), 1000)
const PEER = 1

test('beside a backlog, a large super-packet is read, waits and is segmented in one place', () => {
  const memory = new PacketMemory(2 ** 22)
  const meter = new TrafficMeter(memory.view)
  const wait = new OutboundWait(memory, new Card(new Backlog(memory, 2 ** 21, meter), undefined, meter), new Counters())
  const freeAt = memory.reserve(READ_BYTES) + HEADER_LEN
  const packet = new InnerPacket()
  const beginTurn = () => {
    wait.backlog.beginTurn()
    wait.card.beginTurn()
  }

  const heldAt = []
  beginTurn()
  for (let read = 0; read < 10; read++) {
    const at = wait.placeToRead(freeAt - HEADER_LEN) + HEADER_LEN
    memory.bytes.set(SUPER_PACKET, at - HEADER_LEN)
    packet.read(memory.view, at, SUPER_PACKET.length - HEADER_LEN)
    if (wait.countRead(packet.length) && wait.hold(packet, packet.length, PEER)) heldAt.push(at)
  }
  const releasedAt = []
  while (!wait.backlog.isEmpty) {
    for (beginTurn(); wait.selectNext(); releasedAt.push(wait.releasedAt))
      expect(wait.release(freeAt)).toBe(packet.length)
  }
  expect(heldAt.length).toBeGreaterThan(3)
  expect(releasedAt.slice(1)).toEqual(heldAt.slice(1))
})
