// The hops of the tour: what each adds to the network, what can be touched there, and the values that its texts quote.
import { formatIpv4 } from '../../../../dataplane/index.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { deviceWithRole } from '../../../tools/web/path/lookup.ts'
import { figuresOf } from '../../../tools/web/path/trip.ts'
import type { TourValues } from '../../../tools/web/texts/en/tour.ts'
import type { HopHeader } from '../../../tools/why/hops/hop.ts'
import { LINKS, routerOn } from '../../simulation/cluster-state.ts'
import { type Build, changed, NOTHING_BUILT, type PingAttempt, peerRoute, TABLES, tryPing } from './build.ts'

export const HOP_NAMES = [
  'pods',
  'bridge',
  'route',
  'router',
  'tunnel',
  'vtep',
  'arp',
  'fdb',
  'fields',
  'rows',
  'mtu',
  'lease',
  'etcd',
  'outside',
  'userspace',
  'summary',
] as const
export type HopName = (typeof HOP_NAMES)[number]

export interface TourHop {
  /** The network with which the hop opens. */
  readonly start: Build
  /** What its button changes. A hop without a button has only things to touch. */
  readonly change?: Partial<Build>
  readonly touch?: 'fields' | 'rows' | 'length' | 'store'
  /** Tells whether the reader has done by touch what the button would do. */
  isReached?(build: Build): boolean
}

/** Links of release 0.3 name a hop by its number. Each opens the hop that has its subject. */
const NUMBERED_HOPS: readonly HopName[] = ['tunnel', 'arp', 'fdb', 'mtu', 'router', 'lease', 'etcd', 'summary']

export function hopInLink(value: string | null): HopName {
  return HOP_NAMES.find((name) => name === value) ?? NUMBERED_HOPS[Number(value) - 1] ?? 'pods'
}

/** The terms that a ping meets before the tour explains them, each with the hop that does. */
const EXPLAINED_AT = { arp: 'arp', fdb: 'fdb', vni: 'fields' } as const

/** Returns the tables and fields that the picture of a hop leaves out, because a later hop explains them. */
export function unexplainedAt(name: HopName): string[] {
  const later = HOP_NAMES.slice(HOP_NAMES.indexOf(name) + 1)
  return Object.entries(EXPLAINED_AT).flatMap(([term, hop]) => (later.includes(hop) ? term : []))
}

interface TourPlan {
  readonly stops: Readonly<Record<HopName, TourHop>>
  readonly values: TourValues
  /** The ping through the finished tunnel, and its headers on the underlay. */
  readonly finished: PingAttempt
  readonly headers: readonly HopHeader[]
}

/** Sends a ping when it is first called. */
export const planTour = memoizeLast((): TourPlan => {
  const bridged = changed(NOTHING_BUILT, { hasBridges: true })
  const routed = changed(bridged, { filled: ['route'] })
  const apart = changed(routed, { hasRouter: true })
  const withDevices = changed(apart, { tunnel: 'kernel', filled: [] })
  const tunnelled = changed(withDevices, { filled: ['route'] })
  const withArp = changed(tunnelled, { filled: ['route', 'arp'] })
  const whole = changed(withArp, { filled: TABLES })
  const finished = tryPing(whole)
  const values = quotedValues(finished)
  const stops: TourPlan['stops'] = {
    pods: { start: NOTHING_BUILT, change: {} },
    bridge: { start: NOTHING_BUILT, change: bridged },
    route: { start: bridged, change: routed },
    router: { start: routed, change: apart },
    tunnel: { start: apart, change: withDevices },
    vtep: { start: withDevices, change: tunnelled },
    arp: { start: tunnelled, change: withArp },
    fdb: { start: withArp, change: whole },
    fields: { start: whole, touch: 'fields' },
    rows: { start: whole, touch: 'rows' },
    mtu: {
      start: changed(whole, { sizeBytes: 1000 }),
      change: { sizeBytes: values.podMtuBytes + 1 },
      touch: 'length',
      isReached: ({ sizeBytes }) => sizeBytes > values.podMtuBytes,
    },
    lease: { start: changed(whole, { filled: [] }), change: { filled: TABLES, store: 'running' } },
    etcd: {
      start: changed(whole, { store: 'running' }),
      change: { store: 'stopped' },
      touch: 'store',
      isReached: ({ store }) => store === 'stopped',
    },
    outside: { start: changed(whole, { to: values.router }), change: { masquerades: true } },
    userspace: { start: whole, change: { tunnel: 'userspace' } },
    summary: { start: whole },
  }
  return { stops, values, finished, headers: figuresOf(finished.trip)!.headers }
})

function quotedValues({ trip, hosts: [first, second] }: PingAttempt): TourValues {
  const { overheadBytes, mtuBytes } = figuresOf(trip)!
  const { subnet, via } = peerRoute(first!)!
  const { port, vni } = deviceWithRole(first!, 'tunnel')!.tunnel!
  return {
    subnet,
    nextHop: via!,
    sender: first!.addresses[0]!,
    receiver: second!.addresses[0]!,
    router: formatIpv4(routerOn(LINKS[0])),
    port,
    vni,
    overheadBytes,
    podMtuBytes: mtuBytes,
    linkMtuBytes: deviceWithRole(first!, 'nic')!.mtuBytes,
  }
}
