// A mixed cluster and events in it: host1 has the kernel dataplane, host2 the userspace one, host3 chose by `auto` and is
// then the peer that changes. After each event host1 and host2 must have the entries that the leases ask for, no stale
// ones, and the unrelated entries that were there; packets between the two must not get lost. For the short and the long
// suite.
import { describe, expect, test } from 'vitest'
import { IP_VERSIONS, type IpFamily } from '../../../src/base/ip-family.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { bridge, ip } from '../host/own-namespace.ts'
import { expectedEntries, gatewayOf, kernelEntries, type TableRow } from '../lab/kernel-entries.ts'
import { eventsOf, eventually, killDaemon, labUnderTest, statusOf } from '../lab/lab-under-test.ts'
import { SteadyPing } from '../lab/steady-ping.ts'
import { ChangingPeer, peerEntryOf } from './changing-peer.ts'
import { OVERLAY_IPV4, type OverlayFamily } from './overlay-family.ts'

const CONVERGES_WITHIN_MS = 5000
const LIMIT_MS = 3 * CONVERGES_WITHIN_MS

/** Pings between the other two hosts during an event; at intervals of 10 ms they outlast every event. */
const STEADY_PINGS = 200

/** Changes of host3. */
export const PEER_EVENTS = {
  'gets another MAC': (peer) => peer.changeMac('0a:00:00:00:00:33'),
  'gets another address': (peer, overlay) => peer.changeAddress(overlay.underlayOf(33)),
  'gets another subnet': (peer, overlay) => peer.changeSubnet(overlay.subnetOf(33)),
  leaves: (peer) => peer.leave(),
  'comes back': (peer) => peer.comeBack(),
} satisfies Record<string, (peer: ChangingPeer, overlay: OverlayFamily) => void>

/** What another process does on host1 to the kernel's entries for host3. */
export const KERNEL_EVENTS = {
  'has its route replaced by one with our protocol number': ({ kernel, peer }) =>
    kernel.ipOfFamily('route', 'replace', peer.subnet, 'dev', 'eth0', 'proto', '142'),
  'loses its route': ({ kernel, peer }) => kernel.ipOfFamily('route', 'delete', peer.subnet),
  'loses its neighbour entry': ({ kernel, peer }) =>
    kernel.ipOfFamily('neigh', 'delete', peer.overlayAddress, 'dev', kernel.device),
  'has another MAC in its neighbour entry': ({ kernel, peer }) =>
    kernel.ipOfFamily('neigh', 'replace', peer.overlayAddress, 'lladdr', '0a:00:00:00:00:99', 'dev', kernel.device),
  'loses its FDB entry': ({ kernel, peer }) =>
    kernel.bridge('fdb', 'delete', peer.mac, 'dev', kernel.device, 'dst', peer.underlayAddress),
  'has another address in its FDB entry': ({ kernel, peer, overlay }) => {
    const dst = ['dst', overlay.underlayOf(99)]
    kernel.bridge('fdb', 'replace', peer.mac, 'dev', kernel.device, ...dst, 'self', 'permanent')
  },
} satisfies Record<string, (cluster: Cluster) => void>

/** What another process does to the device of host1, which concerns all peers. */
export const DEVICE_EVENTS = {
  'deleted device': (host) => host.ip('link', 'delete', host.device),
  'device set down': (host) => host.ip('link', 'set', host.device, 'down'),
  'device set down and up': (host) => {
    host.ip('link', 'set', host.device, 'down')
    host.ip('link', 'set', host.device, 'up')
  },
  'device without its address': (host) => host.ip('address', 'flush', 'dev', host.device),
  'device with another MTU': (host) => host.ip('link', 'set', host.device, 'mtu', '1200'),
  'device with another MAC': (host) => host.ip('link', 'set', host.device, 'address', '0a:00:00:00:00:98'),
  'underlay set down and up': (host) => {
    host.ip('link', 'set', 'eth0', 'down')
    host.ip('link', 'set', 'eth0', 'up')
  },
} satisfies Record<string, (host: Host) => void>

/** A namespace of the lab, by iproute2. */
class Host {
  readonly namespace: string
  readonly device: string
  readonly #family: IpFamily

  constructor(lab: Lab, name: string, { device, family }: OverlayFamily) {
    this.namespace = lab.namespace(name)
    this.device = device
    this.#family = family
  }

  ip(...args: string[]): string {
    return ip('-n', this.namespace, ...args)
  }

  /** `ip` in the address family of the events. */
  ipOfFamily(...args: string[]): string {
    return this.ip(`-${IP_VERSIONS[this.#family]}`, ...args)
  }

  bridge(...args: string[]): string {
    return bridge(this.namespace, ...args)
  }
}

interface Cluster {
  readonly lab: Lab
  readonly overlay: OverlayFamily
  /** host3 */
  readonly peer: ChangingPeer
  /** host1 */
  readonly kernel: Host
  /** host2 */
  readonly userspace: Host
}

interface EventLists {
  readonly peerEvents: readonly (keyof typeof PEER_EVENTS)[]
  readonly kernelEvents: readonly (keyof typeof KERNEL_EVENTS)[]
  readonly deviceEvents: readonly (keyof typeof DEVICE_EVENTS)[]
}

/** The events over IPv4 that the short suite has. The long one has the others. */
export const SHORT_EVENTS: EventLists = {
  peerEvents: ['gets another MAC', 'gets another subnet', 'leaves', 'comes back'],
  kernelEvents: ['has its route replaced by one with our protocol number'],
  deviceEvents: ['deleted device', 'device set down and up'],
}

export interface EventOptions extends EventLists {
  /** Of the lab. */
  readonly name: string
  /** Default IPv4. */
  readonly overlay?: OverlayFamily
}

export function describePeerEvents({ overlay = OVERLAY_IPV4, ...options }: EventOptions): void {
  const { device } = overlay
  const family = overlay.family === 'ipv4' ? 'ipv4' : 'dual'
  describe(`in a cluster of a kernel node, a userspace node and one with auto, the ${device} of the first`, () => {
    const lab = labUnderTest({ name: options.name, hosts: 3, pods: 1, kernel: ['host1'], auto: ['host3'], family })
    let cluster: Cluster | null = null
    const now = () => {
      if (cluster === null) throw new Error('the first test has not run')
      return cluster
    }

    test('has the entries of flannel in the kernel’s tables', async () => {
      const host = (name: string) => new Host(lab(), name, overlay)
      const peer = new ChangingPeer(lab(), overlay)
      cluster = { lab: lab(), overlay, peer, kernel: host('host1'), userspace: host('host2') }
      await killDaemon(lab(), 'host3')
      addUnrelatedEntries(now())
      expectEntries(now())
      expectUnrelatedEntries(now())
    })

    testPeerEvents(now, options)
    testConflictingPeerRoute(now)
    testDeviceEvents(now, options)
    testNetworkRoute(now)
  })
}

function testPeerEvents(now: () => Cluster, { peerEvents, kernelEvents }: EventLists): void {
  test.each(peerEvents)('follows when a peer %s, and the other peer loses no packet', (event) =>
    withoutLoss(now(), async () => {
      PEER_EVENTS[event](now().peer, now().overlay)
      await expectConverged(now(), ['pod1.1', 'pod2.1'])
      expectUnrelatedEntries(now())
    }),
  )

  test.each(kernelEvents)('recovers when a peer %s, and the other peer loses no packet', (event) =>
    withoutLoss(now(), async () => {
      KERNEL_EVENTS[event](now())
      await expectConverged(now(), ['pod1.1'])
      expectUnrelatedEntries(now())
      // The daemon logs it afterwards.
      await expect.poll(() => eventsOf(now().lab, 'host1')).toContain('peers-restored')
    }),
  )
}

function testConflictingPeerRoute(now: () => Cluster): void {
  test('leaves a conflicting route to a peer alone, reports it, and resumes once it is gone', async () => {
    const { lab, kernel, peer } = now()
    let conflicting = ''
    await withoutLoss(now(), async () => {
      kernel.ipOfFamily('route', 'replace', peer.subnet, 'dev', 'eth0', 'proto', 'static')
      conflicting = kernel.ipOfFamily('route', 'show', peer.subnet)
      await eventually(() => {
        const { pendingPeers, peers } = statusOf(lab, 'host1')
        const lost = peers.flatMap((one) => one.ways ?? []).filter(({ way }) => way === 'none')
        expect([pendingPeers, lost.map(({ subnet }) => subnet)]).toEqual([1, [peer.subnet]])
        expect(lost[0]!.why).toContain(
          `a conflicting route diverts traffic for the peer: ${peer.subnet} dev eth0 proto static`,
        )
      }, LIMIT_MS)
    })
    expect(kernel.ipOfFamily('route', 'show', peer.subnet)).toBe(conflicting)
    kernel.ipOfFamily('route', 'delete', peer.subnet, 'proto', 'static')
    await expectConverged(now(), ['pod1.1'])
    expectUnrelatedEntries(now())
    await eventually(() => expect(statusOf(lab, 'host1').pendingPeers).toBe(0))
  })
}

function testDeviceEvents(now: () => Cluster, { deviceEvents }: EventLists): void {
  test.each(deviceEvents)('recovers from a %s with the kernel dataplane', async (event) => {
    const shape = () => deviceOf(now())
    const before = shape()
    const start = performance.now()
    DEVICE_EVENTS[event](now().kernel)
    await expect.poll(shape, { timeout: LIMIT_MS, interval: 50 }).toEqual(before)
    await expectConverged(now(), ['pod1.1'], start)
    expectRoutesElsewhere(now())
  })
}

/** The route of the whole overlay on the userspace node. */
function testNetworkRoute(now: () => Cluster): void {
  const routeOf = ({ userspace, overlay }: Cluster) => userspace.ipOfFamily('route', 'show', overlay.network)

  test('recovers when the route of the overlay is altered on the userspace node', async () => {
    const { userspace, overlay } = now()
    const route = routeOf(now())
    const start = performance.now()
    userspace.ipOfFamily('route', 'replace', overlay.network, 'dev', 'eth0', 'proto', '142')
    await expect.poll(() => routeOf(now()), { timeout: LIMIT_MS, interval: 50 }).toBe(route)
    await expectConverged(now(), ['pod2.1'], start)
  })

  test('leaves a route that conflicts with that of the overlay alone, reports it, and resumes once it is gone', async () => {
    const { lab, userspace, overlay } = now()
    userspace.ipOfFamily('route', 'replace', overlay.network, 'dev', 'eth0', 'proto', 'static')
    const conflicting = routeOf(now())
    await eventually(() => {
      const { about } = statusOf(lab, 'host2').health!.checks.find(({ name }) => name === 'device')!
      expect(about).toContain(
        `a conflicting route takes the packets to ${overlay.network}: ${overlay.network} dev eth0 proto static`,
      )
    }, LIMIT_MS)
    expect(routeOf(now())).toBe(conflicting)
    userspace.ipOfFamily('route', 'delete', overlay.network)
    await expectConverged(now(), ['pod2.1'])
  })
}

/** Pings from host1 to host2 while something happens to host3, and checks that none is lost. */
async function withoutLoss({ lab, overlay }: Cluster, work: () => Promise<void>): Promise<void> {
  const { address } = lab.endpoint('pod2.1', overlay.family)
  const steady = new SteadyPing(lab.namespace('pod1.1'), address)
  await work()
  expect(await steady.first(STEADY_PINGS)).toEqual({ sent: STEADY_PINGS, lost: [] })
}

/**
 * What `ip` shows of the device, without its index and the IPv6 addresses that the kernel makes: a small MTU removes IPv6
 * from a device, a larger one brings it back.
 */
function deviceOf({ kernel, overlay }: Cluster): unknown {
  const shown = kernel.ipOfFamily('-json', '-details', 'address', 'show', overlay.device)
  const [link] = JSON.parse(shown || '[]') as { readonly addr_info?: readonly { readonly scope: string }[] }[]
  const addresses = (link?.addr_info ?? []).filter(({ scope }) => scope === 'global')
  return { ...link, addr_info: addresses, ifindex: 0, inet6_addr_gen_mode: '' }
}

/** A host without a lease that is reached through the daemon's device all the same. */
const UNRELATED_HOST = 77
const UNRELATED_MAC = '0a:00:00:00:00:77'

/** Routes, a neighbour and an FDB entry that the daemon must not touch. */
function addUnrelatedEntries({ kernel, overlay }: Cluster): void {
  const { device, elsewhere, higherMetric, subnetOf, underlayOf } = overlay
  const subnet = subnetOf(UNRELATED_HOST)
  const gateway = gatewayOf(subnet)
  kernel.ipOfFamily('route', 'add', elsewhere, 'dev', 'cni0', 'proto', 'static')
  kernel.ipOfFamily('route', 'add', subnetOf(3), 'dev', 'cni0', 'proto', 'static', 'metric', higherMetric)
  kernel.ipOfFamily('neigh', 'add', gateway, 'lladdr', UNRELATED_MAC, 'dev', device, 'nud', 'permanent')
  kernel.ipOfFamily('route', 'add', subnet, 'via', gateway, 'dev', device, 'onlink', 'proto', 'static')
  const dst = ['dst', underlayOf(UNRELATED_HOST)]
  kernel.bridge('fdb', 'add', UNRELATED_MAC, 'dev', device, ...dst, 'self', 'permanent')
}

function expectUnrelatedEntries(cluster: Cluster): void {
  expectRoutesElsewhere(cluster)
  const { kernel, overlay } = cluster
  const { device, subnetOf, underlayOf } = overlay
  const subnet = subnetOf(UNRELATED_HOST)
  const gateway = gatewayOf(subnet)
  expect(kernel.ipOfFamily('route', 'show', subnet)).toContain(`via ${gateway} dev ${device} proto static`)
  expect(kernel.ipOfFamily('neigh', 'show', gateway)).toContain(`lladdr ${UNRELATED_MAC} PERMANENT`)
  const entry = `${UNRELATED_MAC} dst ${underlayOf(UNRELATED_HOST)} self permanent`
  expect(kernel.bridge('fdb', 'show', 'dev', device)).toContain(entry)
}

/** Unrelated entries on another device; those on the daemon's device are gone when that was deleted. */
function expectRoutesElsewhere({ kernel, overlay }: Cluster): void {
  const routes = kernel.ipOfFamily('route', 'show', 'proto', 'static', 'dev', 'cni0').trim().split(/\s*\n/)
  expect(routes).toEqual([
    expect.stringContaining(overlay.elsewhere),
    expect.stringMatching(new RegExp(`^${overlay.subnetOf(3)} .*metric ${overlay.higherMetric}`)),
  ])
}

/** Neighbours, FDB entries and routes of host1, without the unrelated ones, are those of its peers. */
function expectEntries({ lab, kernel, peer, overlay }: Cluster): void {
  const peers = [peerEntryOf(lab, 'host2', overlay), ...(peer.present ? [peer] : [])]
  const subnet = overlay.subnetOf(UNRELATED_HOST)
  const isUnrelated = ({ dst, mac }: TableRow) => mac === UNRELATED_MAC || dst === gatewayOf(subnet) || dst === subnet
  const found = kernelEntries(kernel.namespace, overlay.family, overlay.device, isUnrelated)
  expect(found).toEqual(expectedEntries(peers, overlay.family))
  const ours = JSON.parse(kernel.ipOfFamily('-json', 'route', 'show', 'proto', '142', 'type', 'unicast')) as TableRow[]
  expect(ours.map(({ dst }) => dst!).sort()).toEqual(peers.map((one) => one.subnet).sort())
}

/** Waits until the entries are right and the pods reach the peer, or do not where it has left. */
async function expectConverged(cluster: Cluster, pods: readonly string[], start = performance.now()): Promise<void> {
  const { lab, peer, overlay } = cluster
  const check = async () => {
    expectEntries(cluster)
    // The status has one MAC of each peer, that over IPv4.
    const known = statusOf(lab, 'host2').peers.map((one) =>
      overlay.family === 'ipv4' ? [one.subnet, one.publicIp, one.vtepMac] : [one.ipv6Subnet, one.publicIpv6, peer.mac],
    )
    expect(known.slice(1)).toEqual(peer.present ? [[peer.subnet, peer.underlayAddress, peer.mac]] : [])
    for (const pod of pods) {
      const ping = ['ping', '-n', '-c', '1', '-W', '0.3', peer.overlayAddress]
      expect((await lab.exec(pod, ping)).exitCode === 0).toBe(peer.present)
    }
  }
  await eventually(check, LIMIT_MS)
  console.log(`converged after ${((performance.now() - start) / 1000).toFixed(1)} s`)
}
