// Asks `why` for the rule or route that stops a failed connection.
import { inOneLine } from '../../base/errors.ts'
import type { PacketOptions } from '../why/question.ts'
import { causeOfFailure } from '../why/verdict.ts'
import type { WhyResult } from '../why/walk.ts'
import type { AssessedConnection } from './verdict.ts'
import { whyCommandFor, whyFlagsFor } from './why-question.ts'

export type AskWhy = (from: string, to: string, flags: PacketOptions) => Promise<WhyResult>

/** A pod of a traced node, a pod of another node, or an address outside the pod network. */
export type ServerLocation = 'traced' | 'peer' | 'outside'

export interface FailureCause {
  readonly isFound: boolean
  readonly lines: readonly string[]
}

/** Never rejects. */
export async function findCause(
  why: AskWhy,
  connection: AssessedConnection,
  server: ServerLocation,
): Promise<FailureCause> {
  const ask = () => why(connection.client.host, connection.server.host, whyFlagsFor(connection))
  try {
    // Ctrl-C also kills the programs of a question that is under way.
    const result = await ask().catch(ask)
    // A step that is only unusual can explain why nothing came back, but not a failure after a response.
    const isUnanswered = connection.fault === 'unanswered' || connection.fault === 'rejected'
    const cause = (isUnanswered ? causeOfFailure(result) : null) ?? result.obstacle
    if (cause === null) return { isFound: false, lines: [nextStep(result, connection, server)] }
    const { where, text, notes = [], remedy } = cause
    const heading = `${result.verdict === 'no' ? 'Cause' : 'Possible cause'} on ${where}`
    return { isFound: true, lines: [`${heading}: ${text}`, ...notes, ...(remedy ? [`→ ${remedy}`] : [])] }
  } catch (error) {
    return { isFound: false, lines: [`Rules and routes were not read: ${inOneLine(error)}`] }
  }
}

function nextStep({ verdict }: WhyResult, connection: AssessedConnection, server: ServerLocation): string {
  if (verdict === 'yes') return 'No rule or route stops a new connection now.'
  if (server === 'traced' && connection.fault === 'refused')
    return 'No rule of this node rejects it. Check the ports of the server in its pod: ss -lntu'
  const passes = 'No rule or route of this node stops it.'
  if (server === 'traced' && connection.fault === 'unanswered')
    return `${passes} Check the server and the firewall in its pod.`
  if (server === 'outside') return `${passes} Check the server, and the routers and firewalls in front of it.`
  return `${passes} Run on the other node: ${whyCommandFor(connection)}`
}
