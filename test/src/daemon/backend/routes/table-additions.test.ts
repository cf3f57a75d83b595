// The table for leases and routes, judged by what the real engine does with it.
import { describe, expect, test } from 'vitest'
import { DEFAULT_ENGINE_SETTINGS, formatAddress, parseIpAddress } from '../../../../../dataplane/index.ts'
import { planTable } from '../../../../../src/daemon/backend/routes/table-additions.ts'
import type { TableRoute } from '../../../../../src/host/routes/host-routing.ts'
import type { PolicyRule } from '../../../../../src/host/routes/policy-rules.ts'
import { diffLeases } from '../../../../../src/model/lease/diff.ts'
import { leaseKey } from '../../../../../src/model/lease/lease.ts'
import { formatLeaseFile, parseLeaseFile } from '../../../../../src/model/lease/lease-file.ts'
import { messageOf, remedyOf } from '../../../../../src/model/status/conditions.ts'
import { simulate } from '../../../../../src/tools/trace/simulate.ts'
import { ipPacket, udpPacket } from '../../../../support/engine/packets.ts'
import { localVtep } from '../../../../support/host/local-vtep.ts'
import { hostLease } from '../../../../support/host/peer-lease.ts'

const LOCAL = localVtep({ encapsulation: 'udp' })
const addressOf = (text: string) => parseIpAddress(text)!
const lease = (host: number) => hostLease(host, undefined, `fd00:10:244:${host}::/64`)
const NODE = { ...lease(2), nodeAddresses: ['172.16.0.2', '2001:db8:9::2', '10.244.3.9', '127.0.0.1'].map(addressOf) }
const POD = '10.244.1.2'
const POD6 = 'fd00:10:244:1::2'
const RANGE = '198.51.100.0/24'
const SERVER = '198.51.100.7'

const via = (dst: string, host: number, more: Partial<TableRoute> = {}): TableRoute => {
  const gateway = dst.includes(':') ? `fd00:10:244:${host}::` : `10.244.${host}.0`
  return { dst, gateway, dev: 'flannel.1', ...more }
}
const rule = (priority: number, table: string, more: Partial<PolicyRule> = {}): PolicyRule => {
  return { family: 'ipv4', priority, src: 'all', table, ...more }
}

function nodeWith(routes: readonly TableRoute[], rules: readonly PolicyRule[] = [], peerTransit = true) {
  const own = { dst: '10.244.0.0/16', dev: 'flannel.1', protocol: '142' }
  const routing = { routes: [own, ...routes], rules: [...rules, rule(32766, 'main')] }
  const { conditions, ...table } = planTable([NODE, lease(3)], LOCAL, routing, { peerTransit })
  const [subnet, ipv6Subnet] = LOCAL.networks.map((network) => network.subnet)
  const settings = { ...DEFAULT_ENGINE_SETTINGS, ...LOCAL, encapsulation: 'udp', subnet, ipv6Subnet }
  const engine = { ...table, settings, port: LOCAL.port, generation: 1 } as Parameters<typeof simulate>[0]
  const send = (bytes: Uint8Array) => {
    const { sent, dropped } = simulate(engine, { direction: 'outbound', bytes })
    return dropped ?? formatAddress(sent!.address)
  }
  const receive = (host: number, bytes: Uint8Array) => {
    const address = addressOf(`192.0.2.${host}`)
    return simulate(engine, { direction: 'inbound', bytes, address, port: LOCAL.port, tos: 0 }).dropped ?? 'passed'
  }
  const podFor = (address: string) => (address.includes(':') ? POD6 : POD)
  return {
    conditions,
    send,
    receive,
    to: (destination: string) => send(udpPacket({ source: podFor(destination), destination })),
    from: (host: number, source: string, destination = podFor(source)) =>
      receive(host, udpPacket({ source, destination })),
  }
}

describe('the addresses of a peer', () => {
  test.each(['192.0.2.2', '172.16.0.2', '2001:db8:9::2'])(
    '%s is admitted from that peer only, and is not routed',
    (source) => {
      const { from, to } = nodeWith([])
      expect([from(2, source), from(3, source), from(9, source), to(source)]).toEqual([
        'passed',
        'inner-source-spoofed',
        'unknown-peer',
        'no-route',
      ])
    },
  )

  test.each(['10.244.3.9', '127.0.0.1'])('a Node cannot claim %s', (source) => {
    expect(nodeWith([]).from(2, source)).toBe('inner-source-spoofed')
  })

  test('are persisted with its lease, and a change of them replaces the table', () => {
    expect(parseLeaseFile(leaseKey(NODE), formatLeaseFile(NODE)).lease).toEqual(NODE)
    expect(diffLeases([lease(2)], [NODE]).updated).toEqual([NODE])
    expect(diffLeases([NODE], [{ ...NODE, nodeAddresses: NODE.nodeAddresses.toReversed() }]).updated).toEqual([])
  })
})

test.each([
  [SERVER, 'passed'],
  ['10.244.3.7', 'passed'],
  ['10.244.200.7', 'passed'],
  ['10.244.201.7', 'inner-destination-foreign'],
  ['169.254.0.7', 'inner-destination-foreign'],
  ['127.0.0.1', 'inner-destination-foreign'],
  ['224.0.0.1', 'inner-destination-foreign'],
])("a peer's packet to %s: %s", (destination, verdict) => {
  expect(nodeWith([{ dst: '10.244.200.0/24', dev: 'eth1' }]).from(2, '10.244.2.2', destination)).toBe(verdict)
})

test("without transit a peer reaches only this node's subnets", () => {
  const { from } = nodeWith([{ dst: '10.244.200.0/24', dev: 'eth1' }], [], false)
  for (const destination of [SERVER, '10.244.3.7', '10.244.200.7']) {
    expect(from(2, '10.244.2.2', destination)).toBe('inner-destination-foreign')
  }
  expect(from(2, 'fd00:10:244:2::2', '2001:db8:2::7')).toBe('inner-destination-foreign')
  expect(from(2, '10.244.2.2', POD)).toBe('passed')
  expect(from(2, 'fd00:10:244:2::2', POD6)).toBe('passed')
})

describe('a route through a peer', () => {
  test.each([
    [RANGE, SERVER, '198.51.101.7'],
    ['2001:db8:2::/64', '2001:db8:2::7', '2001:db8:3::7'],
  ])('to %s carries packets to that peer, and admits its answers', (range, inside, outside) => {
    const { to, from, conditions } = nodeWith([via(range, 2)])
    expect([to(inside), from(2, inside), conditions]).toEqual(['192.0.2.2', 'passed', []])
    expect([to(outside), from(2, outside), from(3, inside)]).toEqual([
      'no-route',
      'inner-source-spoofed',
      'inner-source-spoofed',
    ])
  })

  test('to all addresses takes none of the pod network, and admits none', () => {
    const { to, from } = nodeWith([via('0.0.0.0/0', 2, { table: '7' })], [rule(1, '7')])
    expect([SERVER, '10.244.3.2', '10.244.9.2'].map(to)).toEqual(['192.0.2.2', '192.0.2.3', 'no-route'])
    expect(['10.244.1.7', '10.244.3.2', '10.244.9.2'].map((source) => from(2, source))).toEqual(
      Array(3).fill('inner-source-spoofed'),
    )
    expect(from(3, '192.0.2.3')).toBe('passed')
  })

  test('with a higher metric gets no packets, but its peer may answer', () => {
    const { to, from, conditions } = nodeWith([via(RANGE, 2, { metric: 20 }), via(RANGE, 3, { metric: 10 })])
    expect([to(SERVER), from(2, SERVER), from(3, SERVER), conditions]).toEqual(['192.0.2.3', 'passed', 'passed', []])
  })

  test('to the subnet of another peer leaves that peer its direct packets', () => {
    const { to, from } = nodeWith([via('10.244.3.0/24', 2)])
    expect([to('10.244.3.2'), from(2, '10.244.3.2'), from(3, '10.244.3.2')]).toEqual(['192.0.2.2', 'passed', 'passed'])
  })

  test('that has left does not hand its packets to the gateway of a shorter route', () => {
    const { to, conditions } = nodeWith([via(RANGE, 9), via('0.0.0.0/0', 2)])
    expect([to(SERVER), conditions]).toMatchObject(['no-route', [{ code: 'route-not-followed' }]])
  })

  test("to a peer's public address carries packets of pods, but not those of the tunnel", () => {
    const { to, send } = nodeWith([via('192.0.2.0/24', 2)])
    const outer = udpPacket({ source: '192.0.2.1', destination: '192.0.2.3', destinationPort: LOCAL.port })
    expect([to('192.0.2.3'), send(outer)]).toEqual(['192.0.2.2', 'no-route'])
  })
})

test("with ipip the gateway of a route is the peer's host, and the tunnel's own packets are not sent into it", () => {
  const local = localVtep({ encapsulation: 'ipip', port: 0 })
  const routes = [RANGE, '192.0.2.0/24'].map((dst) => ({ dst, gateway: '192.0.2.2', dev: 'flannel.1' }))
  const { conditions, ...table } = planTable([lease(2), lease(3)], local, { routes, rules: [rule(32766, 'main')] })
  const settings = { ...DEFAULT_ENGINE_SETTINGS, ...local, encapsulation: 'ipip' } as const
  const engine = { ...table, settings, port: 0, generation: 1 }
  const send = (bytes: Uint8Array) => simulate(engine, { direction: 'outbound', bytes })
  expect(conditions).toEqual([])
  expect(send(udpPacket({ destination: SERVER })).sent).toMatchObject({ address: addressOf('192.0.2.2') })
  expect(send(ipPacket(4, udpPacket(), { source: '192.0.2.1', destination: '192.0.2.3' })).dropped).toBe('no-route')
})

describe.each([
  {
    range: RANGE,
    pod: POD,
    router: '203.0.113.2',
    behind: SERVER,
    other: '10.244.3.2',
    protocol: 1,
    types: [3, 11],
    harmful: [5, 8],
  },
  {
    range: '2001:db8:2::/64',
    pod: POD6,
    router: '2001:db8:1::2',
    behind: '2001:db8:2::7',
    other: 'fd00:10:244:3::2',
    protocol: 58,
    types: [1, 2, 3],
    harmful: [128, 137],
  },
])('an ICMP message of the router $router', ({ range, pod, router, behind, other, protocol, types, harmful }) => {
  const { receive, from } = nodeWith([via(range, 2)])
  const message = (type: number, destination: string, bytes = 48) => {
    const quoted = udpPacket({ source: pod, destination }).subarray(0, bytes)
    return ipPacket(protocol, Uint8Array.of(type, 0, 0, 0, 0, 0, 0, 0, ...quoted), { source: router, destination: pod })
  }

  test.each(types)('passes as an error of type %i about a packet that went through the sending peer', (type) => {
    expect([receive(2, message(type, behind)), from(2, router)]).toEqual(['passed', 'inner-source-spoofed'])
    expect([receive(3, message(type, other)), receive(9, message(type, behind))]).toEqual(['passed', 'unknown-peer'])
  })

  test('is refused if it is no error, is about another path, or quotes no whole header', () => {
    const refused = [...harmful.map((type) => message(type, behind)), message(3, other), message(3, behind, 19)]
    for (const bytes of refused) expect(receive(2, bytes)).toBe('inner-source-spoofed')
  })
})

test.each<[string, string, TableRoute[], RegExp, PolicyRule[]?]>([
  [
    'route-ambiguous',
    '192.0.2.2',
    [via(RANGE, 2), via(RANGE, 3, { table: '7' })],
    /table 7 via 10.244.3.0 .*--dataplane kernel/,
    [rule(1, '7', { fwmark: '0x1' })],
  ],
  [
    'route-ambiguous',
    '192.0.2.2',
    [via(RANGE, 3, { tos: '0x10' }), via(RANGE, 2)],
    /via 10.244.3.0 .*--dataplane kernel/,
  ],
  [
    'route-not-followed',
    'no-route',
    [{ dst: RANGE, dev: 'flannel.1' }],
    /has no gateway.*first address of a peer's subnet/,
  ],
  [
    'route-not-followed',
    'no-route',
    [via(RANGE, 2, { gateway: '10.244.2.2' })],
    /10.244.2.2 is not the tunnel address/,
  ],
  ['route-not-followed', 'no-route', [via('169.254.7.0/24', 2)], /no link-local.*--dataplane kernel/],
  [
    'route-single-path',
    '192.0.2.3',
    [{ dst: RANGE, nexthops: [via(RANGE, 9), via(RANGE, 3), via(RANGE, 2)] }],
    /first of its gateways/,
  ],
  ['route-nexthop-object', '192.0.2.2', [via(RANGE, 2, { nhid: 5 })], /nexthop object 5.*via GATEWAY/],
])('%s names the route and the cure; packets: %s', (code, result, routes, text, rules) => {
  const { conditions, to } = nodeWith(routes, rules)
  expect([conditions.map((one) => one.code), to(SERVER)]).toEqual([[code], result])
  expect(`${messageOf(conditions[0]!)}; ${remedyOf(conditions[0]!)}`).toMatch(text)
})

test('thousands of routes with one fault raise few conditions', () => {
  const routes = Array.from({ length: 5000 }, (_, index) => via(`172.${index >> 8}.${index & 255}.0/24`, 9))
  expect(nodeWith(routes).conditions).toHaveLength(16)
})
