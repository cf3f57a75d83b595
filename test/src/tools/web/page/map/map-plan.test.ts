// What the map draws of a cluster: its hosts, boxes, rows and colours, for the packets of the simulation.
import { expect, test } from 'vitest'
import {
  type Action,
  DEFAULT_SCENARIO,
  type Send,
  type Setup,
} from '../../../../../../src/learn/simulation/scenario.ts'
import { Simulation } from '../../../../../../src/learn/simulation/simulation.ts'
import { type MapPlan, planMap } from '../../../../../../src/tools/web/page/map/map-plan.ts'
import { type Box, boxesIn, boxIdAt } from '../../../../../../src/tools/web/page/picture/box.ts'
import { boxRowOf } from '../../../../../../src/tools/web/page/picture/table-rows.ts'
import type { Trip } from '../../../../../../src/tools/web/path/trip.ts'
import { unreadHost } from '../../../../../../src/tools/web/server/host-network.ts'
import { LANGUAGES } from '../../../../../../src/tools/web/texts/languages.ts'
import { rounds } from '../../../../../support/seed.ts'
import { randomScenario } from '../../../../../support/simulation/random-scenario.ts'

const PING: Send = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod7.2', sizeBytes: 84 }
const VXLAN: Setup = { hosts: 8, encapsulation: 'vxlan' }
const KERNEL: Setup = { ...VXLAN, kernel: ['host1'] }
const DIRECT: Setup = { ...VXLAN, directRouting: true }

const simulation = new Simulation(DEFAULT_SCENARIO)

function tripAfter(setup: Setup, ...actions: Action[]): Trip {
  simulation.load({ setup, seed: 1, actions })
  return simulation.lastTrip!
}

function planOf({ network, ways }: Trip, hidesVni = false): MapPlan {
  const stops = ways.flatMap((way) => way.stops)
  return planMap(network, stops, LANGUAGES.en.texts, hidesVni)
}

function boxesWith({ hosts, underlay }: MapPlan, id: string): Box[] {
  return [...hosts.flatMap(boxesIn), ...underlay].filter((box) => box.id === id)
}

function expectBoxAtEachStop(trip: Trip): void {
  const plan = planOf(trip)
  for (const stop of trip.ways.flatMap((way) => way.stops)) {
    const boxes = boxesWith(plan, boxIdAt(stop))
    expect(boxes, boxIdAt(stop)).toHaveLength(1)
    const showsRows = stop.place !== 'pod' && stop.place !== 'bridge'
    if (showsRows && stop.match !== null) expect(boxes[0]!.rows).toContainEqual(boxRowOf(stop.match.row))
  }
}

test.each<Setup>([
  VXLAN,
  DIRECT,
  { ...KERNEL, routed: ['host2', 'host7'] },
  { hosts: 8, encapsulation: 'udp' },
  { hosts: 8, encapsulation: 'host-gw' },
  { hosts: 8, encapsulation: 'host-gw', routed: ['host7'] },
])('each stop has one box, with the row that it matches: %j', (setup) => {
  for (const to of ['pod7.2', 'pod1.2', 'host7', '10.244.99.7', '192.168.56.254', '192.168.57.99']) {
    expectBoxAtEachStop(tripAfter(setup, { ...PING, to }))
  }
})

test('each stop has its box under random faults', () => {
  expect.hasAssertions()
  for (let seed = 0; seed < rounds(25); seed++) {
    simulation.load(randomScenario(seed))
    for (const trip of [simulation.lastTrip, simulation.previewTrip]) if (trip !== null) expectBoxAtEachStop(trip)
  }
})

test('the tables show the rows for both hosts, and count the others', () => {
  const plan = planOf(tripAfter(KERNEL, PING))
  const { mac } = simulation.settingsOf('host7')
  expect(plan.hosts.map(({ name }) => name)).toEqual(['host1', 'host7'])
  expect(plan.folded).toHaveLength(6)
  expect(boxesWith(plan, 'host1 route')[0]!.rows).toEqual([
    { from: '10.244.1.0/24', to: 'cni0' },
    { from: '10.244.7.0/24', to: '10.244.7.0' },
  ])
  expect(boxesWith(plan, 'host1 fdb')).toMatchObject([
    { note: '1 of 7', rows: [{ from: mac, to: '192.168.56.7' }], target: { kind: 'lease', host: 'host7' } },
  ])
})

test('a packet that never leaves its host still shows the host that it is meant for', () => {
  const plan = planOf(tripAfter(VXLAN, { kind: 'expire-lease', host: 'host7' }, PING))
  expect(plan.hosts.map(({ name }) => name)).toEqual(['host1', 'host7'])
  expect(boxesWith(plan, 'host1 arp')).toMatchObject([{ rows: [], details: 'no matching row' }])
})

test('the colours follow the rows of the sender, so the true MAC of the receiver has none beside a stale one', () => {
  const stale = '02:00:00:00:00:08'
  const trip = tripAfter(VXLAN, { kind: 'edit-lease', host: 'host7', mac: stale }, PING)
  expect(Object.fromEntries(planOf(trip).huesFor(trip.ways[0]!.stops))).toEqual({
    '10.244.7.0/24': 'subnet',
    '10.244.7.0': 'hop',
    [stale]: 'mac',
    '192.168.56.7': 'host',
  })
})

test('with DirectRouting the tunnel device is marked as not used', () => {
  expect(boxesWith(planOf(tripAfter(DIRECT, PING)), 'host1 tunnel')).toMatchObject([{ note: 'not used' }])
})

test('an exercise shows no VNI', () => {
  const trip = tripAfter(KERNEL, PING)
  expect(JSON.stringify(planOf(trip))).toContain('VNI')
  expect(JSON.stringify(planOf(trip, true))).not.toContain('VNI')
})

test('a host whose tables were not read has a box at each stop, and hundreds of peers are counted', () => {
  const { network, ways } = tripAfter(KERNEL, PING)
  const peers = Array.from({ length: 242 }, (_, index) => ({
    name: `peer${index}`,
    addresses: [],
    subnets: [],
    link: '',
  }))
  const trip = { ways, network: { ...network, hosts: [...network.hosts, ...peers].map(unreadHost) } }
  expectBoxAtEachStop(trip)
  expect(planOf(trip).omitted).toBe(242)
})
