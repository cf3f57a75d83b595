// Looks for the cause of a failure at the place where its packets were last seen.
import { prefixed, type Remedy } from '../../base/remedy.ts'
import { withPort } from '../../base/text.ts'
import { addressTwiceFault } from '../../host/faults/pod-addresses.ts'
import { podName } from '../why/inside-pod.ts'
import type { Decision } from '../why/path.ts'
import { type PacketOptions, THIS_NODE } from '../why/question.ts'
import { causeOfFailure } from '../why/verdict.ts'
import type { WhyResult } from '../why/walk.ts'
import type { ReadableNode } from './capture-scope.ts'
import { translationCause } from './conntrack-cause.ts'
import { isSameEnd } from './observation.ts'
import type { FailurePlace } from './place.ts'
import { readPod } from './pod-cause.ts'
import { type AssessedConnection, type Cause, isFailure, isProblem } from './verdict.ts'
import { questionFor } from './why-question.ts'

export type AskWhy = (from: string, to: string, flags: PacketOptions) => Promise<WhyResult>

/** The steps of `why` that find a packet leaving with a wrong address, or by a wrong route. */
const MISDIRECTING_STEPS = ['service', 'nat', 'lease', 'leave']
const COUNTER_REMEDY = 'Check whether that rule is meant to match these packets, and whether its packet counter rises.'

/** @param firstNode the node on which the packets of the client arrive first @throws FlanneletteError */
export async function findCause(
  why: AskWhy,
  connection: AssessedConnection,
  place: FailurePlace,
  firstNode: ReadableNode,
): Promise<Cause | null> {
  const { client, clientPort, server } = connection
  const { from, to, endpoint = withPort(server.host, server.port), ...flags } = questionFor(connection)
  const ask = () => why(from, to, { ...flags, endpoint, sourcePort: Number(client.port ?? clientPort ?? 0) })
  // Ctrl-C also kills the programs of a question that is under way.
  const result = await ask().catch(ask)
  const cause =
    (await translationCause(connection, result.natTargets ?? [], firstNode)) ??
    (place.kind === 'pod' ? await causeInPod(result, connection, place) : causeOnPath(result, connection, place))
  // Datagrams that need no response look like those that get none.
  return isProblem(connection) || cause?.isCertain ? cause : null
}

function isResponse({ source }: FailurePlace['packet'], { server, endpoint }: AssessedConnection): boolean {
  return isSameEnd(source, server) || isSameEnd(source, endpoint ?? server)
}

/** Returns whether `why` has followed a packet like the lost one. It knows only the first of each direction. */
function isFirstPacket({ data }: AssessedConnection): boolean {
  return data?.isEstablished !== true
}

function causeOnPath(result: WhyResult, connection: AssessedConnection, place: FailurePlace): Cause | null {
  const found = firstObstacle(result, connection, place, (decision) => mayExplain(decision, connection, place))
  if (found === null) return null
  const isCertain = found.isOnLeg && (place.kind === 'node' || isFirstPacket(connection))
  return causeFrom(found.decision, connection, `on ${found.decision.where}`, isCertain)
}

/** Returns false if the capture shows that the packets have passed this step, or have not reached it. */
function mayExplain(decision: Decision, { endpoint }: AssessedConnection, place: FailurePlace): boolean {
  const { where, step, result, undecidedRuleFor, isSymptom, isSuspect } = decision
  if (place.kind === 'node') return [THIS_NODE, 'link', place.node.name].includes(where)
  if (place.role === 'origin' || step === 'deliver') return false
  // The capture does not show the outer packets of the tunnel.
  if (place.kind === 'peer' && place.role === 'lost') {
    if (result === 'stopped' || (place.isTraced && undecidedRuleFor !== 'forward')) return true
  }
  // `why` finds a translation unusual that may well be meant. The title of the row shows it.
  return MISDIRECTING_STEPS.includes(step) && !isSymptom && !(isSuspect && endpoint !== null)
}

/** On the path of the other direction, only a certain drop counts. */
function firstObstacle(
  { legs }: WhyResult,
  connection: AssessedConnection,
  { packet, role }: FailurePlace,
  isAdmitted: (decision: Decision) => boolean,
): { decision: Decision; isOnLeg: boolean } | null {
  const lostLeg = isResponse(packet, connection) ? 'reply' : 'request'
  const own: Decision[] = []
  const others: Decision[] = []
  for (const { name, decisions } of legs) {
    for (const decision of decisions.filter(isAdmitted)) {
      if (role === 'origin' || (decision.affects ?? name) === lostLeg) own.push(decision)
      else if (decision.result === 'stopped') others.push(decision)
    }
  }
  // A step that is only unusual does not explain the loss of some packets.
  const suspects = isFailure(connection) ? own : own.filter(({ result }) => result !== 'passed')
  const decision = causeOfFailure({ legs: [{ decisions: suspects }] }) ?? others[0]
  return decision === undefined ? null : { decision, isOnLeg: own.includes(decision) }
}

async function causeInPod(
  onNode: WhyResult,
  connection: AssessedConnection,
  place: FailurePlace & { kind: 'pod' },
): Promise<Cause | null> {
  const { packet, node, pod, host } = place
  const shared = addressTwiceFault(host, packet.destination.host)
  if (shared !== null) return { isCertain: true, where: `on ${node.name}`, text: shared.cause, remedy: shared.remedy }
  // A pod ignores a frame for another MAC.
  const wrongMac = firstObstacle(onNode, connection, place, ({ cause }) => cause === 'wrong-mac')
  if (wrongMac?.isOnLeg) return causeFrom(wrongMac.decision, connection, `on ${wrongMac.decision.where}`, true)
  const where = `in ${podName(pod)}`
  const reading = await readPod(place, isResponse(packet, connection))
  if (reading === null) return null
  if ('cause' in reading) return { isCertain: true, where, text: reading.cause, remedy: reading.remedy }
  const isOfPod = ({ result, step, undecidedRuleFor }: Decision) =>
    result === 'stopped' || undecidedRuleFor !== undefined || step === 'neighbour'
  const found = firstObstacle(reading, connection, place, isOfPod)
  if (found === null) return null
  // The capture shows that the pod has not responded, so a drop in either direction explains it.
  const needsResponse = isProblem(connection)
  return causeFrom(found.decision, connection, where, isFirstPacket(connection) && (found.isOnLeg || needsResponse))
}

function causeFrom(decision: Decision, { protocol }: AssessedConnection, where: string, isShown: boolean): Cause {
  const { result, step, text, notes, remedy, undecidedRuleFor } = decision
  const cause = { isCertain: isShown && result === 'stopped', where, text, notes }
  // `why` advises a trace for a rule that it cannot decide.
  if (undecidedRuleFor !== undefined) return { ...cause, remedy: COUNTER_REMEDY }
  // The datagrams may be responses from a new port, as in TFTP, so the closed port may be that of a client.
  return step === 'deliver' && protocol === 'udp' ? cause : { ...cause, remedy }
}

export function causeLines({ isCertain, where, text, notes = [], remedy }: Cause): Remedy[] {
  return [
    `${isCertain ? 'Cause' : 'Possible cause'} ${where}: ${text}`,
    ...notes,
    ...(remedy ? [prefixed('→ ', remedy)] : []),
  ]
}
