// The stops of the tour: what each shows before and after its prediction, and the values that its texts quote.
import { memoizeLast } from '../../../base/memoize.ts'
import type { StopDecision, StopPlace } from '../../../tools/why/way/stop.ts'
import { tripIn } from '../../simulation/sample-trip.ts'
import type { Setup } from '../../simulation/scenario.ts'
import type { TourValues } from '../../texts/en/tour.ts'
import { figuresOf } from '../../way/figures.ts'
import type { Trip } from '../../way/trip.ts'
import type { Chapter } from './lease-story.ts'

export const CHOICES = ['a', 'b', 'c'] as const
export type ChoiceName = (typeof CHOICES)[number]

/** The request of `trip` travels from one of its stops to another, and rests there. */
export interface PacketScene {
  readonly trip: Trip
  readonly from: number
  readonly until: number
}

export type TourScene = PacketScene | { readonly chapter: Chapter; readonly hidesOutcome?: boolean }

export interface TourStop {
  readonly name: 'tunnel' | 'arp' | 'fdb' | 'mtu' | 'hostGw' | 'join' | 'outage'
  readonly right: ChoiceName
  readonly asking: TourScene
  readonly answering: TourScene
}

const USERSPACE: Setup = { hosts: 2, encapsulation: 'vxlan' }
/** The kernel's VXLAN, as on a host of flannel: its way has no detour through a program. */
const VXLAN: Setup = { ...USERSPACE, kernel: ['host1', 'host2'] }
const HOST_GW: Setup = { hosts: 3, encapsulation: 'host-gw', routed: ['host3'] }

const ping = (setup: Setup, to: string, sizeBytes = 84) =>
  tripIn(setup, { from: 'pod1.1', to, protocol: 'icmp', sizeBytes })

/** Sends the packets of the tour when it is first called. */
export const planTour = memoizeLast((): { stops: readonly TourStop[]; values: TourValues; last: TourScene } => {
  const small = ping(VXLAN, 'pod2.1')
  const values = valuesOf(small)
  const largest = ping(VXLAN, 'pod2.1', values.podMtuBytes)
  const stops: TourStop[] = [
    { name: 'tunnel', right: 'c', asking: rest(small, 'pod'), answering: travel(small, 'pod', 'underlay') },
    { name: 'arp', right: 'b', asking: travel(small, 'pod', 'route'), answering: travel(small, 'route', 'arp') },
    { name: 'fdb', right: 'a', asking: rest(small, 'arp'), answering: travel(small, 'arp', 'fdb') },
    { name: 'mtu', right: 'c', asking: rest(small, 'pod'), answering: travel(largest, 'route', 'underlay') },
    {
      name: 'hostGw',
      right: 'b',
      asking: travel(ping(HOST_GW, 'pod2.1'), 'route'),
      answering: travel(ping(HOST_GW, 'pod3.1'), 'route'),
    },
    { name: 'join', right: 'c', asking: { chapter: 'lease' }, answering: { chapter: 'watch' } },
    { name: 'outage', right: 'a', asking: { chapter: 'away', hidesOutcome: true }, answering: { chapter: 'away' } },
  ]
  return { stops, values, last: rest(ping(USERSPACE, 'pod2.1'), 'pod') }
})

/** Without `until`, the packet travels to the end of its way. */
function travel(trip: Trip, from: StopPlace, until?: StopPlace): PacketScene {
  const places = trip.ways[0]!.stops.map(({ place }) => place)
  return { trip, from: places.indexOf(from), until: until === undefined ? places.length - 1 : places.indexOf(until) }
}

function rest(trip: Trip, place: StopPlace): PacketScene {
  return travel(trip, place, place)
}

function valuesOf(trip: Trip): TourValues {
  const decisions = trip.ways[0]!.stops.map(({ decision }) => decision)
  const decided = <Kind extends StopDecision['kind']>(kind: Kind) =>
    decisions.find((decision): decision is Extract<StopDecision, { kind: Kind }> => decision.kind === kind)!
  const { headers, overheadBytes, mtuBytes } = figuresOf(trip)!
  const added = (name: string) => headers.find(({ part, layer }) => part === 'tunnel' && layer === name)!.bytes
  const { address, mac } = decided('arp-vtep')
  const { destination, subnet } = decided('route-tunnel')
  return {
    pod: destination,
    host: decided('fdb').peer,
    subnet,
    nextHop: address,
    mac,
    linkMtuBytes: trip.network.hosts[0]!.devices.find(({ role }) => role === 'nic')!.mtuBytes,
    podMtuBytes: mtuBytes,
    bytes: {
      ipv4: added('ipv4'),
      udp: added('udp'),
      vxlan: added('vxlan'),
      ethernet: added('ethernet'),
      all: overheadBytes,
    },
  }
}
