// The ways of simulated packets: their stops in the tables of that moment, ended where the simulation has discarded them.
import { formatIpv4 } from '../../../dataplane/index.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import { type Journey, journeyOf } from '../../tools/trace/journey/journey.ts'
import { imaginedHeaders, recordedHeaders, withTtlChanged } from '../../tools/why/way/headers.ts'
import { LANGUAGES } from '../texts/languages.ts'
import type { Network } from '../way/network.ts'
import { stoppedBy, type WayObstacle } from '../way/obstacle.ts'
import type { Trip, Way } from '../way/trip.ts'
import { wayOfPacket } from '../way/walk.ts'
import { type ClusterState, destinationAddress, findMember } from './cluster-state.ts'
import type { Send } from './scenario.ts'
import { isStopped, type SendReport, type Transit } from './simulated-cluster.ts'
import type { Discard } from './underlay.ts'

/**
 * Returns what a trace of the daemons shows of a packet: nothing of a kernel's VTEP, and a duplicate as a journey of the
 * receiver alone.
 */
export const journeysOf = memoizeByObject(({ from, to, traces: [sent, ...all] }: Transit): Journey[] => {
  if (sent === undefined) return []
  const isReceiverTraced = to?.dataplane !== 'kernel'
  const arrivals = isReceiverTraced ? all : []
  const alone = arrivals.map((trace) => journeyOf([trace]))
  if (from.dataplane === 'kernel') return alone
  return [journeyOf([sent, ...arrivals.slice(0, 1)], isReceiverTraced), ...alone.slice(1)]
})

/** Of a duplicated packet, follows the first copy. */
function wayOfTransit(network: Network, transit: Transit): Way {
  const { leg, sender, from, packet } = transit
  // The packet was made as it is behind the route of its host.
  const hops = sender === from.name ? 0 : 1
  const headers = withTtlChanged(recordedHeaders({ bytes: packet, length: packet.length }), hops)
  const journey = journeysOf(transit)[0] ?? null
  const way = wayOfPacket(network, { leg, sender, headers, journey })
  const obstacle = journey?.reason ? undefined : obstacleOf(transit)
  return obstacle === undefined ? way : stoppedBy(way, obstacle)
}

function obstacleOf({ traces, underlayDiscard, stackDiscard, receiver }: Transit): WayObstacle | undefined {
  if (receiver !== undefined) return undefined
  const refusal = traces.slice(0, 2).find(({ reason }) => reason !== null)
  const discard = underlayDiscard ?? stackDiscard
  if (refusal === undefined) return discard && inAllLanguages(discard)
  return { where: refusal.node.name, step: 'decap', text: '', reason: refusal.reason! }
}

/** A trip outlasts a change of the page's language. */
function inAllLanguages({ where, step, explain }: Discard): WayObstacle {
  const all = Object.entries(LANGUAGES).map(([code, { texts }]) => [code, explain(texts.simulation.discards).text])
  const translations: Record<string, string> = Object.fromEntries(all)
  return { where, step, text: translations.en!, translations }
}

/** Returns the request that was stopped, else the largest; and, if it has arrived, the reply that was stopped, else the next. */
export function tripOfSend(network: Network, state: ClusterState, send: Send, report: SendReport): Trip {
  const { transits } = report
  const requests = transits.filter(({ leg }) => leg === 'request')
  if (requests.length === 0) return { network, ways: [wayOutsideOverlay(network, state, send, report)] }
  const largest = requests.reduce((best, one) => (one.packet.length > best.packet.length ? one : best))
  const request = requests.find(isStopped) ?? largest
  const outward = wayOfTransit(network, request)
  const replies = transits.slice(transits.indexOf(request)).filter(({ leg }) => leg === 'reply')
  const reply = outward.end === 'delivered' ? (replies.find(isStopped) ?? replies[0]) : undefined
  return { network, ways: reply === undefined ? [outward] : [outward, wayOfTransit(network, reply)] }
}

/** The simulation makes no packets for such traffic, and knows only whether it was answered. */
function wayOutsideOverlay(network: Network, state: ClusterState, send: Send, { completed }: SendReport): Way {
  const { host, member } = findMember(state, send.from)
  const source = formatIpv4(member.name === host.name ? host.underlayAddress : member.source)
  const headers = imaginedHeaders({ ...send, source, destination: formatIpv4(destinationAddress(state, send.to)) })
  const way = wayOfPacket(network, { leg: 'request', sender: member.name, headers, journey: null })
  return completed === 0 && way.end === 'delivered'
    ? stoppedBy(way, { where: 'link', step: 'underlay', text: '' })
    : way
}
