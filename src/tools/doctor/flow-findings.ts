// Turns what `why` finds for flows into findings of `doctor` and `ping`: one for each rule or route, however many flows meet it.

import { isDeepStrictEqual } from 'node:util'
import { placeholder, prefixed, sh, step, steps } from '../../base/remedy.ts'
import { pluralize } from '../../base/text.ts'
import type { FirewallCause } from '../../host/firewall/remedy/drop-causes.ts'
import { describeRule, type HostRuleset, type RuleName } from '../../host/firewall/verdict/ruleset.ts'
import type { Flow } from '../../host/flows.ts'
import { type DescribedPacket, reversed } from '../../host/packet.ts'
import { covers, rulesFor } from '../../host/routes/policy-rules.ts'
import type { RouteDecision } from '../../host/routes/route-lookup.ts'
import { error, type Finding, note, unreadable, warning } from '../node/finding.ts'
import { blockOf, firewallDropCauses, misroutingOf } from '../why/passage.ts'

/**
 * Returns an error where the firewall stops packets, a warning where that is not known, and a note where a rule drops
 * some packets on purpose.
 */
export function firewallFindings(flows: readonly Flow[], ruleset: HostRuleset): Finding[] {
  return firewallDropCauses(flows, ruleset).flatMap((dropCause) =>
    onePerCause(dropCause.flows, () => ['', findingOf(dropCause, ruleset)]),
  )
}

function findingOf(dropCause: FirewallCause, ruleset: HostRuleset): Finding {
  const { kind, cause, remedy, rule, isRedirection, flows, opening } = dropCause
  const [flow] = flows
  if (kind === 'fault') {
    const ofRule = rule && { rule: describeRule(rule), ...(isRedirection && { isRedirection }) }
    const appliesTo = (packet: DescribedPacket) => isStoppedBy(rule, 'dropped', ruleset, packet)
    return { ...error(cause, opening ?? remedy), ...ofRule, prediction: { flows, appliesTo } }
  }
  if (kind === 'intended') return note(cause, remedy)
  if (kind === 'unread') return unreadable(`firewall: ${cause}`)
  const client = flow!.kind === 'store' || flow!.isRelayed ? 'another host' : 'a pod'
  const node = flow!.peer ?? placeholder('NODE')
  const test =
    flow!.kind === 'tunnel'
      ? step('Test the tunnel.', sh`flannelette ping ${node}`)
      : `Test a connection from ${client}.`
  const appliesTo = (packet: DescribedPacket) => isStoppedBy(rule, 'unknown', ruleset, packet)
  return {
    ...warning(cause, steps(test, prefixed('If the test fails, ', opening ?? remedy))),
    prediction: { flows, appliesTo, test },
  }
}

/** A redirected probe may get a response from elsewhere, so a redirection cannot be refuted. */
function isStoppedBy(
  rule: RuleName | undefined,
  kind: 'dropped' | 'unknown',
  ruleset: HostRuleset,
  packet: DescribedPacket,
): boolean {
  const stop = blockOf(ruleset, [packet])
  return stop?.kind === kind && isDeepStrictEqual(stop.rule, rule)
}

/** Returns whether the rules and routes that have decided for a flow select the packet too. */
function takesSameRoute(packet: DescribedPacket, { routing }: Flow): boolean {
  const selects = ({ rule, entry }: RouteDecision, { destination = '', ...rest }: DescribedPacket) => {
    const query = { ...routing!.query, packet: { ...rest, destination } }
    return (
      (rule === null || rulesFor(query, [rule]).length > 0) && (entry === undefined || covers(entry.dst, destination))
    )
  }
  return selects(routing!, packet) && (routing!.reverse === null || selects(routing!.reverse, reversed(packet)))
}

/**
 * Returns an error where the kernel routes packets wrongly, and a warning where it may.
 * @param responses by public address, whether a probed peer answers through the tunnel
 */
export function routeFindings(
  flows: readonly Flow[],
  responses: ReadonlyMap<string | undefined, boolean> = new Map(),
): Finding[] {
  // Of the peers behind one detour, the first decides.
  const inOrder = [true, false, undefined].flatMap((response) =>
    flows.filter(({ peer }) => responses.get(peer) === response),
  )
  const isEncrypted = flows.some(({ isAuthenticated }) => isAuthenticated)
  return onePerCause(inOrder, (flow) => {
    const found = misroutingOf(flow)
    if (found === null) return null
    const { effect, rule, cause, remedy } = found
    const routeBack = flow.kind === 'tunnel' ? flow.routing?.reverse?.route : null
    const key = `${flow.kind} ${flow.packet.family} ${effect} ${rule?.priority} ${flow.routing?.route ?? routeBack ?? null}`
    if (effect === 'unknown') return [key, warning(cause, remedy)]
    // Packets that bypass an encrypted tunnel are a fault even if they arrive.
    if (isEncrypted && flow.kind === 'pods') return [key, error(cause, remedy)]
    const prediction = { flows: [flow], appliesTo: takesSameRoute }
    if (effect === 'lost') return [key, { ...error(cause, remedy), prediction }]
    if (responses.get(flow.peer) === false) return [key, error(`${cause}; the peer does not answer`, remedy)]
    return [key, { ...warning(cause, remedy), prediction }]
  })
}

/** Keeps the first finding for each key, and counts the other peers that it affects. Errors come first. */
export function onePerCause(
  flows: readonly Flow[],
  evaluate: (flow: Flow) => readonly [key: string, finding: Finding] | null,
): Finding[] {
  const causes = new Map<string, { finding: Finding; family: string; peers: Set<string | undefined> }>()
  for (const flow of flows) {
    const [key, finding] = evaluate(flow) ?? []
    if (key === undefined || finding === undefined) continue
    const first = causes.get(key) ?? { finding, family: flow.packet.family, peers: new Set() }
    // A peer has an address in each family, and counts once.
    if (first.family === flow.packet.family && flow.kind !== 'local') first.peers.add(flow.peer)
    const { prediction } = first.finding
    if (prediction !== undefined && !prediction.flows.includes(flow)) {
      first.finding = { ...first.finding, prediction: { ...prediction, flows: [...prediction.flows, flow] } }
    }
    causes.set(key, first)
  }
  const findings = [...causes.values()].map(({ finding, peers }) => {
    if (peers.size <= 1 || finding.remedy === null) return finding
    return { ...finding, message: `${finding.message}; the same for ${pluralize(peers.size - 1, 'other peer')}` }
  })
  return findings.sort((a, b) => Number(b.severity === 'error') - Number(a.severity === 'error'))
}
