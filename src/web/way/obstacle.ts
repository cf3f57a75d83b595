// Ends a way where `why` or the simulation stops the packet: they know of firewalls, MTUs and faults, which no table shows.
import { DROP_REASON_NAMES } from '../../../dataplane/index.ts'
import type { Decision as Finding } from '../../tools/why/course.ts'
import type { Death, Decisions, Place, Stop, Way } from './stop.ts'

export type Obstacle = Pick<Finding, 'where' | 'step' | 'text' | 'reason'> & Pick<Decisions['drop'], 'translations'>

const DEATH_BY_STEP: Readonly<Record<string, Death>> = {
  size: 'mtu',
  firewall: 'firewall',
  fault: 'lost',
  underlay: 'lost',
  neighbour: 'no-neighbour',
  fdb: 'no-fdb-entry',
  checksum: 'damaged',
}
/** Steps that the tables decide as well. */
const TABLE_STEPS = ['route', 'neighbour', 'fdb']
const ENGINE_STEPS = ['lookup', 'fit', 'encap', 'decap', 'source-check', 'daemon', 'handshake']
const RECEIVER_STEPS = ['socket', 'checksum', 'deliver']
/** Behind one of these steps the packet has entered or left the tunnel of that host. */
const TUNNEL_STEPS = ['encap', 'fdb', 'decap']

/**
 * Returns the way up to the obstacle.
 * @param earlier the steps that the packet has passed before it
 */
export function stoppedBy(way: Way, obstacle: Obstacle, earlier: readonly Pick<Finding, 'where' | 'step'>[] = []): Way {
  const { where, step, text, translations } = obstacle
  const isPastTunnel = earlier.some((one) => one.where === where && TUNNEL_STEPS.includes(one.step))
  const last = way.stops.at(-1)!
  const hasLeft = last.host !== where && way.stops.some(({ host }) => host === where)
  const isFound = way.end === 'dropped' && TABLE_STEPS.includes(step) && !hasLeft
  const stop = (isFound ? undefined : stopOf(way, obstacle, isPastTunnel)) ?? last
  const before = way.stops.slice(0, way.stops.indexOf(stop))
  const dead: Stop = {
    ...stop,
    // A packet that dies on its way out does not reach the capture point, and an engine has not changed it.
    device: stop.side === 'out' ? null : stop.device,
    headers:
      stop.place === 'engine' ? (before.at(-1) ?? stop).headers.filter(({ part }) => part !== 'link') : stop.headers,
    decision: { kind: 'drop', reason: deathOf(obstacle, stop), detail: text, ...(translations && { translations }) },
  }
  return { ...way, stops: [...before, dead], end: 'dropped' }
}

function stopOf({ stops }: Way, { where, step }: Obstacle, isPastTunnel: boolean): Stop | undefined {
  const first = (among: readonly Stop[], ...places: Place[]) =>
    places.map((place) => among.find((stop) => stop.place === place)).find(Boolean)
  if (where === 'link') return first(stops, 'underlay')
  if (where === 'switch' || where === 'cloud')
    return first(stops, step === 'bridge' ? 'underlay' : 'router', 'underlay')
  const own = stops.filter(({ host, pod, place }) => (place === 'pod' ? pod : host) === where)
  if (RECEIVER_STEPS.includes(step)) return own.at(-1)
  if (own[0]?.place === 'pod') return own[0]
  if (ENGINE_STEPS.includes(step)) return first(own, 'engine', 'tunnel')
  if (step === 'bridge') return first(own, 'bridge')
  if (step === 'neighbour') return first(own, 'bridge', 'route')
  // The kernel of a host sees the packet twice: as the pod's, and as the tunnel's.
  const hasTunnel = own.some(({ decision }) => decision.kind === 'nic-in-tunnel')
  const isOuter = own[0]?.side === 'in' ? hasTunnel && !isPastTunnel : isPastTunnel
  return first(own, isOuter ? 'nic' : 'route')
}

function deathOf({ step, reason }: Obstacle, { place, decision }: Stop): Death {
  if (step === 'daemon') return 'other'
  if (step === 'socket') return place === 'pod' || place === 'route' ? 'unasked' : 'port-closed'
  const own = decision.kind === 'drop' ? decision.reason : 'other'
  return DROP_REASON_NAMES.find((name) => name === reason) ?? DEATH_BY_STEP[step] ?? own
}
