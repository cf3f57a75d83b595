// The meter tells transfers, during which a worker may pause, from requests and responses.
import { expect, test } from 'vitest'
import { InnerPacket } from '../../../../dataplane/engine/inner/inner-packet.ts'
import { INTERACTIVE_MS, TRANSFER_MS, TrafficMeter } from '../../../../dataplane/engine/scheduler/traffic-meter.ts'
import { FLAG_ACK, FLAG_PSH } from '../../../../dataplane/wire/tcp.ts'
import { countingBytes, icmpEcho, tcpPacket, udpPacket, viewOf } from '../../../support/engine/packets.ts'

const MSS = 1200
const GAP_MS = 0.25
/** The packets after which a response has become a transfer. */
const LONG = TRANSFER_MS / GAP_MS + 1
const times = (count, make) => Array.from({ length: count }, make)

function metering() {
  const memory = new Uint8Array(2 * MSS)
  const meter = new TrafficMeter(viewOf(memory))
  meter.nowMs = 1000
  /** Returns after how many of the packets a worker may pause. */
  const pass = (...packets) => {
    let pauses = 0
    for (const bytes of packets) {
      const packet = new InnerPacket()
      memory.set(bytes)
      packet.read(viewOf(memory), 0, bytes.length)
      meter.nowMs += GAP_MS
      const isFromServer = memory[packet.addressesAt + 2] === 2
      meter.add(packet, 1, isFromServer ? 'inbound' : 'outbound')
      if (meter.hasOnlyTransfers) pauses += 1
    }
    return pauses
  }
  return { meter, pass }
}

/** A packet acknowledges all that the other end has made before it. The server's numbers wrap soon. */
function flow(clientPort = 40_000, packetOf = tcpPacket) {
  const client = { source: '10.244.1.2', sourcePort: clientPort, sequence: 1 }
  const server = { source: '10.244.2.2', sourcePort: 80, sequence: 2 ** 32 - 5000 }
  const send = (from, to, bytes, flags) => {
    const target = { destination: to.source, destinationPort: to.sourcePort, acknowledgment: to.sequence }
    const packet = packetOf({ ...from, ...target, flags, payload: countingBytes(bytes) })
    from.sequence = (from.sequence + bytes) >>> 0
    return packet
  }
  return {
    request: (bytes = 100) => send(client, server, bytes, FLAG_ACK | FLAG_PSH),
    bulk: (count) => times(count, () => send(server, client, MSS, FLAG_ACK)),
    upload: (count) => times(count, () => send(client, server, MSS, FLAG_ACK)),
    pushed: (bytes = 500) => send(server, client, bytes, FLAG_ACK | FLAG_PSH),
  }
}

function downloading(download = flow()) {
  const { meter, pass } = metering()
  pass(download.request(), ...download.bulk(LONG))
  return { meter, pass, download }
}

const KINDS = [
  ['TCP', 40_000, tcpPacket],
  ['UDP', 40_000, udpPacket],
  ['UDP between equal ports', 80, udpPacket],
]

test.for(KINDS)('a long write of %s is a transfer until its end', ([, port, packetOf]) => {
  const { pass, download } = downloading(flow(port, packetOf))
  expect(pass(...download.bulk(3), download.pushed(MSS), download.request(0))).toBe(5)
  expect(pass(download.pushed())).toBe(0)
})

test.for(KINDS)('a lone client of %s meets no pause, however long it or its server waits', ([, port, packetOf]) => {
  const { meter, pass } = metering()
  const { request, bulk, pushed } = flow(port, packetOf)
  for (const waitMs of [0, 0, 0, 0, 10, 10, 1000, 0]) {
    meter.nowMs += waitMs
    expect(pass(request())).toBe(0)
    meter.nowMs += waitMs
    expect(pass(...bulk(80), pushed())).toBe(0)
  }
})

test('a lone client with a connection for each request meets no pause', () => {
  const { pass } = metering()
  const exchanges = times(10, (_, index) => flow(40_000 + index)).flatMap(({ request, bulk, pushed }) => [
    request(),
    ...bulk(80),
    pushed(),
  ])
  expect(pass(...exchanges)).toBe(0)
})

test('with one connection for each direction, requests meet no pause, and transfers do', () => {
  const { pass } = metering()
  const { upload, request } = flow(40_000)
  const { bulk, pushed } = flow(50_000)
  expect(pass(...times(30, () => [...upload(12), request(), ...bulk(12), pushed()]).flat())).toBe(0)
  const bothWays = (count) => pass(...times(count, () => [...upload(1), ...bulk(1)]).flat())
  bothWays(LONG)
  expect(bothWays(10)).toBe(20)
})

test('window updates that cross a transfer do not end it, at its receiver or its sender', () => {
  const { pass, download } = downloading()
  const inFlight = download.bulk(5)
  expect(pass(download.request(), ...inFlight, ...download.bulk(5))).toBe(10)
  const update = download.request()
  expect(pass(...download.bulk(5), update, ...download.bulk(5))).toBe(10)
})

test('responses that wait behind each other are transfers', () => {
  const { pass } = metering()
  const clients = times(4, (_, index) => flow(40_000 + index))
  const round = () => pass(...clients.flatMap(({ request, bulk, pushed }) => [...bulk(30), pushed(), request()]))
  round()
  expect(round()).toBe(4 * 30)
})

test.for([
  ['a ping', icmpEcho()],
  ['a request of another connection', flow(50_000).request()],
  ['a small datagram', flow(50_000, udpPacket).request()],
])('%s interrupts the pauses of a transfer', ([, packet]) => {
  const { meter, pass, download } = downloading()
  expect(pass(packet, ...download.bulk(INTERACTIVE_MS / GAP_MS - 1))).toBe(0)
  expect(meter.hasRequests).toBe(true)
  expect(pass(...download.bulk(1))).toBe(1)
  expect(meter.hasRequests).toBe(false)
})

test('a client of long responses that overtake a transfer meets no pause', () => {
  const { pass, download } = downloading()
  const { request, bulk, pushed } = flow(50_000)
  const exchanges = times(30, () => [request(), ...download.bulk(2), ...bulk(15), pushed()])
  expect(pass(...exchanges.flat())).toBe(0)
})

test('a gap in the sequence of a transfer is a loss, and a wrap is none', () => {
  const { meter, pass, download } = downloading()
  expect(meter.lastLossMs).toBeLessThan(0)
  pass(download.bulk(2)[1])
  expect(meter.lastLossMs).toBe(meter.nowMs)
})
