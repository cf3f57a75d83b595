// The ways of simulated packets. test/long/web/path.long.test.ts compares their stops with a lab and with tcpdump.
import { describe, expect, it } from 'vitest'
import type { Fault } from '../../../../src/learn/lab/lab-state.ts'
import { exerciseScenario, exerciseScript } from '../../../../src/learn/simulation/exercises.ts'
import { drawsOf } from '../../../../src/learn/simulation/random.ts'
import { tripIn } from '../../../../src/learn/simulation/sample-trip.ts'
import type { Action, Send, Setup } from '../../../../src/learn/simulation/scenario.ts'
import { Simulation } from '../../../../src/learn/simulation/simulation.ts'
import { terminalAt } from '../../../../src/tools/web/page/map/terminal.ts'
import { figuresOf, type PacketLeg, stepsAt, type Trip } from '../../../../src/tools/web/path/trip.ts'
import { ipOf } from '../../../../src/tools/why/hops/headers.ts'
import { randomScenario } from '../../../support/simulation/random-scenario.ts'
import { playgroundEnd } from '../../../support/web/playground-faults.ts'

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
function course({ stops }: PacketLeg): string {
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
    for (const { match } of deciding) expect(tables[match!.table]).toContainEqual(match!.row)
  })
})

it.each<[string, Setup, Action[]]>([
  ['request router router unroutable', { ...HOST_GW, routed }, []],
  ['request host1 route unroutable', KERNEL, [{ kind: 'expire-lease', host }]],
  ['request host2 nic firewall', KERNEL, [{ kind: 'expire-lease', host: 'host1' }]],
  ['request host1 engine no-route', VXLAN, [{ kind: 'expire-lease', host }]],
  ['request host2 engine unknown-peer', VXLAN, [{ kind: 'expire-lease', host: 'host1' }]],
  ['request host2 engine vni-unknown', VXLAN, [{ kind: 'configure', host, vni: 2 }]],
  ['request host2 tunnel vni-unknown', KERNEL, [{ kind: 'configure', host, vni: 2 }]],
  ['request host2 nic port-closed', UDP, [{ kind: 'configure', host, port: 4789 }]],
  ['request host1 pod mtu', HOST_GW, [{ kind: 'configure', host: 'host1', mtuBytes: 999 }]],
  ['request host1 arp no-neighbour', HOST_GW, [{ kind: 'edit-lease', host, publicIp: '192.168.56.99' }]],
  ['request host2 nic firewall', VXLAN, [{ ...LINK, isBlocked: true }]],
  ['request host2 nic firewall', { ...KERNEL, routed }, [{ ...LINK, isBlocked: true }]],
  ['reply host1 nic firewall', UDP, [{ kind: 'link', from: '*', to: 'host1', isBlocked: true }]],
  ['request switch underlay lost', VXLAN, [{ ...LINK, isBlocked: true, lossPercent: 100 }]],
  ['request host1 nic unroutable', VXLAN, [{ kind: 'edit-lease', host, publicIp: '192.0.2.1' }]],
  [
    'request router router no-neighbour',
    { ...KERNEL, routed },
    [{ kind: 'edit-lease', host, publicIp: '192.168.57.9' }],
  ],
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

it('in the exercise of the hardened host, the ping ends at the interface of that host', () => {
  const scenario = exerciseScenario('port', 7)
  const [{ to: hardened }] = exerciseScript(scenario).fault as [Action & { kind: 'link' }]
  const from = hardened === 'host1' ? 'pod2.1' : 'pod1.1'
  const ping = { ...PING, from, to: `${hardened.replace('host', 'pod')}.1` }
  simulation.load({ ...scenario, actions: [ping] })
  expect(death(simulation.lastTrip!)).toBe(`request ${hardened} nic firewall`)
  expect(simulation.lastTrip!.ways[0]!.stops.at(-1)).toMatchObject({ side: 'in', device: 'eth0' })
  expect(simulation.why(ping).obstacle).toMatchObject({ where: hardened, step: 'firewall' })
})

it.each<[Fault, userspace: string, kernel: string]>([
  [{ kind: 'firewall', host }, 'request host2 nic', 'request host2 nic'],
  [{ kind: 'cut', hosts: [host] }, 'request switch underlay', 'request switch underlay'],
  [{ kind: 'mtu', bytes: 1000, hosts: [] }, 'request switch underlay', 'request switch underlay'],
  [{ kind: 'spoof', host: 'host1' }, 'request host2 engine', 'reply host2 route'],
  [{ kind: 'vni', host }, 'request host2 engine', 'request host2 tunnel'],
  [{ kind: 'mac', host }, 'request host2 engine', 'request host2 tunnel'],
  [{ kind: 'lease-expired', host }, 'request host1 engine', 'request host1 route'],
  [{ kind: 'lease-duplicate', host }, 'request host1 nic', 'request host1 nic'],
])('the fault %j of a lab has its place in the playground', (fault, ...expected) => {
  const ends = [[], ['host1', 'host2']].map((kernel) => {
    const lab = { hosts: 2, backend: 'vxlan', kernel, routed: [], directRouting: false } as const
    const { leg, host, place } = playgroundEnd(lab, fault, { ...PING, sizeBytes: 1000 })!
    return `${leg} ${host} ${place}`
  })
  expect(ends).toEqual(expected)
})

describe('an address', () => {
  it.each([VXLAN, KERNEL, UDP, HOST_GW, { ...KERNEL, directRouting: true, routed }])(
    'of any device answers pods and hosts, in %j',
    (setup) => {
      const { hosts, router } = tripAfter(setup, PING).network
      const stacks = [...hosts.slice(0, 2), hosts[0]!.pods[0]!, ...(router === null ? [] : [router])]
      const addresses = stacks.flatMap(({ devices }) => devices.flatMap(({ addresses }) => addresses))
      expect(addresses).toContain('10.244.2.1/24')
      for (const to of [...addresses.map((address) => address.split('/')[0]!), '127.0.0.1']) {
        for (const from of ['pod1.1', 'host1']) {
          for (const protocol of ['icmp', 'tcp', 'udp'] as const) {
            const send = { ...PING, from, to, protocol }
            expect(simulation.apply(send)).toMatchObject({ succeeded: true })
            const { ways } = simulation.lastTrip!
            expect(ways.map(({ end }) => end)).toEqual(['delivered', 'delivered'])
            const { pod, host } = ways[1]!.stops.at(-1)!
            expect(pod ?? host, `${from} to ${to}`).toBe(from)
          }
        }
      }
      expect(simulation.why({ ...PING, from: '10.244.1.1', to: '10.244.2.1' }).verdict).toBe('yes')
    },
  )

  it.each([
    ['10.244.2.99', 'request host2 bridge no-neighbour'],
    ['10.244.1.99', 'request host1 pod no-neighbour'],
    ['10.244.2.255', 'request host2 route refused'],
    ['192.168.56.99', 'request host1 arp no-neighbour'],
    ['192.0.2.1', 'request host1 route unroutable'],
  ])('that no device has, such as %s, ends: %s', (to, expected) => {
    expect(death(tripAfter(VXLAN, { ...PING, to }))).toBe(expected)
  })

  it('of the underlay sees the host of a pod as the source, and its reply may be lost', () => {
    const trip = tripAfter(VXLAN, { kind: 'link', from: host, to: 'host1', lossPercent: 100 }, { ...PING, to: host })
    expect(ipOf(trip.ways[0]!.stops.at(-1)!.headers)?.source).toBe('192.168.56.1')
    expect(death(trip)).toBe('reply switch underlay lost')
  })
})

it('a pod refuses a packet above its MTU also for its neighbour', () => {
  expect(death(tripAfter(VXLAN, { ...PING, to: 'pod1.2', sizeBytes: 1451 }))).toBe('request host1 pod mtu')
})

/** Returns for each host how many packets its tunnel device has got, and how many of them it has dropped. */
function tunnelCounters(): { handled: number; dropped: number }[] {
  return simulation.snapshot().hosts.map(({ traffic }) => {
    const dropped = Object.values(traffic?.drops ?? {}).reduce((sum: number, count) => sum + (count ?? 0), 0)
    return { handled: (traffic?.sentPackets ?? 0) + (traffic?.receivedPackets ?? 0) + dropped, dropped }
  })
}

it('in random clusters, the way ends as the traffic does, and where the counters of the hosts say', () => {
  const ends = new Set<string>()
  for (let seed = 0; seed < 150; seed++) {
    const scenario = randomScenario(seed)
    const draw = drawsOf(~seed)
    const { hosts } = scenario.setup
    const names = Array.from({ length: hosts }, (_, at) => `host${at + 1}`)
    const some = () => names.filter(() => draw(3) === 0)
    const vxlan = { encapsulation: 'vxlan', kernel: some(), directRouting: draw(3) === 0 } as const
    const backend = [vxlan, vxlan, UDP, HOST_GW][draw(4)]!
    simulation.load({ setup: { ...backend, hosts, routed: some() }, seed, actions: [] })
    for (const action of scenario.actions) {
      const before = tunnelCounters()
      const { succeeded, text } = simulation.apply(action)
      if (action.kind !== 'send') continue
      const about = `seed ${seed}: ${text}`
      const { ways } = simulation.lastTrip!
      const { end, stops } = ways.at(-1)!
      expect(end, about).toBe(succeeded ? 'delivered' : 'dropped')
      expect(stops.findIndex(({ decision }) => ['drop', 'deliver'].includes(decision.kind))).toBe(stops.length - 1)
      const last = stops.at(-1)!
      ends.add(`${end} ${last.place}`)
      const after = tunnelCounters()
      const grown = (counter: 'handled' | 'dropped') =>
        names.filter((_, index) => after[index]![counter] > before[index]![counter])
      const inTunnels = ways.flatMap((way) => way.stops).filter(({ place }) => ['tunnel', 'engine'].includes(place))
      const shown = {
        handled: names.filter((name) => inTunnels.some((stop) => stop.host === name)),
        dropped: inTunnels.includes(last) ? [last.host] : [],
      }
      const counted = { handled: grown('handled'), dropped: grown('dropped') }
      // With further packets, the counters tell more than the way of one.
      const hasDuplicates = simulation.snapshot().faults.some((fault) => fault.text.includes('duplicated'))
      const isSingle =
        action.protocol !== 'tcp' && action.sizeBytes < 576 && (action.count ?? 1) === 1 && !hasDuplicates
      if (isSingle) expect(counted, about).toEqual(shown)
      else
        expect(counted, about).toEqual({
          handled: expect.arrayContaining(shown.handled),
          dropped: expect.arrayContaining(shown.dropped),
        })
    }
  }
  expect(ends.size).toBeGreaterThan(7)
})
