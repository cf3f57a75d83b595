// IP in IP in the engine: no header, no hop, IPv4 only.
import { expect, test } from 'vitest'
import { outerIpipPacket } from '../../../dataplane/encap/outer-packet.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import { enginePair, packetsIn } from '../../support/engine/engine-pair.ts'
import { countingBytes, IPV6, ip, ipv4Packet, udpPacket } from '../../support/engine/packets.ts'

const sized = (bytes: number) => udpPacket({ payload: countingBytes(bytes - 28), ttl: 1 })

test('a packet of 1480 bytes arrives unchanged, also with a TTL of 1, and a larger one is refused', () => {
  const { a, b } = enginePair({ encapsulation: 'ipip' })
  a.send(sized(1480), sized(1481))
  expect(packetsIn(b.receive())).toEqual([sized(1480)])
  expect(a.counters.dropped('outbound', 'too-big').packets).toBe(1)
})

test('an IPv6 packet is not accepted from a peer', () => {
  const { a, b } = enginePair({ encapsulation: 'ipip' })
  a.send(udpPacket(IPV6))
  expect(b.receive()).toEqual([])
  expect(b.counters.dropped('inbound', 'bad-version').packets).toBe(1)
})

test.each([
  [ipv4.DONT_FRAGMENT, ipv4.DONT_FRAGMENT],
  [ipv4.MORE_FRAGMENTS | 5, 0],
])('the rebuilt outer header has TTL and DF of the inner one: fragment word %d', (inside, outside) => {
  const inner = udpPacket({ ttl: 7, fragmentWord: inside })
  const hosts = { source: '192.0.2.1', destination: '192.0.2.2' }
  const expected = ipv4Packet(4, inner, { ...hosts, tos: 2, ttl: 7, identification: 0, fragmentWord: outside })
  const rebuilt = outerIpipPacket(ip(hosts.source), ip(hosts.destination), 2, { bytes: inner, length: inner.length })
  expect(rebuilt).toEqual({ bytes: expected, length: expected.length })
})
