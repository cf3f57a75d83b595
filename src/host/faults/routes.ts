// Faults of routes and policy rules. A remedy never deletes a route that other traffic than that of the overlay may need.
import { formatPrefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { type Command, type Remedy, sh, step, steps, withLastingForm } from '../../base/remedy.ts'
import { shellCommand } from '../../base/shell-command.ts'
import type { LinkInfo, RouteInfo } from '../ip.ts'
import { globalAddresses, isFlannelDevice } from '../links.ts'
import { describePacket, type NeededPacket } from '../packet.ts'
import { isConnected } from '../routes/network-overlap.ts'
import { covers, type PolicyRule, type RouteQuery } from '../routes/policy-rules.ts'
import { describeRoute, hasDefaultMetric, isOurRoute, LAST_RESORT_METRIC } from '../routes/route-entry.ts'
import {
  describeDecision,
  describeHop,
  type Hop,
  type PacketRoute,
  queryWords,
  type RouteDecision,
} from '../routes/route-lookup.ts'
import { deviceSysctl } from '../sysctl.ts'
import { type HostFault, removalRemedy } from './fault.ts'

/** The priorities of the rules with which the kernel starts (ip-rule(8)). */
const STANDARD_RULES = { local: 0, main: 32766 } as const

function ipFor(address: string): string[] {
  return familyOf(address) === 'ipv6' ? ['ip', '-6'] : ['ip']
}

/** A kernel without policy routing lists no rule. */
export function missingRuleFault(
  rules: readonly PolicyRule[],
  address: string,
  table: keyof typeof STANDARD_RULES,
): HostFault | null {
  const ofFamily = rules.filter(({ family }) => family === familyOf(address))
  if (ofFamily.length === 0 || ofFamily.some((rule) => rule.table === table)) return null
  const priority = STANDARD_RULES[table]
  return {
    cause: `the policy rule "${priority}: from all lookup ${table}" is missing`,
    remedy: step('Add the rule again.', sh`${ipFor(address)} rule add priority ${priority} lookup ${table}`),
  }
}

/** Checks the route that the kernel adds with an address of the link. `routes` is the main table of the neighbour's family. */
export function missingLinkRouteFault(
  link: LinkInfo,
  routes: readonly RouteInfo[],
  neighbour: string,
): HostFault | null {
  const { ifname: device, flags, master } = link
  const own = globalAddresses(link).find(
    ({ local, prefixlen }) => local !== neighbour && covers(`${local}/${prefixlen}`, neighbour),
  )
  // A device in a VRF has its routes in another table.
  if (own === undefined || !flags.includes('UP') || master !== undefined) return null
  const prefix = formatPrefix(parseIpPrefix(`${own.local}/${own.prefixlen}`)!)
  const same = routes.filter(({ dst }) => dst === prefix)
  if (same.some(({ dev, gateway }) => dev === device && gateway === undefined)) return null
  // Another interface is on a link with that prefix, and needs its route.
  if (same.some(isConnected)) return null
  const replacement = same.find(hasDefaultMetric)
  const state = replacement === undefined ? 'is missing' : `is replaced by "${describeRoute(replacement)}"`
  return {
    device,
    cause: `the route to ${prefix} on ${device} ${state}`,
    remedy: step('Restore the route.', sh`ip route replace ${prefix} dev ${device} proto kernel src ${own.local}`),
  }
}

/** For an address of the device that the kernel does not route to this host. */
export function missingLocalRouteFault(address: string, device: string): HostFault {
  return {
    device,
    cause: `the route "local ${address} dev ${device}" is missing in the table local`,
    remedy: step('Restore the route.', sh`ip route replace local ${address} dev ${device} table local`),
  }
}

/** Returns the fault if the kernel discards an IPv4 packet whose reply would leave by a different device. */
export function reversePathFault(
  { hops, query: { packet }, reverse }: PacketRoute,
  podNetwork?: string,
): HostFault | null {
  if (hops.length > 0 || packet.hasReversePath !== false || packet.family !== 'ipv4' || reverse === null) return null
  const device = packet.inputDevice ?? 'all'
  const cause = `rp_filter discards ${describePacket(packet)} on ${device}: the reply ${describeDecision(reverse)}`
  if (isFlannelDevice(device)) {
    // With a loose filter the replies would leave unencrypted, and the peer would still drop the requests of local pods.
    const { family, protocol, state, source } = packet
    const reply = { family, protocol, state, direction: 'output', destination: source! } as const
    return { cause, remedy: misroutingRemedy(reverse, { packet: reply }, podNetwork) }
  }
  const setting = deviceSysctl('ipv4', device, 'rp_filter')
  const loosen = step('Or switch rp_filter to loose mode.', sh`sysctl -w ${`${setting}=2`}`)
  return { cause, remedy: steps('Correct the route of the reply.', loosen) }
}

/** For a packet that the kernel discards, or routes wrongly. `expected` is the hop that it misses, if there is one. */
export function misroutingFault(
  routing: PacketRoute,
  expected: Hop | null,
  { network, underlayNetwork }: Pick<NeededPacket, 'network' | 'underlayNetwork'>,
): HostFault {
  const instead = routing.hops.length === 0 || expected === null ? '' : `, not to ${describeHop(expected)}`
  return {
    cause: `${describePacket(routing.query.packet)} ${describeDecision(routing)}${instead}`,
    remedy:
      otherInterfaceRemedy(routing, expected, network) ??
      misroutingRemedy(routing, routing.query, network, underlayNetwork),
  }
}

/** A peer on the link of another interface needs no route: the node has chosen the wrong interface, as Vagrant's guests do. */
function otherInterfaceRemedy(
  { rule, entry, hops, query }: PacketRoute,
  expected: Hop | null,
  podNetwork?: string,
): Remedy | null {
  const [hop] = hops
  const isToPeerHost = podNetwork === undefined && expected !== null && query.packet.direction === 'output'
  if (!isToPeerHost || hop === undefined || rule !== null || entry === undefined || !isConnected(entry)) return null
  // The peer has an address of this host.
  if (entry.type === 'local') return null
  const flag = shellCommand('--iface', hop.device)
  return `If the other nodes are on the link of ${hop.device}, give ${flag} to init or join, or to the daemon. Otherwise, move ${hop.device} to another address range.`
}

/** Returns the command that asks the kernel for the route. It leaves out ports that only stand for any ports. */
export function routeGetCommand({ packet, ...query }: RouteQuery, ...more: (string | Command)[]): Command {
  const shown = packet.hasSamplePorts ? { ...packet, sourcePort: undefined, destinationPort: undefined } : packet
  return sh`${ipFor(packet.destination)} route get ${queryWords({ ...query, packet: shown })} ${more}`
}

/**
 * Returns the remedy for a packet that the kernel discards or sends to the wrong hop.
 * @param podNetwork present if the destination lies in it
 * @param linkNetwork the network of one of the host's links; a rule that diverts one host of it diverts the next peer too
 */
export function misroutingRemedy(
  { rule, entry }: RouteDecision,
  query: RouteQuery,
  podNetwork?: string,
  linkNetwork?: string,
): Remedy {
  const { destination } = query.packet
  const isOnLink = linkNetwork !== undefined && covers(linkNetwork, destination)
  if (rule !== null) return ruleException(rule, podNetwork ?? (isOnLink ? linkNetwork : destination))
  if (entry?.type === 'unreachable' && entry.metric === LAST_RESORT_METRIC) {
    const text =
      'That route keeps pod traffic off the default route. Check that the daemon runs, and that a peer has the subnet.'
    return step(text, sh`flannelette status`)
  }
  const removal = entry && routeRemoval(entry, podNetwork ?? destination)
  return (
    removal ??
    step(
      'Correct the route in the routing table of this host. Then check which route the kernel picks.',
      routeGetCommand(query),
    )
  )
}

function ruleException({ priority, hasUnits }: PolicyRule, range: string): Remedy {
  const add = sh`${ipFor(range)} rule add to ${range} lookup main priority ${Math.max(0, priority - 1)}`
  const now = step('Delete that policy rule, or add an exception in front of it. This command adds the exception.', add)
  if (!hasUnits) return now
  const unit = `route-exception-${range.replace('/', '-')}.service`
  // A network manager may delete the rules that it finds at its start.
  const order = ['[Unit]', 'Wants=network-online.target', 'After=network-online.target']
  const lines = [...order, '[Service]', `ExecStart=${add.line}`, '[Install]', 'WantedBy=multi-user.target']
  const install = sh`printf '%s\\n' ${lines} >${`/etc/systemd/system/${unit}`} && systemctl enable ${unit}`
  return withLastingForm(now, step('Then add the exception at every boot.', install))
}

/** Returns `null` unless another program has added the route, and it leads to a single address or a part of `range`. */
export function routeRemoval(route: RouteInfo, range: string): Remedy | null {
  const { type = 'unicast', dst, gateway, dev, metric, table = 'main' } = route
  const isPart = covers(range, dst) && (dst !== range || !dst.includes('/'))
  if (!isPart || isConnected(route) || isOurRoute(route.protocol)) return null
  const words: (string | number)[] = type === 'unicast' ? [dst] : [type, dst]
  if (gateway !== undefined) words.push('via', gateway)
  if (dev !== undefined) words.push('dev', dev)
  if (metric !== undefined) words.push('metric', metric)
  if (table !== 'main') words.push('table', table)
  return removalRemedy('route', sh`ip route delete ${words}`)
}
