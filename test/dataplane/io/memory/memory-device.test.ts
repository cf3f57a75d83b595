// The memory device: the compliance suite, replay, and refusals on demand.
import { describe, expect, test } from 'vitest'
import { MemoryDevice } from '../../../../dataplane/io/memory/memory-device.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { memoryDeviceHarness, packetDeviceCompliance, writeGathered } from '../../../compliance/packet-device.ts'
import { countingBytes, fromTun, udpPacket } from '../../../support/engine/packets.ts'

describe('a memory device', () => packetDeviceCompliance(memoryDeviceHarness))

describe('a memory device in tests', () => {
  test('replays a packet in packet memory, that many times', () => {
    const { memory, device } = memoryDeviceHarness()
    const packet = fromTun(udpPacket({ payload: countingBytes(40) }))
    const from = memory.reserve(packet.length)
    memory.bytes.set(packet, from)
    device.replay(from, packet.length, 3)
    const at = memory.reserve(2048)
    for (let n = 0; n < 3; n++) {
      memory.bytes.fill(0, at, at + 2048)
      expect(device.read(at, 2048)).toBe(packet.length)
      expect(memory.bytes.slice(at, at + packet.length)).toEqual(packet)
    }
    expect(device.read(at, 2048)).toBe(0)
  })

  test('returns the errno of its listener', () => {
    const memory = new PacketMemory(65536)
    const device = new MemoryDevice(memory, () => 11)
    expect(writeGathered({ memory, device }, fromTun(udpPacket()))).toBe(-11)
  })
})
