// What the reader of the tour has built so far, and what becomes of a ping in it. The simulation decides every outcome.

import { formatMac, parseMac } from '../../../../dataplane/index.ts'
import type { LeaseRow } from '../../../tools/web/cluster.ts'
import { boxId } from '../../../tools/web/page/picture/box.ts'
import { deviceWithRole } from '../../../tools/web/path/lookup.ts'
import type { NetworkHost } from '../../../tools/web/path/network.ts'
import type { Trip } from '../../../tools/web/path/trip.ts'
import { storedLease } from '../../simulation/cluster-view.ts'
import { sampleCluster } from '../../simulation/sample-trip.ts'
import type { Setup } from '../../simulation/scenario.ts'
import type { SimulatedCluster } from '../../simulation/simulated-cluster.ts'
import { DEFAULT_ROUTE } from '../../simulation/simulated-network.ts'
import { tripOfSend } from '../../simulation/transit.ts'

export const TABLES = ['route', 'arp', 'fdb'] as const
export type TourTable = (typeof TABLES)[number]

export interface Build {
  readonly hasBridges: boolean
  readonly hasRouter: boolean
  /** Where the tunnel is, if there is one. */
  readonly tunnel: 'none' | 'kernel' | 'userspace'
  /** The tables that have their row for the other host. */
  readonly filled: readonly TourTable[]
  /** Rows that the reader has deleted, each as {@link boxId} gives it. */
  readonly deleted: readonly string[]
  /** `absent`: there is neither etcd nor flanneld. */
  readonly store: 'absent' | 'running' | 'stopped'
  /** How often the tunnel device of host2 has got a new MAC, and how many of these changes its lease has followed. */
  readonly macChanges: number
  readonly publishedMacChanges: number
  readonly masquerades: boolean
  /** Whom pod1.1 pings, and the length of that IP packet. */
  readonly to: string
  readonly sizeBytes: number
  /** True for `ping -M do`, which sets DF on a packet of any length. */
  readonly forbidsFragments: boolean
}

export const NOTHING_BUILT: Build = {
  hasBridges: false,
  hasRouter: false,
  tunnel: 'none',
  filled: [],
  deleted: [],
  store: 'absent',
  macChanges: 0,
  publishedMacChanges: 0,
  masquerades: false,
  to: 'pod2.1',
  sizeBytes: 84,
  forbidsFragments: false,
}

export interface PingAttempt {
  readonly build: Build
  readonly trip: Trip
  /** The hosts with all their rows, also those that are deleted or not yet written. */
  readonly hosts: readonly NetworkHost[]
  readonly leases: readonly LeaseRow[]
  /** The length of the ping, or of each of its fragments. */
  readonly sentBytes: readonly number[]
}

export function isToPod({ to }: Build): boolean {
  return to === NOTHING_BUILT.to
}

/** While etcd runs, flanneld writes every change of its host into the lease. */
export function changed(build: Build, change: Partial<Build>): Build {
  const next = { ...build, ...change }
  return next.store === 'running' ? { ...next, publishedMacChanges: next.macChanges } : next
}

export function tryPing(build: Build): PingAttempt {
  const { hosts } = clusterWith(build, (tables) => tables).network
  const cluster = clusterWith(build, (tables) => asBuilt(tables, build))
  const report = cluster.send({
    kind: 'send',
    protocol: 'icmp',
    from: 'pod1.1',
    to: build.to,
    sizeBytes: build.sizeBytes,
    // By default Linux sets DF on a packet that fits the MTU, and fragments a longer one (IP_PMTUDISC_WANT).
    mayFragment: !build.forbidsFragments && build.sizeBytes > cluster.host('host1').state.settings.mtuBytes,
  })
  const sentBytes = report.transits.filter(({ leg }) => leg === 'request').map(({ bytes }) => bytes.length)
  return {
    build,
    trip: tripOfSend(cluster.network, report),
    hosts,
    leases: cluster.state.flatMap(storedLease),
    sentBytes,
  }
}

function setupFor({ tunnel, hasRouter }: Build): Setup {
  return {
    hosts: 2,
    encapsulation: tunnel === 'none' ? 'host-gw' : 'vxlan',
    kernel: tunnel === 'kernel' ? ['host1', 'host2'] : [],
    routed: hasRouter ? ['host2'] : [],
  }
}

function clusterWith(build: Build, editByHand: (tables: NetworkHost) => NetworkHost): SimulatedCluster {
  const cluster = sampleCluster(setupFor(build))
  for (const host of cluster.hosts) {
    host.editByHand = editByHand
    host.masquerades = build.masquerades
  }
  const firstMac = parseMac(cluster.host('host2').state.settings.mac)!
  const setMac = (changes: number) =>
    cluster.change({ kind: 'configure', host: 'host2', mac: formatMac(firstMac + changes * 0x11_11_11) })
  setMac(build.publishedMacChanges)
  cluster.change({ kind: 'renew-lease', host: 'host2' })
  setMac(build.macChanges)
  return cluster
}

/** Takes from a complete host what the reader has not built, or has deleted. */
function asBuilt(host: NetworkHost, { hasBridges, filled, deleted }: Build): NetworkHost {
  const has = (table: TourTable) => filled.includes(table) && !deleted.includes(boxId(host.name, table))
  const tunnelDevice = deviceWithRole(host, 'tunnel')?.name
  const toPeer = peerRoute(host)
  return {
    ...host,
    pods: hasBridges ? host.pods : host.pods.map((pod) => ({ ...pod, routes: [] })),
    routes: host.routes.filter((row) => row !== toPeer || has('route')),
    neighbours: host.neighbours.filter(({ device }) => device !== tunnelDevice || has('arp')),
    fdb: has('fdb') ? host.fdb : [],
  }
}

/** Returns the route to the pods of the other host. A host without a tunnel has none if a router is in between. */
export function peerRoute({ routes }: NetworkHost): NetworkHost['routes'][number] | undefined {
  return routes.find(({ via, subnet }) => via !== null && subnet !== DEFAULT_ROUTE)
}
