// The simulation against engines on the memory driver, and what that driver lacks: IPv6 peers and path MTUs.
import { expect, test } from 'vitest'
import { DEFAULT_ENGINE_SETTINGS, describeLayers, prefixAround } from '../../../../dataplane/index.ts'
import { samplePacket } from '../../../../dataplane/internal.ts'
import type { EngineState } from '../../../../src/model/api/engine-state.ts'
import { simulate } from '../../../../src/tools/trace/simulate.ts'
import { entriesFor, NODE_A, NODE_B, type NodeFacts, PORT } from '../../../support/engine/engine-pair.ts'
import { ip, ip6 } from '../../../support/engine/packets.ts'

function stateOf(node: NodeFacts, peer: NodeFacts, addressOf: (text: string) => number | bigint = ip): EngineState {
  const settings = {
    ...DEFAULT_ENGINE_SETTINGS,
    encapsulation: 'vxlan',
    vni: 1,
    mac: node.mac,
    underlayAddress: addressOf(node.underlay),
    overlayAddress: ip(node.subnet),
    subnet: prefixAround(ip(node.subnet), 24),
    ipv6Subnet: prefixAround(ip6(node.ipv6Subnet), 64),
  } as const
  const underlayAddress = addressOf(peer.underlay)
  const entries = entriesFor(peer).map(({ prefix, vtep }) => ({ prefix, vtep: { ...vtep, underlayAddress } }))
  return { settings, port: PORT, entries, generation: 1 }
}

const IPV4 = { source: ip('10.244.1.2'), destination: ip('10.244.2.3') }
const IPV6 = { source: ip6('fd00:10:244:1::2'), destination: ip6('fd00:10:244:2::3') }
const PING = { ...IPV4, protocol: 'icmp', isReply: false, sizeBytes: 101, mayFragment: false } as const
const overIpv6 = (text: string) => ip6('2001:db8::') + BigInt(ip(text))

test.each(['icmp', 'tcp', 'udp'] as const)('a sample of %s is well-formed, and crosses both underlays', (protocol) => {
  for (const pods of [IPV4, IPV6]) {
    const bytes = samplePacket({ ...PING, ...pods, protocol, sourcePort: 1, destinationPort: 2 })
    const notes = describeLayers(bytes, 0, bytes.length, pods === IPV4 ? 'ipv4' : 'ipv6')
    expect(notes.filter(({ problem }) => problem)).toEqual([])
    for (const addressOf of [ip, overIpv6]) {
      const sent = simulate(stateOf(NODE_A, NODE_B, addressOf), { direction: 'outbound', bytes }).sent!
      const receiver = stateOf(NODE_B, NODE_A, addressOf)
      const from = (address: string) =>
        simulate(receiver, { ...sent, direction: 'inbound', address: addressOf(address) })
      expect(sent.address).toBe(addressOf(NODE_B.underlay))
      expect(from(NODE_A.underlay)).toMatchObject({
        dropped: null,
        steps: expect.arrayContaining([expect.objectContaining({ kind: 'tun-write', bytes: bytes.length })]),
      })
      expect(from('192.0.2.99')).toMatchObject({ dropped: 'unknown-peer' })
    }
  }
})

test('a packet without a route gets the ICMP error of an engine, and no rate limit applies', () => {
  const state = stateOf(NODE_A, NODE_B)
  const packet = { direction: 'outbound', bytes: samplePacket({ ...PING, destination: ip('10.244.9.7') }) } as const
  expect(simulate(state, packet).dropped).toBe('no-route')
  for (let count = 0; count < 2000; count++) {
    expect(simulate(state, packet).steps).toContainEqual(
      expect.objectContaining({ kind: 'icmp-answer', suppressed: false }),
    )
  }
})

test.each([
  [1300, false, null],
  [1301, false, 'too-big'],
  [1301, true, null],
  [65535, true, 'tx-too-big'],
])('on a path of 1300 bytes, %i bytes with mayFragment %s are dropped as %s', (sizeBytes, mayFragment, dropped) => {
  const state: EngineState = { ...stateOf(NODE_A, NODE_B), pathLimits: [[ip(NODE_B.underlay), 1300]] }
  const bytes = samplePacket({ ...PING, sizeBytes, mayFragment })
  expect(simulate(state, { direction: 'outbound', bytes }).dropped).toBe(dropped)
})
