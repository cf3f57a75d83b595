// What the firewall of this host does to a connection, according to `why`, and the remedy if it stops one.

import { formatPrefix } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import type { Remedy } from '../../../base/remedy.ts'
import { openingSteps } from '../../../host/firewall/remedy/drop-causes.ts'
import { ownerOf } from '../../../host/firewall/remedy/owners.ts'
import { reachableRules, ruleMatches } from '../../../host/firewall/verdict/reachable-rules.ts'
import { describeRule, type RuleName } from '../../../host/firewall/verdict/ruleset.ts'
import { CLIENT_PORT, POD_PORT } from '../../../host/flows.ts'
import { linkWithAddress } from '../../../host/links.ts'
import { type DescribedPacket, expectedReply, type NeededPacket } from '../../../host/packet.ts'
import { DISCARD_PORT } from '../../../host/probe/probe.ts'
import { carriedNetworks } from '../../node/family.ts'
import { blockOf, type FirewallBlock, firewallDropCauses } from '../../why/passage.ts'
import { firewallPassages, packetOf } from '../../why/question.ts'
import { fails, type ProbeVerdict, unknown } from './connection-row.ts'
import type { PlannedConnection, TestedNode } from './plan.ts'

export interface ConnectionEnds {
  readonly protocol: 'tcp' | 'udp'
  readonly source: string
  readonly destination: string
  /** `undefined` for any port. */
  readonly port: number | undefined
}

/** A request and its reply as the firewall sees them. It is empty if the request does not meet the firewall. */
export type RoundTrip = readonly DescribedPacket[]

/** Returns the first packet of a connection, before it is translated or routed. */
export function firstPacket(
  node: TestedNode,
  { port, ...ends }: ConnectionEnds,
  inputDevice: string | undefined,
): DescribedPacket {
  let direction: DescribedPacket['direction'] = 'forward'
  if (linkWithAddress(node, ends.destination)) direction = 'input'
  if (linkWithAddress(node, ends.source)) direction = 'output'
  const headers = { ...ends, family: familyOf(ends.destination), sourcePort: CLIENT_PORT, destinationPort: port }
  return { ...headers, direction, state: 'new', inputDevice, hasReversePath: true }
}

/** Resolves with one round trip for each endpoint of a Service, and with a single one for any other destination. */
export async function roundTrips(node: TestedNode, ends: ConnectionEnds): Promise<RoundTrip[]> {
  const { source, destination, protocol, port = POD_PORT } = ends
  const isToPod = ends.port === undefined || port === DISCARD_PORT
  const passages = await firewallPassages(node, packetOf(source, destination, { [protocol]: port }))
  return passages.map(({ request, reply }) => {
    if (request === undefined) return []
    // A translation takes such a connection away from its destination, so it counts as a stop.
    if (isToPod && request.original !== undefined) return [firstPacket(node, { ...ends, port }, request.inputDevice)]
    return [request, reply ?? expectedReply(request)]
  })
}

/** Returns what stops the connection at each of its endpoints. */
export function findBlock(node: TestedNode, trips: readonly RoundTrip[]): FirewallBlock | undefined {
  const blocks = trips.map((packets) => blockOf(node.ruleset, packets))
  if (blocks.includes(undefined)) return undefined
  return blocks.find((block) => block?.kind === 'unknown') ?? blocks[0]
}

/** Returns the verdict for a rule that keeps, or may keep, a packet from the translation that it needs; else `null`. */
export function bypassVerdict(
  { ruleset }: TestedNode,
  packets: readonly DescribedPacket[],
  certainty: 'certain' | 'possible' = 'certain',
): ProbeVerdict | null {
  const bypassing = reachableRules(ruleset, ({ table, chain, actions = [] }) => {
    const bypassesNat = actions.includes('notrack') || (table === 'nat' && actions.includes('accept'))
    return bypassesNat && !/INPUT|OUTPUT|POST/i.test(chain)
  })
  const rule = bypassing.find((candidate) =>
    packets.some((packet) => ruleMatches(candidate, packet) ?? certainty === 'possible'),
  )?.name
  if (rule === undefined) return null
  const reason = `${describeRule(rule)} ${certainty === 'certain' ? 'exempts' : 'may exempt'} its packets from NAT`
  const verdict = fails(reason, ruleRemedy(rule), { severity: 'warning' })
  return certainty === 'certain' ? verdict : { ...verdict, result: 'unknown' }
}

export function describeBlock({ rule, kind, isReply }: FirewallBlock, protocol: string): string {
  const verb = { dropped: 'drops', redirected: 'redirects', unknown: 'may stop' }[kind]
  return `${describeRule(rule)} ${verb} the ${protocol.toUpperCase()} ${isReply ? 'reply' : 'request'}`
}

/** Returns the verdict for a rule that keeps pods apart on purpose; `null` for any other rule. */
export function policyVerdict({ rule, kind }: FirewallBlock): ProbeVerdict | null {
  const owner = ownerOf(rule)
  if (!owner?.purpose?.isPolicy) return null
  const policy = `a network policy of ${owner.name}`
  return kind === 'unknown' ? unknown(`${policy} may deny it`) : { result: 'denied', reason: policy }
}

/** Returns the verdict for a rule that is certain to stop the connection. */
export async function stoppedVerdict(
  node: TestedNode,
  { path, client }: PlannedConnection,
  ends: ConnectionEnds,
  block: FirewallBlock,
): Promise<ProbeVerdict> {
  const ofPolicy = policyVerdict(block)
  if (ofPolicy !== null) return ofPolicy
  const reason = describeBlock(block, ends.protocol)
  // Pods need no port of their host. The path `host` tests the link to a pod.
  const isOptional = path === 'gateway'
  if (isOptional && !block.isReply) return { result: 'denied', reason }
  const isService = ends.port !== DISCARD_PORT
  const packets = (await roundTrips(node, isService ? ends : { ...ends, port: undefined })).flat()
  if (!isService && (blockOf(node.ruleset, packets)?.kind ?? 'unknown') === 'unknown') {
    return unknown(`${reason} of the probe, but not those of all ports`)
  }
  const isForPods = client !== undefined && !isOptional
  const kindBetweenPods = path === 'peer' ? 'pods' : 'local'
  const command = isForPods ? openingCommand(node, isService ? 'service' : kindBetweenPods, packets) : null
  const severity = command === null ? 'warning' : 'error'
  return fails(reason, command ?? ruleRemedy(block.rule), { severity, place: 'firewall' })
}

/** Returns the step that lets the packets pass; `null` if there is none, as for a rule that singles out one pod. */
export function openingCommand(
  node: TestedNode,
  kind: NeededPacket['kind'],
  packets: readonly DescribedPacket[],
): Remedy | null {
  const carried = carriedNetworks(node).find(({ family }) => family === packets[0]?.family)
  const requests = packets.filter(({ state }) => state === 'new')
  const flows = requests
    .flatMap((request) => [request, expectedReply(request)])
    .map((packet) => ({ kind, network: carried && formatPrefix(carried.network), packet }))
  const faults = firewallDropCauses(flows, node.ruleset).filter((dropCause) => dropCause.kind === 'fault')
  return openingSteps(faults) || null
}

export function ruleRemedy(rule: RuleName): Remedy {
  const owner = ownerOf(rule)
  if (owner?.purpose !== undefined) return owner.purpose.remedy
  const action = owner
    ? `allow these packets in the settings of ${owner.name}`
    : `change that rule in the chain ${rule.chain}`
  return `Unless that is intended, ${action}.`
}
