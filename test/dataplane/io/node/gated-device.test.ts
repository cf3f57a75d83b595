// A device with a gate: while it is open, calls go through; while it is closed, nothing is read.
import { describe, expect, test } from 'vitest'
import { GatedDevice } from '../../../../dataplane/io/node/gated-device.ts'
import { memoryDeviceHarness, packetDeviceCompliance, writeGathered } from '../../../compliance/packet-device.ts'
import { countingBytes, fromTun, udpPacket } from '../../../support/engine/packets.ts'

function harness(isClosed = () => false) {
  const inner = memoryDeviceHarness()
  return { ...inner, device: new GatedDevice(inner.device, isClosed) }
}

describe('a device with an open gate', () => packetDeviceCompliance(() => harness()))

test('a closed gate stops reads, and lets every write through', async () => {
  let closed = true
  const one = harness(() => closed)
  const packet = udpPacket({ payload: countingBytes(40) })
  await one.hostSends(packet)
  const at = one.memory.reserve(2048)
  expect(one.device.read(at, 2048)).toBe(0)
  expect(writeGathered(one, fromTun(packet))).toBe(fromTun(packet).length)
  closed = false
  expect(one.device.read(at, 2048)).toBe(fromTun(packet).length)
  expect(one.memory.bytes.slice(at, at + fromTun(packet).length)).toEqual(fromTun(packet))
})
