// Ends a way where `why` or the simulation stops the packet: they know of firewalls, MTUs and faults, which no table shows.
import { DROP_REASON_NAMES } from '../../../dataplane/index.ts'
import type { Decision as Finding } from '../../tools/why/course.ts'
import type { Death, Decisions, Followed, Stop, StopPlace } from '../../tools/why/way/stop.ts'

export type WayObstacle = Pick<Finding, 'where' | 'step' | 'text' | 'reason'> & Pick<Decisions['drop'], 'translations'>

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

/** Corrects a way by the decisions of `why` about the same packet. */
export function withFindings<Way extends Followed>(way: Way, findings: readonly Finding[]): Way {
  // A finding that ends the course as `unknown` is one behind which `why` cannot follow.
  const at = findings.findIndex(
    ({ step, result }, index) =>
      result === 'stopped' || step === 'nat' || (result === 'unknown' && index === findings.length - 1),
  )
  const finding = findings[at]
  const earlier = findings.slice(0, at)
  if (finding?.result === 'stopped') return stoppedBy(way, finding, earlier)
  if (finding !== undefined) return outOfSightFrom(way, stopAt(way, finding, earlier))
  // The kernel has found a way that the main table does not show.
  return way.end === 'dropped' ? outOfSightFrom(way, way.stops.at(-1)!) : way
}

function outOfSightFrom<Way extends Followed>(way: Way, stop: Stop): Way {
  const count = way.stops.indexOf(stop)
  if (count === 0 && stop.decision.kind === 'drop') return way
  return { ...way, stops: way.stops.slice(0, Math.max(1, count)), end: 'out-of-sight' }
}

/** `earlier`: what the packet has passed before the obstacle. */
function stopAt(way: Followed, obstacle: WayObstacle, earlier: readonly Finding[]): Stop {
  const { where, step } = obstacle
  const isPastTunnel = earlier.some((one) => one.where === where && TUNNEL_STEPS.includes(one.step))
  const last = way.stops.at(-1)!
  const hasLeft = last.host !== where && way.stops.some(({ host }) => host === where)
  const isFound = way.end === 'dropped' && TABLE_STEPS.includes(step) && !hasLeft
  return (isFound ? undefined : stopOf(way, obstacle, isPastTunnel)) ?? last
}

/** Returns the way up to the obstacle. */
export function stoppedBy<Way extends Followed>(
  way: Way,
  obstacle: WayObstacle,
  earlier: readonly Finding[] = [],
): Way {
  const { text, translations } = obstacle
  const stop = stopAt(way, obstacle, earlier)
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

function stopOf({ stops }: Followed, { where, step }: WayObstacle, isPastTunnel: boolean): Stop | undefined {
  const first = (among: readonly Stop[], ...places: StopPlace[]) =>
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

function deathOf({ step, reason }: WayObstacle, { place, decision }: Stop): Death {
  if (step === 'daemon') return 'other'
  if (step === 'socket') return place === 'pod' || place === 'route' ? 'unasked' : 'port-closed'
  const own = decision.kind === 'drop' ? decision.reason : 'other'
  return DROP_REASON_NAMES.find((name) => name === reason) ?? DEATH_BY_STEP[step] ?? own
}
