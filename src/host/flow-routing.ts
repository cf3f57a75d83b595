// The routes that the kernel gives the flows of a node, and the cause and remedy of a wrong one.
import { parseIpv6 } from '../../dataplane/index.ts'
import { shellCommand } from '../base/shell-command.ts'
import { duplicateAddressFault } from './faults/devices.ts'
import type { HostFault } from './faults/fault.ts'
import { misroutingRemedy } from './faults/routes.ts'
import type { HostRuleset } from './firewall/verdict/ruleset.ts'
import { routingMark } from './firewall/verdict/verdict.ts'
import { type Flow, type FlowRouting, reversed } from './flows.ts'
import { type DescribedPacket, describePacket } from './packet.ts'
import type { PolicyRule, RouteQuery } from './routes/policy-rules.ts'
import {
  describeDecision,
  describeHop,
  type Hop,
  lookUpRoutes,
  queryWords,
  type RouteDecision,
} from './routes/route-lookup.ts'
import { deviceSysctl } from './sysctl.ts'

/**
 * Asks the kernel for the route of each flow that has an expected one.
 * @param ruleset the firewall, which may mark packets before they are routed
 * @throws FlanneletteError `host-command`
 */
export async function routeFlows(
  flows: readonly Flow[],
  rules: readonly PolicyRule[],
  ruleset: HostRuleset,
): Promise<Flow[]> {
  const queryOf = (packet: DescribedPacket): RouteQuery => {
    const readsMark = rules.some(({ family, fwmark }) => family === packet.family && fwmark !== undefined)
    return {
      packet: { ...packet, destination: packet.destination! },
      mark: readsMark ? routingMark(ruleset, packet) : 0,
    }
  }
  // The mark of a reply depends on its connection: only first packets are routed.
  const asked = flows.filter(({ expected, packet }) => expected !== undefined && packet.state === 'new')
  const arriving = asked.filter(({ packet }) => packet.direction !== 'output')
  const replies = await lookUpRoutes(
    arriving.map(({ packet }) => queryOf(reversed(packet))),
    rules,
  )
  const reverses = new Map(arriving.map((flow, index) => [flow, replies[index]!]))
  const queries = asked.map((flow) => queryOf(arrivalOf(flow, reverses.get(flow))))
  const decisions = await lookUpRoutes(queries, rules)
  const routed = new Map(
    asked.map((flow, index): [Flow, Flow] => {
      const query = queries[index]!
      const routing = {
        ...decisions[index]!,
        query,
        reverse: reverses.get(flow) ?? null,
        isMarkUnknown: query.mark === undefined,
      }
      const outputDevice = routing.hops[0]?.device ?? flow.packet.outputDevice
      return [flow, { ...flow, packet: { ...query.packet, outputDevice }, routing }]
    }),
  )
  return flows.map((flow) => routed.get(flow) ?? flow)
}

/** Completes a packet with what the route to its source shows. */
function arrivalOf({ packet, usesAnyUplink }: Flow, reverse: RouteDecision | undefined): DescribedPacket {
  const devices = reverse?.hops.map(({ device }) => device) ?? []
  if (devices.length === 0) return packet
  // Packets to an address on the loopback device arrive on the interface that leads to their sender.
  const followsRoute = packet.inputDevice === 'lo' || (usesAnyUplink && reverse?.rule === null)
  const inputDevice = followsRoute ? devices[0] : packet.inputDevice
  return { ...packet, inputDevice, hasReversePath: devices.includes(inputDevice ?? '') }
}

/** Returns whether a packet that takes the route always reaches this hop; without a gateway, any gateway will do. */
function leadsTo({ hops }: RouteDecision, expected: Hop): boolean {
  const valueIn = (address: string | null) => parseIpv6(address ?? '') ?? address
  const isExpected = ({ device, gateway }: Hop) =>
    device === expected.device && (expected.gateway === null || valueIn(gateway) === valueIn(expected.gateway))
  return hops.length > 0 && hops.every(isExpected)
}

export interface Misrouting {
  /** `detour`: tunnel packets take another path than that of the underlay interface, which may reach the peer. */
  readonly effect: 'lost' | 'detour' | 'unknown'
  /** The policy rule that causes it; `null` for another cause. */
  readonly rule: PolicyRule | null
  /** What happens to which packet, as a clause. */
  readonly cause: string
  readonly remedy: string
}

/** Returns `null` for a flow that takes the expected route, or that was not routed. */
export function misroutingOf(flow: Flow): Misrouting | null {
  const { kind, packet, expected, routing } = flow
  if (routing === undefined || expected === undefined) return null
  const { hops, rule, reverse } = routing
  const what = describePacket(packet)
  const ip = packet.family === 'ipv6' ? ['ip', '-6'] : ['ip']
  const withoutPorts = { ...routing.query.packet, sourcePort: undefined, destinationPort: undefined }
  const shown = packet.hasSamplePorts ? withoutPorts : routing.query.packet
  const query = [...ip, 'route', 'get', ...queryWords({ ...routing.query, packet: shown })]
  const ask = shellCommand(...query)
  if (routing.isMarkUnknown) {
    const cause = `the route of ${what} is not known: it depends on a mark that the firewall may set`
    const remedy = `try the marks of ${shellCommand(...ip, 'rule', 'show')}: ${shellCommand(...query, 'mark', 'MARK')}`
    return { effect: 'unknown', rule: null, cause, remedy }
  }
  const duplicate = duplicateAddressOf(flow, routing)
  if (duplicate !== null) return { effect: 'lost', rule: null, cause: duplicate.cause, remedy: duplicate.remedy }
  if (hops.length === 0 && packet.hasReversePath === false && packet.family === 'ipv4' && reverse !== null) {
    const cause = `rp_filter discards ${what} on ${packet.inputDevice}: the reply ${describeDecision(reverse)}`
    const setting = deviceSysctl('ipv4', packet.inputDevice ?? 'all', 'rp_filter')
    return {
      effect: 'lost',
      rule: reverse.rule,
      cause,
      remedy: `correct the route of the reply, or: ${shellCommand('sysctl', '-w', `${setting}=2`)}`,
    }
  }
  if (hops.length === 0 && routing.route === null && rule === null && packet.direction === 'forward') {
    const setting = packet.family === 'ipv4' ? 'net.ipv4.ip_forward' : 'net.ipv6.conf.all.forwarding'
    return {
      effect: 'lost',
      rule,
      cause: `the kernel does not forward ${what}`,
      remedy: `check forwarding and the route: ${shellCommand('sysctl', setting)}; ${ask}`,
    }
  }
  const leavesHost = kind === 'tunnel' && packet.direction === 'output' && hops.length > 0
  const isExpected = (leavesHost && flow.usesAnyUplink) || leadsTo(routing, expected)
  if (isExpected && !(leavesHost && rule !== null)) return null
  const cause = `${what} ${describeDecision(routing)}${isExpected || hops.length === 0 ? '' : `, not to ${describeHop(expected)}`}`
  const remedy = misroutingRemedy(routing, { ...routing.query, packet: shown }, flow.network)
  return { effect: leavesHost ? 'detour' : 'lost', rule, cause, remedy }
}

/** Returns the fault if the kernel discards a packet because its source is an address of this host. */
function duplicateAddressOf({ kind, packet }: Flow, routing: FlowRouting): HostFault | null {
  if (routing.hops.length > 0) return null
  const entry = routing.reverse?.entry
  if (entry?.type !== 'local') return null
  return duplicateAddressFault(packet.source!, kind === 'tunnel' ? 'a peer' : 'a pod', entry.dev)
}
