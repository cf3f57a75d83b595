// Looks for what stops a connection. The search starts from the endpoint that was seen, and asks conntrack and `why`.
import { inOneLine } from '../../base/errors.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { sanitize, withPort } from '../../base/text.ts'
import type { Decision } from '../why/path.ts'
import type { PacketOptions } from '../why/question.ts'
import { causeOfFailure, verdictOf } from '../why/verdict.ts'
import type { WhyResult } from '../why/walk.ts'
import { peersOf } from '../why/wording.ts'
import { type ConntrackCause, type ListEntries, lowPortCause, translationCause } from './conntrack-cause.ts'
import { type AssessedConnection, isFailure, isSilentUdpService } from './verdict.ts'
import { questionFor, whyCommandFor } from './why-question.ts'

export type AskWhy = (from: string, to: string, flags: PacketOptions) => Promise<WhyResult>

/** Where a connection runs. A node is absent unless it is traced. */
export interface ConnectionSite {
  /** All that are traced. */
  readonly nodes: readonly string[]
  readonly client: { readonly node: string; readonly listEntries: ListEntries } | undefined
  /** The node of the server, or of the endpoint behind it. */
  readonly serverNode: string | undefined
  readonly isServerPod: boolean
  /** The node whose kernel the lost packets enter, and do not leave. */
  readonly lossNode: string | undefined
}

export interface FailureCause {
  readonly isFound: boolean
  readonly lines: readonly string[]
  /** The lines name the port of the client, so they do not hold for similar connections. */
  readonly isOfOneEntry?: boolean
}

const COUNTER_REMEDY = 'see whether that rule is meant for these packets, and whether its counter rises'

/** For a connection that fails, has lost some of its requests, or is silent UDP to a Service. Never rejects. */
export async function findCause(
  why: AskWhy,
  connection: AssessedConnection,
  site: ConnectionSite,
): Promise<FailureCause> {
  const { server } = connection
  const { from, to, endpoint = withPort(server.host, server.port), ...flags } = questionFor(connection)
  const ask = () => why(from, to, { ...flags, endpoint })
  try {
    // Ctrl-C also kills the programs of a question that is under way.
    const result = await ask().catch(ask)
    const ofConntrack = await conntrackCause(result, connection, site)
    if (ofConntrack !== null) {
      const { isCertain, text, remedy, isOfOneEntry = false } = ofConntrack
      return { isFound: true, lines: causeLines(isCertain, { where: site.client!.node, text, remedy }), isOfOneEntry }
    }
    if (isSilentUdpService(connection)) return { isFound: false, lines: [] }
    const place = endpointPlace(result, connection, site)
    const cause = ruleCause(result, connection, site)
    if (cause !== null) {
      const notes = [...(cause.notes ?? []), ...place]
      return { isFound: true, lines: causeLines(result.verdict === 'no', { ...cause, notes }) }
    }
    return { isFound: false, lines: isFailure(connection) ? [...place, nextStep(result, connection, site)] : place }
  } catch (error) {
    return { isFound: false, lines: [`Rules and routes were not read: ${inOneLine(error)}`] }
  }
}

async function conntrackCause(
  { natTargets = [] }: WhyResult,
  connection: AssessedConnection,
  { client, isServerPod }: ConnectionSite,
): Promise<ConntrackCause | null> {
  if (client === undefined) return null
  const cause = await translationCause(connection, natTargets, client.listEntries)
  return cause ?? (isServerPod ? null : lowPortCause(connection, client.listEntries))
}

function ruleCause({ legs }: WhyResult, connection: AssessedConnection, site: ConnectionSite): Decision | null {
  const suspects = legs.map(({ decisions }) => ({
    decisions: decisions.filter(
      ({ undecidedRuleFor, where }) => undecidedRuleFor !== 'forward' || mayEndOn(where, connection, site),
    ),
  }))
  const { obstacle } = verdictOf(suspects)
  // A rule that drops only some packets cannot be decided.
  if (!isFailure(connection)) return obstacle?.step === 'firewall' ? obstacle : null
  // A step that is only unusual can explain why nothing came back, but not a failure after a response.
  const isUnanswered = connection.fault === 'unanswered' || connection.fault === 'rejected'
  return (isUnanswered ? causeOfFailure({ legs: suspects }) : null) ?? obstacle
}

/** Returns false if the capture shows that this node has forwarded the packets. */
function mayEndOn(where: string, connection: AssessedConnection, { nodes }: ConnectionSite): boolean {
  const { outcome, evidence, lastSeen = connection.farthest } = connection
  // A reset that a rule sends in the name of an end does not arrive on the node.
  if (outcome === 'reset') return evidence?.direction !== 'in'
  if (lastSeen === undefined) return true
  return lastSeen.direction === 'in' && (nodes.length === 1 || lastSeen.node === where)
}

function causeLines(isCertain: boolean, cause: Omit<Decision, 'step' | 'result'>): string[] {
  const { where, text, notes = [] } = cause
  // `why` advises a trace for such a rule.
  const remedy = cause.undecidedRuleFor === undefined ? cause.remedy : COUNTER_REMEDY
  return [
    `${isCertain ? 'Cause' : 'Possible cause'} on ${where}: ${text}`,
    ...notes,
    ...(remedy ? [`→ ${remedy}`] : []),
  ]
}

function endpointPlace(
  { legs }: WhyResult,
  { endpoint }: AssessedConnection,
  { serverNode }: ConnectionSite,
): string[] {
  const node = serverNode ?? peersOf(legs).receiver
  if (endpoint === null || node === undefined) return []
  return [`The connection went to the endpoint ${withPort(endpoint.host, endpoint.port)} on ${sanitize(node)}.`]
}

/** The advice follows the packets that were lost, so it does not lead back to a node that they have passed. */
function nextStep({ verdict, legs }: WhyResult, connection: AssessedConnection, site: ConnectionSite): string {
  const { fault, lastSeen, client } = connection
  const { serverNode, lossNode } = site
  if (lossNode !== undefined) {
    return `No rule or route of ${lossNode} stops a new connection. Look there for a rule that drops only some packets, or did so: nft list ruleset; iptables-save -c`
  }
  if (verdict === 'yes') return 'No rule or route stops a new connection now.'
  const passes = 'No rule or route of this node stops it.'
  const { sender, receiver } = peersOf(legs)
  const isLostTowardsClient = lastSeen?.destination.host === client.host
  const peer = isLostTowardsClient ? sender : receiver
  if (peer !== undefined) {
    const name = sanitize(peer)
    const check = connection.endpoint !== null && !isLostTowardsClient ? ' Check that the endpoint is up.' : ''
    const question = `${passes}${check} Run on ${name}: ${whyCommandFor(connection)}`
    return lastSeen === undefined
      ? question
      : `${question}; to test the underlay, run here: ${shellCommand('flannelette', 'ping', name)}`
  }
  if (isLostTowardsClient) return `${passes} Check the client, and the firewall in its pod or in front of it.`
  if (serverNode === undefined) return `${passes} Check the server, and the routers and firewalls in front of it.`
  if (fault === 'refused' || fault === 'rejected')
    return 'No rule of this node rejects it. Check the ports of the server in its pod: ss -lntu'
  return `${passes} Check the server and the firewall in its pod.`
}
