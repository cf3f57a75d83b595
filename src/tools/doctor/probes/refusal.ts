// A refused probe proves its path only if the destination has sent the reset, and if a whole connection would pass too. Pure.
import { describeRule } from '../../../host/firewall/verdict/ruleset.ts'
import { linkWithAddress } from '../../../host/links.ts'
import { DISCARD_PORT } from '../../../host/tcp-probe.ts'
import { hasPublicAddress } from '../../../model/status/lease-status.ts'
import { blockOf, type FirewallBlock } from '../../why/passage.ts'
import type { ProbeVerdict } from './connection-row.ts'
import { describeBlock, type RoundTrip, ruleRemedy } from './firewall.ts'
import type { PlannedConnection, TestedNode } from './plan.ts'

/** Returns `null` if the refusal proves the path. `block` is what the model of the firewall expects for the probe. */
export function refusalDoubt(
  node: TestedNode,
  { server, port, destination: asked }: PlannedConnection,
  trips: readonly RoundTrip[],
  block: FirewallBlock | undefined,
): ProbeVerdict | null {
  const isService = port !== DISCARD_PORT
  if (block?.responds) {
    const reason = `it was refused, and ${describeBlock(block, 'tcp')}`
    // A Service should accept the connection, whereas nothing listens on the port of the other probes.
    const fault = {
      severity: 'warning',
      isCauseKnown: true,
      place: 'firewall',
      remedy: ruleRemedy(block.rule),
    } as const
    return { result: 'unknown', reason, ...(isService && { fault }) }
  }

  const requests = trips.flatMap(([request]) => request ?? [])
  for (const destination of [asked, ...requests.flatMap((request) => request.destination ?? [])]) {
    const isOfOther = server !== undefined || node.view.peers.some((peer) => hasPublicAddress(peer, destination))
    if (isOfOther && linkWithAddress(node, destination))
      return { result: 'unknown', reason: `this host has ${destination} too` }
  }

  // The model is no evidence where the probe has just passed a rule that should stop it.
  if (isService || block?.kind === 'dropped') return null
  const later = blockOf(
    node.ruleset,
    requests.map((request) => ({ ...request, state: 'established' })),
  )
  if (later?.kind !== 'dropped') return null
  return { result: 'unknown', reason: `the SYN passes, but ${describeRule(later.rule)} may drop the packets after it` }
}
