// The stops of simulated packets. test/long/web/way.long.test.ts compares them with a lab and with tcpdump.

import { describe, expect, it } from 'vitest'
import { ipOf, recordedHeaders } from '../../../../src/tools/why/way/headers.ts'
import { terminalAt } from '../../../../src/web/page/map/terminal.ts'
import { withFewerRows } from '../../../../src/web/server/host-network.ts'
import { drawsOf } from '../../../../src/web/simulation/random.ts'
import { tripIn } from '../../../../src/web/simulation/sample-trip.ts'
import type { Action, Send, Setup } from '../../../../src/web/simulation/scenario.ts'
import { Simulation } from '../../../../src/web/simulation/simulation.ts'
import { figuresOf } from '../../../../src/web/way/figures.ts'
import type { Trip, Way } from '../../../../src/web/way/trip.ts'
import { stepsAt } from '../../../../src/web/way/trip.ts'
import { randomScenario } from '../../../support/simulation/random-scenario.ts'

const PING: Send = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }
const LINK = { kind: 'link', from: 'host1', to: 'host2' } as const
const VXLAN: Setup = { hosts: 3, encapsulation: 'vxlan' }
const KERNEL: Setup = { ...VXLAN, kernel: ['host1', 'host2', 'host3'] }
const UDP: Setup = { hosts: 3, encapsulation: 'udp' }
const HOST_GW: Setup = { hosts: 3, encapsulation: 'host-gw' }
const routed = ['host2']
const host = 'host2'

const simulation = new Simulation({ setup: VXLAN, seed: 1, actions: [] })

function tripAfter(setup: Setup, ...actions: Action[]): Trip {
  simulation.load({ setup, seed: 1, actions })
  return simulation.lastTrip!
}

/** The places, each with the outermost TTL where that changes. */
function course({ stops }: Way): string {
  const ttls = stops.map(({ headers }) => ipOf(headers)?.ttl)
  return stops.map(({ place }, at) => (ttls[at] === ttls[at - 1] ? place : `${place}:${ttls[at]}`)).join(' ')
}

function death({ ways }: Trip): string {
  const { leg, stops, end } = ways.at(-1)!
  const { host, place, decision } = stops.at(-1)!
  return decision.kind === 'drop' ? `${leg} ${host} ${place} ${decision.reason}` : end
}

describe('a healthy ping', () => {
  it.each<[string, Setup, string, [overhead: number, mtu: number, crossings: number]]>([
    ['kernel vxlan', KERNEL, 'arp tunnel fdb:64 nic underlay nic tunnel:63 route:62', [50, 1450, 0]],
    ['vxlan', VXLAN, 'tunnel engine arp fdb:64 nic underlay nic engine:63 tunnel route:62', [50, 1450, 4]],
    ['udp', UDP, 'tunnel engine:64 nic underlay nic engine:61 tunnel route:60', [28, 1472, 4]],
    ['host-gw', HOST_GW, 'arp nic underlay nic route:62', [0, 1500, 0]],
    ['DirectRouting', { ...VXLAN, directRouting: true }, 'arp nic underlay nic route:62', [0, 1450, 0]],
    [
      'DirectRouting with a router',
      { ...KERNEL, directRouting: true, routed },
      'arp tunnel fdb:64 nic underlay router:63 underlay nic tunnel route:62',
      [50, 1450, 0],
    ],
  ])('over %s', (_, setup, middle, [overheadBytes, mtuBytes, crossings]) => {
    const trip = tripIn(setup, PING)
    expect(trip.ways.map(course)).toEqual(Array(2).fill(`pod:64 veth bridge route:63 ${middle} bridge veth pod`))
    expect(trip.ways.map(({ from, to }) => `${from} ${to}`)).toEqual(['pod1.1 pod2.1', 'pod2.1 pod1.1'])
    expect(figuresOf(trip)).toMatchObject({ overheadBytes, mtuBytes, crossings })
  })

  it('is observed only by engines, whose steps each belong to one stop', () => {
    const { stops, journey } = tripIn({ ...VXLAN, kernel: ['host2'] }, PING).ways[0]!
    const observed = stops
      .filter(({ evidence }) => evidence === 'observed')
      .map(({ host, place }) => `${host} ${place}`)
    expect(observed).toEqual(['host1 tunnel', 'host1 engine', 'host1 arp', 'host1 fdb'])
    expect(stops.flatMap((stop) => stepsAt(journey, stop))).toEqual(journey!.traces.flatMap(({ steps }) => steps))
  })

  it('names the rows that decide, and the commands that list them', () => {
    const { network, ways } = tripIn(KERNEL, PING)
    const tables = network.hosts[0]!
    const deciding = ways[0]!.stops.filter(({ host, pod, match }) => host === 'host1' && pod === null && match !== null)
    const mac = network.hosts[1]!.devices.find(({ role }) => role === 'tunnel')!.mac
    expect(deciding.map((stop) => ({ ...stop, command: terminalAt(network, stop)?.command }))).toMatchObject([
      { command: 'ip route', match: { row: { subnet: '10.244.2.0/24', via: '10.244.2.0' } } },
      { command: 'ip neigh show dev flannel.1', match: { row: { address: '10.244.2.0', mac } } },
      { command: 'bridge fdb show dev flannel.1', match: { row: { mac, destination: '192.168.56.2' } } },
    ])
    for (const { match } of deciding) expect(tables[match!.table]).toContain(match!.row)
  })
})

it.each<[string, Setup, Action[]]>([
  ['request router router unroutable', { ...HOST_GW, routed }, []],
  ['request host1 route unroutable', KERNEL, [{ kind: 'expire-lease', host }]],
  ['reply host2 route unroutable', KERNEL, [{ kind: 'expire-lease', host: 'host1' }]],
  ['request host1 engine no-route', VXLAN, [{ kind: 'expire-lease', host }]],
  ['request host2 engine unknown-peer', VXLAN, [{ kind: 'expire-lease', host: 'host1' }]],
  ['request host2 engine vni-unknown', VXLAN, [{ kind: 'configure', host, vni: 2 }]],
  ['request host2 tunnel vni-unknown', KERNEL, [{ kind: 'configure', host, vni: 2 }]],
  ['request host2 nic port-closed', UDP, [{ kind: 'configure', host, port: 4789 }]],
  ['request host1 pod mtu', HOST_GW, [{ kind: 'configure', host: 'host1', mtuBytes: 999 }]],
  ['request host1 arp no-neighbour', HOST_GW, [{ kind: 'edit-lease', host, publicIp: '192.168.56.99' }]],
  ['request switch underlay firewall', VXLAN, [{ ...LINK, isBlocked: true }]],
  ['delivered', HOST_GW, [{ ...LINK, isBlocked: true }]],
  ['request switch underlay mtu', KERNEL, [{ ...LINK, mtuBytes: 1049 }]],
  ['request switch underlay lost', HOST_GW, [{ ...LINK, lossPercent: 100 }]],
  ['request host2 pod damaged', HOST_GW, [{ ...LINK, corruptPercent: 100 }]],
  ['reply host3 pod unasked', KERNEL, [{ kind: 'pod-source', pod: 'pod1.1', address: '10.244.3.2' }]],
])('ends: %s (%#)', (expected, setup, actions) => {
  const ping = { ...PING, sizeBytes: 1000 }
  expect(death(tripAfter(setup, ...actions, ping))).toBe(expected)
  expect(simulation.outcome?.succeeded).toBe(expected === 'delivered')
})

it('with a router, host-gw has a route only to peers on its link, and says so', () => {
  expect(death(tripAfter({ ...HOST_GW, routed }, { ...PING, to: 'pod3.1' }))).toBe('delivered')
  expect(simulation.tables('host1').routes).toEqual([{ subnet: '10.244.3.0/24', via: '192.168.56.3', device: 'eth0' }])
  expect(simulation.snapshot().hosts[0]!.conditions.join()).toContain('192.168.57.2')
  expect(simulation.why(PING)).toMatchObject({ verdict: 'no', obstacle: { where: 'router', step: 'route' } })
})

it('a trace of daemons shows nothing of a kernel host', () => {
  tripAfter({ ...VXLAN, kernel: ['host1'] }, PING)
  const seen = simulation
    .journeys()
    .journeys.map(({ traces, verdict }) => `${traces.map(({ node }) => node.name)} ${verdict}`)
  expect(seen).toEqual(['host2 delivered', 'host2 sent'])
})

describe('a recorded packet', () => {
  it('keeps the tables of its time in the playground', () => {
    expect(tripAfter(VXLAN, PING, { kind: 'expire-lease', host })).toEqual(tripAfter(VXLAN, PING))
  })

  it('may end at any byte', () => {
    const { bytes, length } = tripAfter(VXLAN, { ...PING, protocol: 'tcp' }).ways[0]!.journey!.traces[0].inner!
    for (let end = 0; end <= length; end++) {
      const headers = recordedHeaders({ bytes: bytes.subarray(0, end), length })
      expect(headers.reduce((sum, header) => sum + header.bytes, 0)).toBe(length)
    }
  })
})

it('a long table keeps the rows of the way', () => {
  const tables = tripIn({ ...KERNEL, hosts: 8 }, PING).network.hosts[0]!
  const { routes, neighbours, fdb } = withFewerRows(tables, ['10.244.7.2'], 0)
  expect(routes.flatMap(({ via }) => via ?? [])).toEqual(['10.244.7.0'])
  expect([neighbours.length, ...fdb.map(({ destination }) => destination)]).toEqual([1, '192.168.56.7'])
})

it('in random clusters, the way of a ping ends as the ping does', () => {
  const ends = new Set<string>()
  for (let seed = 0; seed < 150; seed++) {
    const scenario = randomScenario(seed)
    const draw = drawsOf(~seed)
    const { hosts } = scenario.setup
    const some = () => Array.from({ length: hosts }, (_, at) => `host${at + 1}`).filter(() => draw(3) === 0)
    const vxlan = { encapsulation: 'vxlan', kernel: some(), directRouting: draw(3) === 0 } as const
    const backend = [vxlan, vxlan, UDP, HOST_GW][draw(4)]!
    simulation.load({ setup: { ...backend, hosts, routed: some() }, seed, actions: [] })
    for (const action of scenario.actions) {
      const ping = action.kind === 'send' ? { ...PING, from: action.from, to: action.to, sizeBytes: 600 } : action
      const { succeeded, text } = simulation.apply(ping)
      if (ping.kind !== 'send') continue
      const { ways } = simulation.lastTrip!
      const { end, stops } = ways.at(-1)!
      const hasDuplicates = simulation.snapshot().faults.some((fault) => fault.text.includes('duplicated'))
      if (!hasDuplicates) expect(end, `seed ${seed}: ${text}`).toBe(succeeded ? 'delivered' : 'dropped')
      expect(stops.findIndex(({ decision }) => ['drop', 'deliver'].includes(decision.kind))).toBe(stops.length - 1)
      ends.add(`${end} ${stops.at(-1)!.place}`)
    }
  }
  expect(ends.size).toBeGreaterThan(7)
}, 60_000)
