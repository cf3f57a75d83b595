// The meter tells transfers from requests and responses.
import { describe, expect, test } from 'vitest'
import { InnerPacket } from '../../../../dataplane/engine/inner/inner-packet.ts'
import { TRANSFER_BYTES, TrafficMeter } from '../../../../dataplane/engine/scheduler/traffic-meter.ts'
import { countingBytes, icmpEcho, tcpPacket, udpPacket, viewOf } from '../../../support/engine/packets.ts'

const BYTES = 1024
const PACKETS = TRANSFER_BYTES / BYTES

function metering() {
  const memory = new Uint8Array(2 * BYTES)
  const meter = new TrafficMeter(viewOf(memory))
  const add = (bytes, count = 1) => {
    const packet = new InnerPacket()
    memory.set(bytes)
    packet.read(viewOf(memory), 0, bytes.length)
    meter.nowMs += 1
    meter.add(packet, count)
  }
  return { meter, add }
}

describe.for([
  ['TCP', tcpPacket, 40_000],
  ['UDP', udpPacket, 40_000],
  ['UDP between equal ports', udpPacket, 80],
])('%s', ([, packetOf, clientPort]) => {
  const toClient = { source: '10.244.2.2', destination: '10.244.1.2', sourcePort: 80, destinationPort: clientPort }
  const toServer = { source: '10.244.1.2', destination: '10.244.2.2', sourcePort: clientPort, destinationPort: 80 }
  const data = packetOf({ ...toClient, payload: countingBytes(BYTES) })

  test('a long run of data is a transfer, also beside ACKs and pings', () => {
    const { meter, add } = metering()
    add(data, PACKETS)
    add(tcpPacket(toServer))
    add(icmpEcho())
    expect(meter.lastTransferMs).toBe(0)
    add(data, 3)
    expect(meter.lastTransferMs).toBe(meter.nowMs)
  })

  test('responses never add up to a transfer', () => {
    const { meter, add } = metering()
    for (let request = 0; request < 10; request++) {
      add(packetOf({ ...toServer, payload: countingBytes(BYTES) }))
      add(data, PACKETS)
    }
    expect(meter).toMatchObject({ lastTransferMs: 0, bytes: 10 * (BYTES + TRANSFER_BYTES) })
  })
})

test('small datagrams are no transfer', () => {
  const { meter, add } = metering()
  for (let burst = 0; burst < 3; burst++) add(udpPacket({ payload: countingBytes(64) }), 10_000)
  expect(meter).toMatchObject({ lastTransferMs: 0, lastRequestMs: 3 })
})

test('a gap in the sequence of a transfer is a loss, and a wrap is none', () => {
  const { meter, add } = metering()
  const segmentAt = (sequence) => tcpPacket({ sequence, payload: countingBytes(BYTES) })
  add(segmentAt(2 ** 32 - TRANSFER_BYTES), PACKETS)
  add(segmentAt(0))
  expect(meter.lastLossMs).toBe(0)
  add(segmentAt(2 * BYTES))
  expect(meter.lastLossMs).toBe(meter.nowMs)
})
