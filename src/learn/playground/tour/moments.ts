// A ping as the tour shows it: the boxes of the picture that it passes, and the headers that it has in each.

import { boxIdAt } from '../../../tools/web/page/picture/box.ts'
import type { PacketLeg, Trip } from '../../../tools/web/path/trip.ts'
import type { HopHeader, HopPlace, PathHop } from '../../../tools/why/hops/hop.ts'

export interface Moment {
  readonly leg: PacketLeg['leg']
  readonly stop: PathHop
  /** Where the picture shows the packet. */
  readonly place: HopPlace
  readonly box: string
  /** Without the Ethernet header that lasts for one link. */
  readonly headers: readonly HopHeader[]
}

export interface PingPath {
  /** Of the request, and then of its reply. */
  readonly moments: readonly Moment[]
  /** The index of the moment at which a packet is lost, or else at which the request arrives. */
  readonly end: number
  /** The index of the moment that stays on the screen: the loss, or else the request between the hosts. */
  readonly rest: number
  readonly isAnswered: boolean
}

/** A packet in a table that is `unexplained` is shown in the tunnel device, which holds that table. */
export function followPing({ ways, network }: Trip, unexplained: readonly string[] = []): PingPath {
  const isDrawn = ({ place, decision }: PathHop) => {
    if (decision.kind === 'arp-link' || decision.kind === 'vxlan-out') return false
    return place !== 'underlay' || network.router === null
  }
  const moments = ways.flatMap(({ leg, stops }) =>
    stops.filter(isDrawn).map((stop) => momentAt(leg, stop, unexplained)),
  )
  const isAnswered = ways.every(({ end }) => end === 'delivered')
  const last = moments.length - 1
  if (!isAnswered) return { moments, end: last, rest: last, isAnswered }
  const end = moments.findIndex(({ stop }) => stop.decision.kind === 'deliver')
  return { moments, end, rest: moments.findIndex(isBetweenHosts), isAnswered }
}

export function isBetweenHosts({ stop: { place } }: Pick<Moment, 'stop'>): boolean {
  return place === 'underlay' || place === 'router'
}

function momentAt(leg: PacketLeg['leg'], stop: PathHop, unexplained: readonly string[]): Moment {
  const place = unexplained.includes(stop.place) ? 'tunnel' : stop.place
  return {
    leg,
    stop,
    place,
    box: boxIdAt({ ...stop, place }),
    headers: stop.headers.filter(({ part }) => part !== 'link'),
  }
}
