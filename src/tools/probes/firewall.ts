// What the firewall of this host does to a connection, according to the model of its rules. Pure.
import { formatPrefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { findObstacles } from '../../host/firewall/remedy/obstacles.ts'
import { ownerOf } from '../../host/firewall/remedy/owners.ts'
import { destinationTargets, type NatTarget } from '../../host/firewall/verdict/destination-nat.ts'
import { reachableRules, ruleMatches } from '../../host/firewall/verdict/reachable-rules.ts'
import { describeRule, type RuleName } from '../../host/firewall/verdict/ruleset.ts'
import { judgePacket } from '../../host/firewall/verdict/verdict.ts'
import { filtersBridged, LOCAL_PORTS, POD_PORT, reversed } from '../../host/flows.ts'
import { linkWithAddress } from '../../host/links.ts'
import type { DescribedPacket, NeededPacket } from '../../host/packet.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { DISCARD_PORT } from '../../host/tcp-probe.ts'
import type { ConnectionVerdict } from '../doctor/connection.ts'
import { carriedNetworks } from '../doctor/family.ts'
import type { PlannedConnection, TestedNode } from './plan.ts'

export interface ConnectionEnds {
  readonly protocol: 'tcp' | 'udp'
  readonly source: string
  readonly destination: string
  /** `undefined` for any port. */
  readonly port: number | undefined
}

export interface FirewallStop {
  readonly rule: RuleName
  /** `unknown` if the rule may or may not stop the packet. */
  readonly kind: 'dropped' | 'redirected' | 'unknown'
  readonly isReply: boolean
  /** True if the client gets a TCP response where the rule applies: a reset, or that of another destination. */
  readonly responds: boolean
}

/** Endpoints of a Service that are evaluated. */
const MAX_ENDPOINTS = 8

/** Returns the first packet of a connection, before any translation. */
export function firstPacket(node: TestedNode, { port, ...ends }: ConnectionEnds): DescribedPacket {
  let direction: DescribedPacket['direction'] = 'forward'
  if (linkWithAddress(node, ends.destination)) direction = 'input'
  if (linkWithAddress(node, ends.source)) direction = 'output'
  return {
    ...ends,
    family: familyOf(ends.destination),
    direction,
    state: 'new',
    sourcePort: LOCAL_PORTS[0],
    destinationPort: port,
    inputDevice: deviceTowards(node, ends.source),
    outputDevice: deviceTowards(node, ends.destination),
    hasReversePath: true,
  }
}

function deviceTowards({ routes }: TestedNode, address: string): string | undefined {
  const lengthOf = (prefix: string) => (prefix === 'default' ? 0 : (parseIpPrefix(prefix)?.length ?? 128))
  const covering = routes[familyOf(address)].filter(({ dst }) => covers(dst, address))
  return covering.toSorted((a, b) => lengthOf(b.dst) - lengthOf(a.dst))[0]?.dev
}

/** Returns request and reply as the firewall sees them; none if a bridge switches them past it. */
export function roundTrip(node: TestedNode, ends: ConnectionEnds, target?: NatTarget): DescribedPacket[] {
  const { destination, port } = ends
  const request = firstPacket(node, target ? { ...ends, destination: target.address, port: target.port } : ends)
  const ports = { sourcePort: request.destinationPort, destinationPort: request.sourcePort }
  const reply: DescribedPacket = { ...reversed(request), ...ports, state: 'established' }
  if (target !== undefined) {
    const original = { destination, destinationPort: port, isLocal: linkWithAddress(node, destination) !== undefined }
    return [
      { ...request, original },
      { ...reply, restored: { source: destination, sourcePort: port } },
    ]
  }
  const isSwitched = request.direction === 'forward' && request.inputDevice === request.outputDevice
  return isSwitched && !filtersBridged(node, request.inputDevice, request.family) ? [] : [request, reply]
}

/** Returns the first rule that is certain to stop one of the packets, else one that may. */
export function stopOf({ ruleset }: TestedNode, packets: readonly DescribedPacket[]): FirewallStop | undefined {
  const stops = packets.flatMap((packet): FirewallStop[] => {
    const { verdict, stop, isRedirection } = judgePacket(ruleset, packet)
    if (stop === null || verdict.kind === 'accepted' || verdict.kind === 'unread') return []
    const responds = isRedirection || /tcp.reset/.test(stop.rule.text)
    return [{ rule: stop.rule, kind: verdict.kind, isReply: packet.state === 'established', responds }]
  })
  return stops.find(({ kind }) => kind !== 'unknown') ?? stops[0]
}

/** Returns one round trip for each endpoint of a Service, and a single one for any other destination. */
export function roundTrips(node: TestedNode, ends: ConnectionEnds): DescribedPacket[][] {
  const targets = ends.port === DISCARD_PORT ? [] : destinationTargets(node.ruleset, firstPacket(node, ends))
  if (targets.length === 0) return [roundTrip(node, ends)]
  return targets.slice(0, MAX_ENDPOINTS).map((target) => roundTrip(node, ends, target))
}

/** Returns what stops the connection at each of its endpoints. */
export function findStop(node: TestedNode, ends: ConnectionEnds): FirewallStop | undefined {
  const stops = roundTrips(node, ends).map((packets) => stopOf(node, packets))
  if (stops.includes(undefined)) return undefined
  return stops.find((stop) => stop?.kind === 'unknown') ?? stops[0]
}

/** `TABLE CHAIN RULE` of a rule that turns off connection tracking, or ends a chain for NAT early. */
const NAT_BYPASS = /notrack|^nat .*-j ACCEPT$/i

/** Returns the verdict for a rule that keeps, or may keep, a packet from the translation that it needs; else `null`. */
export function bypassVerdict(
  { ruleset }: TestedNode,
  packets: readonly DescribedPacket[],
  certainty: 'certain' | 'possible' = 'certain',
): ConnectionVerdict | null {
  const rule = reachableRules(ruleset).find((candidate) => {
    const { table, chain, text } = candidate.name
    if (/INPUT|OUTPUT|POST/i.test(chain) || !NAT_BYPASS.test(`${table} ${chain} ${text}`)) return false
    return packets.some((packet) => ruleMatches(candidate, packet) ?? certainty === 'possible')
  })?.name
  if (rule === undefined) return null
  const fault = { severity: 'warning', isCauseKnown: true, remedy: ruleAdvice(rule) } as const
  if (certainty === 'possible') {
    return { result: 'unknown', reason: `${describeRule(rule)} may exempt its packets from NAT`, fault }
  }
  return { result: 'fails', reason: `${describeRule(rule)} exempts its packets from NAT`, fault }
}

export function describeStop({ rule, kind, isReply }: FirewallStop, protocol: string): string {
  const verb = { dropped: 'drops', redirected: 'redirects', unknown: 'may stop' }[kind]
  return `${describeRule(rule)} ${verb} the ${protocol.toUpperCase()} ${isReply ? 'reply' : 'request'}`
}

/** Returns the verdict for a rule that keeps pods apart on purpose; `null` for any other rule. */
export function policyVerdict({ rule, kind }: FirewallStop): ConnectionVerdict | null {
  const owner = ownerOf(rule)
  if (!owner?.purpose?.isPolicy) return null
  const policy = `a network policy of ${owner.name}`
  return kind === 'unknown'
    ? { result: 'unknown', reason: `${policy} may deny it` }
    : { result: 'denied', reason: policy }
}

/** Returns the verdict for a rule that is certain to stop the connection. */
export function stoppedVerdict(
  node: TestedNode,
  { path, client }: PlannedConnection,
  ends: ConnectionEnds,
  stop: FirewallStop,
): ConnectionVerdict {
  const ofPolicy = policyVerdict(stop)
  if (ofPolicy !== null) return ofPolicy
  const reason = describeStop(stop, ends.protocol)
  // Pods need no port of their host. The path `host` tests the link to a pod.
  const isOptional = path === 'gateway'
  if (isOptional && !stop.isReply) return { result: 'denied', reason }
  const isService = ends.port !== DISCARD_PORT
  const packets = isService ? roundTrips(node, ends).flat() : roundTrip(node, { ...ends, port: POD_PORT })
  if (!isService && (stopOf(node, packets)?.kind ?? 'unknown') === 'unknown') {
    return { result: 'unknown', reason: `${reason} of the probe, but not those of all ports` }
  }
  const isForPods = client !== undefined && !isOptional
  const kindBetweenPods = path === 'peer' ? 'pods' : 'local'
  const command = isForPods ? openingCommand(node, isService ? 'service' : kindBetweenPods, packets) : null
  const severity = command === null ? 'warning' : 'error'
  return {
    result: 'fails',
    reason,
    fault: { severity, isCauseKnown: true, place: 'firewall', remedy: command ?? ruleAdvice(stop.rule) },
  }
}

/** Returns the line that lets the packets pass; `null` if there is none, as for a rule that singles out one pod. */
export function openingCommand(
  node: TestedNode,
  kind: NeededPacket['kind'],
  packets: readonly DescribedPacket[],
): string | null {
  const carried = carriedNetworks(node).find(({ family }) => family === packets[0]?.family)
  const flows = packets.map((packet) => ({ kind, network: carried && formatPrefix(carried.network), packet }))
  const faults = findObstacles(flows, node.ruleset).filter((obstacle) => obstacle.kind === 'fault')
  return faults.flatMap(({ command }) => command ?? []).join('; ') || null
}

export function ruleAdvice(rule: RuleName): string {
  const owner = ownerOf(rule)
  if (owner?.purpose !== undefined) return owner.purpose.advice
  const action = owner ? `allow these packets in the settings of ${owner.name}` : `change that rule of ${rule.chain}`
  return `unless that is intended, ${action}`
}
