// Joins the hops that `why` or the simulation has found with the network in which the map draws them.
import type { RecordedStep, StepKind } from '../../../../dataplane/index.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { summarizePacket } from '../../capture/packet-summary.ts'
import type { Journey } from '../../trace/journey/journey.ts'
import { ipOf } from '../../why/hops/headers.ts'
import type { Followed, HopHeader, HopPlace, PathHop } from '../../why/hops/hop.ts'
import type { WhyResult } from '../../why/walk.ts'
import { memberIn } from './lookup.ts'
import type { Network } from './network.ts'

/** Packets, and the tables that they met. */
export interface Trip {
  readonly network: Network
  /** At least one, in the order of sending: a request and, if it arrived, its reply. */
  readonly ways: readonly PacketLeg[]
  /** True for a preview on which a link may lose or damage a packet. It shows the packets as spared. */
  readonly dependsOnChance?: boolean
}

export interface PacketLeg extends Followed {
  readonly leg: 'request' | 'reply'
  /** Names of pods or hosts; an address where there is no name. */
  readonly from: string
  readonly to: string
  /** What engines recorded of the packet; `null` if none did. */
  readonly journey: Journey | null
  /** Absent if they are not known. */
  readonly flags?: IpFlags | undefined
}

/** The flags in the IPv4 header of the pod's packet. */
export interface IpFlags {
  readonly dontFragment: boolean
  readonly moreFragments: boolean
}

export function legOf(
  network: Network,
  leg: PacketLeg['leg'],
  { stops, end }: Followed,
  journey: Journey | null,
): PacketLeg {
  // A path that begins at an encrypted datagram shows its addresses only later.
  const headers = stops.flatMap((hop) => hop.headers.filter(({ part }) => part === 'packet'))
  const { source = '', destination = '' } = ipOf(headers) ?? {}
  const nameOf = (address: string) => memberIn(network, address)?.name ?? address
  return { leg, from: stops[0]!.pod ?? nameOf(source), to: nameOf(destination), stops, end, journey }
}

/** Returns the recorded steps that belong to a hop; none unless it was observed. */
export function stepsAt(journey: Journey | null, hop: PathHop): RecordedStep[] {
  const direction = hop.side === 'out' ? 'outbound' : 'inbound'
  const trace = journey?.traces.find((trace) => trace.node.name === hop.host && trace.direction === direction)
  if (trace === undefined || hop.evidence !== 'observed') return []
  const placeOf = (kind: StepKind): HopPlace => {
    if (kind === 'tun-read' || (kind === 'tun-write' && direction === 'inbound' && trace.reason === null))
      return 'tunnel'
    const hasFdb = ENCAPSULATIONS[trace.node.encapsulation].nextHop === 'vtep-mac' && trace.reason === null
    return hasFdb && (kind === 'encap' || kind === 'send') ? 'fdb' : 'engine'
  }
  return trace.steps.filter(({ step }) => placeOf(step.kind) === hop.place)
}

/** Returns the paths of the packets that `why` has imagined. A reply is shown behind a request that arrives, or if it alone is dropped. */
export function tripOfResult(network: Network, { legs }: WhyResult): Trip {
  const isOnlyReplyDropped = legs[0]!.end !== 'dropped' && legs[1]?.end === 'dropped'
  const shown = legs[0]!.end === 'delivered' || isOnlyReplyDropped ? legs : legs.slice(0, 1)
  const ways = shown.map((leg) => ({
    ...legOf(network, leg.name, leg, null),
    flags: { dontFragment: !leg.packet.mayFragment, moreFragments: false },
  }))
  return { network, ways }
}

/** `followed` is what `why` has made of the journey's recording. */
export function tripOfJourney(network: Network, journey: Journey, followed: Followed): Trip {
  const leg = summarizePacket(journey.traces[0].inner)?.echo?.isReply ? 'reply' : 'request'
  return { network, ways: [legOf(network, leg, followed, journey)] }
}

export function bytesOfPart(headers: readonly HopHeader[], wanted: HopHeader['part']): number {
  return headers.reduce((sum, { part, bytes }) => sum + (part === wanted ? bytes : 0), 0)
}

/** What a backend costs, for the comparison of backends: read off the path of a packet, so it agrees with the picture. */
interface Figures {
  /** Of the request, as it leaves the sending host. */
  readonly headers: readonly HopHeader[]
  readonly overheadBytes: number
  /** Of the sending pod. */
  readonly mtuBytes: number
  /** Number of times that the request passes from the kernel to a program, or back. */
  readonly crossings: number
}

/** Returns `null` unless the request goes from a pod to the underlay. */
export function figuresOf({ network, ways: [request] }: Trip): Figures | null {
  const { stops, from } = request!
  const headers = stops.find(({ place }) => place === 'nic')?.headers
  const pod = network.hosts.flatMap(({ pods }) => pods).find(({ name }) => name === from)
  if (headers === undefined || pod === undefined) return null
  const isInProgram = stops.map(({ space }) => space === 'userspace')
  return {
    headers,
    overheadBytes: bytesOfPart(headers, 'tunnel'),
    mtuBytes: pod.devices[0]!.mtuBytes,
    crossings: isInProgram.filter((isIn, index) => index > 0 && isIn !== isInProgram[index - 1]).length,
  }
}
