// Would a packet pass the routes and the firewall of one host, and if not, why? The walk asks for one packet at each stack, and
// the checks of `doctor` ask for all flows of a node (host/flows.ts) at once.
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { duplicateAddressFault } from '../../host/faults/devices.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { misroutingFault, reversePathFault, routeGetCommand } from '../../host/faults/routes.ts'
import { type FirewallCause, findDropCauses } from '../../host/firewall/remedy/drop-causes.ts'
import type { HostRuleset, RuleName } from '../../host/firewall/verdict/ruleset.ts'
import { evaluatePacket } from '../../host/firewall/verdict/verdict.ts'
import { arrivalOf, type Flow, hasExpectedRoute } from '../../host/flows.ts'
import { askingOnce, routeQueryOf } from '../../host/kernel-queries.ts'
import { type DescribedPacket, describePacket, reversed } from '../../host/packet.ts'
import type { PolicyRule } from '../../host/routes/policy-rules.ts'
import { leadsTo, type PacketRoute, type RouteDecision } from '../../host/routes/route-lookup.ts'
import { FAMILY_TOOLS } from '../node/family.ts'
import type { Stack } from './stack.ts'

type RoutingHost = Pick<Stack, 'rules' | 'ruleset' | 'kernel'>

interface RouteOptions {
  readonly reverse?: RouteDecision | null
  /** The source that a rule gives the packet before it is routed. */
  readonly source?: string | undefined
  readonly boundDevice?: string | undefined
}

/** Returns the route of a packet, and the packet as the firewall sees it on that route. */
export async function routeOnHost<Packet extends DescribedPacket>(
  host: RoutingHost,
  packet: Packet,
  { reverse = null, source = packet.source, boundDevice }: RouteOptions = {},
): Promise<{ packet: Packet; routing: PacketRoute }> {
  const marked = routeQueryOf(host, packet)
  const query = { ...marked, packet: { ...marked.packet, source }, boundDevice }
  const routing = { ...(await host.kernel.route(query)), query, reverse }
  return { packet: { ...packet, outputDevice: routing.hops[0]?.device ?? packet.outputDevice }, routing }
}

/**
 * Routes each flow that has an expected route. The flows run concurrently, so any number of them needs two batches of `ip`.
 * @throws FlanneletteError `host-command`
 */
export function routeFlows({ rules, ruleset, kernel }: RoutingHost, flows: readonly Flow[]): Promise<Flow[]> {
  // The route back to the source of one flow is the route of the opposite flow.
  const host = { rules, ruleset, kernel: askingOnce(kernel) }
  const routeFlow = async (flow: Flow): Promise<Flow> => {
    const reverse = flow.packet.direction === 'output' ? null : (await routeOnHost(host, reversed(flow.packet))).routing
    return { ...flow, ...(await routeOnHost(host, arrivalOf(flow, reverse), { reverse })) }
  }
  return Promise.all(flows.map((flow) => (hasExpectedRoute(flow) ? routeFlow(flow) : flow)))
}

export interface Misrouting extends HostFault {
  /** `detour`: tunnel packets take another path than that of the underlay interface, which may reach the peer. */
  readonly effect: 'lost' | 'detour' | 'unknown'
  /** The policy rule that causes it; `null` for another cause. */
  readonly rule: PolicyRule | null
}

/** Returns what is wrong wherever the packet should go: its mark is not known, or the kernel refuses its source. */
export function arrivalFault(routing: PacketRoute, sender: 'a peer' | 'a pod', podNetwork?: string): Misrouting | null {
  const { query, hops, reverse } = routing
  if (query.mark === undefined) {
    const cause = `the route of ${describePacket(query.packet)} is not known: it depends on a mark that the firewall may set`
    const remedy = steps(
      step(
        'List the marks that the policy rules use.',
        sh`ip ${query.packet.family === 'ipv6' ? ['-6'] : []} rule show`,
      ),
      step('Look up the route for each mark.', routeGetCommand(query, 'mark', placeholder('MARK'))),
    )
    return { effect: 'unknown', rule: null, cause, remedy }
  }
  if (hops.length === 0 && reverse?.entry?.type === 'local') {
    return { effect: 'lost', rule: null, ...duplicateAddressFault(query.packet.source!, sender, reverse.entry.dev) }
  }
  const filtered = reversePathFault(routing, podNetwork)
  return filtered && { effect: 'lost', rule: reverse!.rule, ...filtered }
}

/** Returns `null` for a flow that takes the expected route, or that was not routed. */
export function misroutingOf(flow: Flow): Misrouting | null {
  const { kind, packet, expected, routing, network, usesAnyUplink } = flow
  if (routing === undefined || expected === undefined) return null
  const atArrival = arrivalFault(routing, kind === 'tunnel' ? 'a peer' : 'a pod', network)
  if (atArrival !== null) return atArrival
  const { hops, route, rule, query } = routing
  if (hops.length === 0 && route === null && rule === null && packet.direction === 'forward') {
    const setting = FAMILY_TOOLS[packet.family].forwarding
    const remedy = steps(
      step('Check that forwarding is on.', sh`sysctl ${setting}`),
      step('Check the route.', routeGetCommand(query)),
    )
    return { effect: 'lost', rule, cause: `the kernel does not forward ${describePacket(packet)}`, remedy }
  }
  const leavesHost = kind === 'tunnel' && packet.direction === 'output' && hops.length > 0
  const isExpected = (leavesHost && usesAnyUplink) || leadsTo(routing, expected)
  if (isExpected && !(leavesHost && rule !== null)) return null
  const fault = misroutingFault(routing, isExpected ? null : expected, flow)
  return { effect: leavesHost ? 'detour' : 'lost', rule, ...fault }
}

/** Returns everything in the firewall that stops the flows, each with its remedy. Faults come first. */
export function firewallDropCauses(flows: readonly Flow[], ruleset: HostRuleset): FirewallCause[] {
  // The kernel chooses the source of a packet from this host to a pod, so only the route of such a flow is known.
  const complete = flows.filter(({ kind, packet }) => kind !== 'pods' || packet.direction === 'forward')
  return findDropCauses(complete, ruleset)
}

export interface FirewallBlock {
  readonly rule: RuleName
  /** `unknown` if the rule may or may not stop the packet. */
  readonly kind: 'dropped' | 'redirected' | 'unknown'
  readonly isReply: boolean
  /** True if the client gets a TCP response where the rule applies: a reset, or that of another destination. */
  readonly responds: boolean
}

/** Returns the first rule that is certain to stop one of the packets, else one that may. */
export function blockOf(ruleset: HostRuleset, packets: readonly DescribedPacket[]): FirewallBlock | undefined {
  const stops = packets.flatMap((packet): FirewallBlock[] => {
    const { verdict, stop, isRedirection } = evaluatePacket(ruleset, packet)
    if (stop === null || verdict.kind === 'accepted' || verdict.kind === 'unread') return []
    const responds = isRedirection || stop.rule.rejectsWithReset === true
    return [{ rule: stop.rule, kind: verdict.kind, isReply: packet.state === 'established', responds }]
  })
  return stops.find(({ kind }) => kind !== 'unknown') ?? stops[0]
}
