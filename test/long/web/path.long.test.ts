// The stops that the page shows for a ping, against what tcpdump captures on every device of a real lab, and against the
// playground.

import { describe, expect, onTestFinished, test } from 'vitest'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { attempt } from '../../../src/host/command.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import type { Fault } from '../../../src/learn/lab/lab-state.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import { askLab, followInLab } from '../../../src/learn/lab/why.ts'
import { tripIn } from '../../../src/learn/simulation/sample-trip.ts'
import type { Setup } from '../../../src/learn/simulation/scenario.ts'
import { summarizePacket } from '../../../src/tools/capture/packet-summary.ts'
import type { Journey } from '../../../src/tools/trace/journey/journey.ts'
import type { Network, NetworkStack } from '../../../src/tools/web/path/network.ts'
import type { Trip } from '../../../src/tools/web/path/trip.ts'
import { stepsAt, tripOfJourney, tripOfResult } from '../../../src/tools/web/path/trip.ts'
import type { RecentJourneys } from '../../../src/tools/web/source.ts'
import type { Followed, PathHop } from '../../../src/tools/why/hops/hop.ts'
import { recordingOf } from '../../../src/tools/why/hops/recording.ts'
import type { WhyResult } from '../../../src/tools/why/walk.ts'
import { Capture } from '../../support/lab/capture.ts'
import { downAtEnd, labUnderTest, outputOn, withLongWaits } from '../../support/lab/lab-under-test.ts'
import { browserUnderTest } from '../../support/web/browser.ts'
import { expectNoAlert } from '../../support/web/calm-page.ts'
import { capturedHeaders } from '../../support/web/captured-headers.ts'
import { expectTrueCommands } from '../../support/web/hop-commands.ts'
import { nodeWithPage } from '../../support/web/node-page.ts'
import { answerOf, servingCommand, watch } from '../../support/web/served-page.ts'

const open = browserUnderTest()

/** Longer than all other traffic of a lab. */
const SIZE_BYTES = 1001
const SOON = { timeout: 30_000 }

async function networkAt(url: string, ...about: string[]): Promise<Network> {
  const network = await answerOf(`${url}network?about=${about}`)
  expect(network).toHaveProperty('hosts')
  return network as Network
}

/** Asks as the page does. */
async function tripAt(url: string, from: string, to: string, sizeBytes = SIZE_BYTES): Promise<Trip> {
  const answer = (await answerOf(`${url}why?from=${from}&to=${to}&protocol=icmp&sizeBytes=${sizeBytes}`)) as WhyResult
  expect(answer).toHaveProperty('legs')
  const { source, destination } = answer.legs[0]!.packet
  return tripOfResult(await networkAt(url, source, destination), answer)
}

async function tripOfRecorded(url: string, network: Network, journey: Journey): Promise<Trip> {
  const followed = await answerOf(
    `${url}way?${new URLSearchParams({ recording: JSON.stringify(recordingOf(journey)) })}`,
  )
  expect(followed).toHaveProperty('stops')
  return tripOfJourney(network, journey, followed as Followed)
}

function stacksOf({ hosts, router }: Network): NetworkStack[] {
  return [...hosts, ...hosts.flatMap(({ pods }) => pods), ...(router === null ? [] : [router])]
}

/** Pings once, and returns the headers of the frames on each device, by `STACK DEVICE`. Of a router: those that leave. */
async function capturePing(lab: Lab, network: Network, to: string, family: IpFamily) {
  const points = stacksOf(network).flatMap(({ name, devices }) => devices.map((device) => ({ name, device })))
  const captures = await Promise.all(
    points.map(({ name, device }) => {
      const isRouter = name === network.router?.name
      const namespace = lab.namespace(isRouter ? 'switch' : name)
      const filter = `greater ${SIZE_BYTES} and not tcp`
      return Capture.start({ namespace, device: device.name, direction: isRouter ? 'out' : 'inout', filter })
    }),
  )
  const sizeBytes = SIZE_BYTES - (family === 'ipv4' ? 28 : 48)
  const { received } = await lab.ping('pod1.1', to, { family, sizeBytes })
  return {
    received,
    async stop(expected: (point: string) => number) {
      const entries = points.map(async ({ name, device }, index) => {
        const point = `${name} ${device.name}`
        const frames = await captures[index]!.stop(expected(point)).catch(() => captures[index]!.stop())
        return [point, frames.map((frame) => capturedHeaders(frame, device.mac !== null))] as const
      })
      return new Map(await Promise.all(entries))
    },
  }
}

/** Returns the headers that the stops claim for each device. Only a source port may be unknown. */
function claimsOf(stops: readonly PathHop[]) {
  const claims = new Map<string, object[][]>()
  for (const { place, host, pod, device, headers } of stops.filter((stop) => stop.device !== null)) {
    const point = `${place === 'pod' ? pod : host} ${device}`
    const fields = headers.map(({ part, ...header }) =>
      header.layer === 'udp' && header.sourcePort === null ? { ...header, sourcePort: expect.any(Number) } : header,
    )
    claims.set(point, [...(claims.get(point) ?? []), fields])
  }
  return claims
}

/** Replaces what a lab draws by chance or numbers otherwise by the name of its owner. */
function outline({ network, ways }: Trip): unknown {
  const names = new Map<unknown, string>()
  for (const { name, devices } of stacksOf(network)) {
    // A bridge takes the MAC of one of its ports, which is in no frame.
    for (const { role, mac, tunnel, addresses, name: device } of devices.filter((one) => one.role !== 'veth')) {
      if ((tunnel?.mac ?? mac) !== null) names.set(tunnel?.mac ?? mac, `MAC of ${name} ${device}`)
      if (role === 'nic' && !name.startsWith('pod'))
        names.set(addresses[0]!.split('/')[0], `address of ${name} ${device}`)
    }
  }
  const shown = ways.map(({ journey, stops, ...way }) => ({
    ...way,
    stops: stops.map(({ evidence, ...stop }) => stop),
  }))
  const text = JSON.stringify(shown, (key, value) => (key === 'sourcePort' ? undefined : (names.get(value) ?? value)))
  // The lab names a port after its pod.
  return JSON.parse(text.replace(/veth(\d)/g, 'pod$1'))
}

interface Case {
  readonly title: string
  readonly lab: Partial<LabOptions>
  readonly playground?: Setup
  /** The receivers of pod1.1. Default: pod2.1. */
  readonly to?: readonly string[]
  readonly families?: readonly IpFamily[]
  /** True if an engine records the ping to the first receiver. */
  readonly isTraced?: true
  /** True if the page of another case shows the same backend, so that this one needs no browser. */
  readonly isVariant?: true
}

const BOTH: IpFamily[] = ['ipv4', 'ipv6']
const CHOOSING = { hosts: 3, kernel: ['host3'], routed: ['host3'], directRouting: true }
const CASES: Case[] = [
  {
    title: 'vxlan with a kernel host',
    lab: { kernel: ['host1'] },
    playground: { hosts: 2, encapsulation: 'vxlan', kernel: ['host1'] },
    isTraced: true,
  },
  {
    title: 'vxlan in userspace',
    lab: { pods: 2 },
    playground: { hosts: 2, encapsulation: 'vxlan' },
    to: ['pod2.1', 'pod1.2'],
    isVariant: true,
    isTraced: true,
  },
  { title: 'udp', lab: { backend: 'udp' }, playground: { hosts: 2, encapsulation: 'udp' }, isTraced: true },
  { title: 'host-gw', lab: { backend: 'host-gw' }, playground: { hosts: 2, encapsulation: 'host-gw' } },
  {
    title: 'DirectRouting beside a router',
    lab: CHOOSING,
    playground: { ...CHOOSING, encapsulation: 'vxlan' },
    to: ['pod3.1', 'pod2.1'],
    isTraced: true,
  },
  { title: 'vxlan in dual stack', lab: { family: 'dual', kernel: ['host2'] }, families: BOTH, isTraced: true },
  {
    title: 'IPv6 in vxlan over IPv4',
    lab: { ipv6: true, kernel: ['host1'] },
    families: ['ipv6'],
    isTraced: true,
    isVariant: true,
  },
  { title: 'host-gw with IPv6', lab: { backend: 'host-gw', family: 'ipv6' }, families: ['ipv6'], isVariant: true },
  { title: 'ipip through a router', lab: { backend: 'ipip', routed: ['host2'] }, isTraced: true },
  { title: 'wireguard', lab: { backend: 'wireguard', family: 'dual' }, families: BOTH },
  { title: 'aws-vpc with two tables', lab: { backend: 'aws-vpc', routed: ['host2'] } },
  { title: 'gce', lab: { backend: 'gce' } },
]

test.for(CASES)(
  '$title: each stop has the headers that tcpdump captures, its command is true, and nothing alerts',
  async (one) => {
    const { playground, to: receivers = ['pod2.1'], families = ['ipv4'] } = one
    downAtEnd('way')
    const lab = withLongWaits(await Lab.up({ name: 'way', hosts: 2, pods: 1, ...one.lab }))
    const { url } = await servingCommand('lab', 'web', '--name', 'way')
    for (const family of families) {
      for (const to of receivers) {
        const isTraced = one.isTraced === true && to === receivers[0]
        const [source, destination] = ['pod1.1', to].map((name) => lab.endpoint(name, family).address) as [
          string,
          string,
        ]
        // Before the first packet no ARP entry exists: the MACs must be right all the same.
        const predicted = await tripAt(url, source, destination)
        const feed = isTraced ? await watch<RecentJourneys>(`${url}journeys?filter=host ${destination}`) : null
        if (feed !== null) await expect.poll(() => feed.values, SOON).not.toEqual([])
        const claims = claimsOf(predicted.ways.flatMap(({ stops }) => stops))
        const ping = await capturePing(lab, predicted.network, to, family)
        const captured = await ping.stop((point) => claims.get(point)?.length ?? 0)
        const seen = Object.fromEntries([...captured].filter(([, frames]) => frames.length > 0))
        expect([ping.received, ...predicted.ways.map(({ end }) => end)]).toEqual([1, 'delivered', 'delivered'])
        expect(Object.fromEntries(claims)).toEqual(seen)

        const trip = await tripAt(url, source, destination)
        const question = { from: 'pod1.1', to, protocol: 'icmp', sizeBytes: SIZE_BYTES } as const
        if (playground !== undefined) expect(outline(tripIn(playground, question))).toEqual(outline(trip))

        if (feed === null) continue
        const journeys = () => feed.values.flatMap((value) => value.journeys)
        await expect.poll(journeys, SOON).toHaveLength(2)
        const trips = await Promise.all(journeys().map((journey) => tripOfRecorded(url, trip.network, journey)))
        const ways = trips.flatMap((recorded) => recorded.ways)
        const stops = ways.toSorted((a, b) => b.leg.localeCompare(a.leg)).flatMap((way) => way.stops)
        expect(Object.fromEntries(claimsOf(stops))).toEqual(seen)
        const recorded = journeys().flatMap(({ traces }) => traces.flatMap(({ steps }) => steps))
        expect(ways.flatMap((way) => way.stops.flatMap((stop) => stepsAt(way.journey, stop)))).toHaveLength(
          recorded.length,
        )
        feed.close()
      }
      for (const to of receivers) {
        const [source, destination] = ['pod1.1', to].map((name) => lab.endpoint(name, family).address) as [
          string,
          string,
        ]
        await expectTrueCommands(lab, await tripAt(url, source, destination, 104), () =>
          lab.ping('pod1.1', to, { family }),
        )
      }
    }
    if (!one.isVariant) await expectNoAlert(await open(url, { reducedMotion: 'reduce' }))
  },
)

describe('a fault of a lab', () => {
  const lab = labUnderTest({ name: 'wayfault', hosts: 3, pods: 1, kernel: ['host3'] })

  test('ends the way where the packet dies', async () => {
    const { url } = await servingCommand('lab', 'web', '--name', 'wayfault')
    const death = async (to: string, sizeBytes?: number) => {
      const { stops, end } = (await tripAt(url, 'pod1.1', to, sizeBytes)).ways.at(-1)!
      const { host, place, decision } = stops.at(-1)!
      return decision.kind === 'drop' ? `${host} ${place} ${decision.reason}` : end
    }
    expect(await death('pod2.1', 1451)).toBe('host1 pod mtu')
    expect(await death('10.244.2.99')).toBe('host2 bridge no-neighbour')
    expect(await death('192.0.2.1')).toBe('host1 route unroutable')
    // Without a neighbour entry, a packet would not get as far as a link that is cut.
    await lab().ping('pod1.1', 'pod2.1')
    const faults: [Fault, to: string, string][] = [
      [{ kind: 'firewall', host: 'host2' }, 'pod2.1', 'host2 nic firewall'],
      [{ kind: 'cut', hosts: ['host1', 'host2'] }, 'pod2.1', 'switch underlay lost'],
      [{ kind: 'mac', host: 'host3' }, 'pod3.1', 'host3 tunnel inner-destination-mac'],
      [{ kind: 'spoof', host: 'host1' }, 'pod2.1', 'host2 engine inner-source-spoofed'],
      [{ kind: 'spoof', host: 'host1' }, 'pod3.1', 'host3 route (unroutable|reverse-path)'],
      [{ kind: 'lease-expired', host: 'host2' }, 'pod2.1', 'host1 engine no-route'],
      [{ kind: 'lease-duplicate', host: 'host2' }, 'pod2.1', 'host1 \\w+ lease-conflict'],
      [{ kind: 'crash', host: 'host2' }, 'pod2.1', 'host2 engine no-daemon'],
    ]
    for (const [fault, to, expected] of faults) {
      await lab().fault(fault)
      await expect.poll(() => death(to), SOON).toMatch(new RegExp(`^${expected}$`))
      await lab().heal()
    }
  })

  const rule = (hook: string, text: string) =>
    [
      `nft 'table ip t { chain c { type filter hook ${hook} priority 0; ${text}; }; }'`,
      'nft delete table ip t',
    ] as const
  const entry = (add: string) => [add, add.replace(/ (add|replace) /, ' delete ')] as const

  test.each([
    ['host1', ...rule('forward', 'drop'), 'host1 route dropped'],
    ['host1', ...rule('output', 'udp dport 8472 drop'), 'host1 nic dropped'],
    ['host2', ...rule('forward', 'drop'), 'host2 route dropped'],
    ['host2', ...rule('forward', 'limit rate 1/second drop'), 'host2 route out-of-sight'],
    ['host1', ...rule('prerouting', 'ip daddr 10.244.2.2 ip daddr set 10.244.3.2'), 'host3 pod delivered'],
    ['host1', ...entry('ip neighbour replace 192.168.56.12 lladdr 2:0:0:0:0:9 dev eth0'), 'host2 nic dropped'],
    ['host1', ...entry('ip route add local 10.244.2.2 dev lo'), 'host1 route out-of-sight'],
    ['pod1.1', 'sysctl net.ipv4.ip_default_ttl=1', 'sysctl net.ipv4.ip_default_ttl=64', 'host1 route dropped'],
    // The packet returns to host1, whose access rules refuse the address of a local pod on the underlay.
    ['host2', ...entry('ip route add 10.244.2.2 via 192.168.56.11'), 'host1 route dropped'],
  ])('%s: %s', async (host, change, undo, expected) => {
    await outputOn(lab(), host, 'sh', '-c', change)
    onTestFinished(async () => void (await outputOn(lab(), host, 'sh', '-c', undo)))
    const { stops, end } = (await askLab(lab(), 'pod1.1', 'pod2.1', {})).legs[0]!
    expect(`${stops.at(-1)!.host} ${stops.at(-1)!.place} ${end}`).toBe(expected)
  })

  test('a real packet has the stops that were observed, and behind them only what the hosts show', async () => {
    const { url } = await servingCommand('lab', 'web', '--name', 'wayfault')
    const feed = await watch<RecentJourneys>(`${url}journeys?filter=icmp`)
    await expect.poll(() => feed.values, SOON).not.toEqual([])
    const record = async (to: string) => {
      const { address } = lab().endpoint(to)
      const count = feed.values.length
      const journeys = () => feed.values.slice(count).flatMap((value) => value.journeys)
      const find = () => journeys().find(({ traces }) => summarizePacket(traces[0].inner)?.destination === address)
      await lab().ping('pod1.1', to)
      await expect.poll(find, SOON).toBeDefined()
      return find()!
    }
    const network = await networkAt(url)
    const follow = async (journey: Journey) => (await tripOfRecorded(url, network, journey)).ways[0]!
    const ending = ({ stops, end }: Followed) => ({ ...stops.at(-1)!, end })
    const places = ({ stops }: Followed) => stops.map(({ place }) => place).join(' ')
    const delivered = await record('pod2.1')

    await lab().fault({ kind: 'firewall', host: 'host3' })
    const atFirewall = { end: 'dropped', device: 'eth0', evidence: 'derived', decision: { reason: 'firewall' } }
    expect(ending(await follow(await record('pod3.1')))).toMatchObject({ ...atFirewall, host: 'host3' })
    await lab().fault({ kind: 'firewall', host: 'host2' })
    const blocked = await record('pod2.1')
    expect(ending(await follow(blocked))).toMatchObject({ ...atFirewall, host: 'host2' })
    // The hosts no longer lead from one engine to the other, but both have recorded this packet.
    expect(places(await follow(delivered))).toBe(
      'pod veth bridge route tunnel engine arp fdb nic engine tunnel route bridge veth pod',
    )

    // An earlier packet has met other hosts, so they do not tell its end.
    const aMinuteAgo = (journey: Journey) => followInLab(lab(), recordingOf(journey, 60_000))
    const notKnown = { end: 'out-of-sight', evidence: 'unknown', device: null }
    expect(ending(await aMinuteAgo(delivered))).toMatchObject({ ...notKnown, host: 'host2', place: 'route' })
    expect(ending(await aMinuteAgo(blocked))).toMatchObject({ ...notKnown, host: 'host1', place: 'nic' })
    // The page keeps this sentence while the hosts change, so it has a time.
    expect(ending(await aMinuteAgo(delivered)).decision.detail).toMatch(
      /at [\d:]{8} UTC, such a packet arrived at pod2.1/,
    )

    await lab().heal()
    expect(ending(await follow(blocked))).toMatchObject({ end: 'out-of-sight', host: 'host1', evidence: 'unknown' })

    // A peer has used the address of another host's pod, so the way does not begin there.
    const forged = recordingOf(delivered)
      .passes.slice(1)
      .map((pass) => ({ ...pass, peer: { address: '192.168.56.13', port: 9 } }))
    expect(places(await followInLab(lab(), { ...recordingOf(delivered), passes: forged }))).toMatch(
      /^nic engine tunnel /,
    )

    // No pod has the source, so the way begins at the engine.
    await lab().fault({ kind: 'spoof', host: 'host1' })
    const spoofed = await follow(await record('pod2.1'))
    expect(places(spoofed)).toBe('tunnel engine arp fdb nic underlay nic engine')
    expect(ending(spoofed)).toMatchObject({ evidence: 'observed', decision: { reason: 'inner-source-spoofed' } })
    await lab().heal()
    feed.close()

    // An exercise without why gives nothing away. It lasts until the lab is down, so this comes last.
    await lab().fault({ kind: 'firewall', host: 'host2' })
    const progress = { repair: [], hintsShown: 0, solutionShown: false }
    await lab().setExercise({ name: 'port', seed: '1', ...progress, isWhyOff: true })
    expect(ending(await follow(blocked))).toMatchObject({ end: 'out-of-sight', host: 'host1', evidence: 'observed' })
  })
})

test('a single node shows the stops that it has, and claims nothing behind them', async () => {
  const { host, daemon, peer, url } = await nodeWithPage()
  const places = ({ ways }: Trip) => ways.map(({ stops, end }) => [...stops.map(({ place }) => place), end].join(' '))
  const outward = ['route tunnel engine arp fdb nic underlay out-of-sight']
  expect(places(await tripAt(url, daemon.overlayAddress, peer.overlayAddress))).toEqual(outward)

  const { values } = await watch<RecentJourneys>(`${url}journeys?filter=icmp`)
  await expect.poll(() => values, SOON).toHaveLength(1)
  await attempt(['ping', '-c1', peer.overlayAddress], { namespace: host.namespace })
  const journeys = () => values.flatMap((value) => value.journeys)
  await expect.poll(journeys, SOON).toHaveLength(2)
  const network = await networkAt(url)
  const [request, reply] = await Promise.all(journeys().map((journey) => tripOfRecorded(url, network, journey)))
  expect([places(request!), places(reply!)]).toEqual([outward, ['nic engine tunnel route delivered']])
  expect(reply!.ways[0]!.stops[0]!.headers.slice(0, 2)).toMatchObject([
    { layer: 'ethernet', source: null },
    { source: '192.0.2.2', destination: '192.0.2.1', ttl: null },
  ])
  expect(network.hosts.map(({ isKnown }) => isKnown)).toEqual([true, false])
})
