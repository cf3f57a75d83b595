// Checks the ports that Docker, Podman and `hostPort` publish. Only another machine could try them, so the rules decide. Pure.
import { formatAddress, formatPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { type NatTarget, targetsByRule } from '../../host/firewall/verdict/destination-nat.ts'
import { OUTSIDE_ADDRESSES } from '../../host/flows.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { ConnectionRow, ConnectionVerdict } from '../doctor/connection.ts'
import { carriedNetworks } from '../doctor/family.ts'
import {
  type ConnectionEnds,
  describeStop,
  firstPacket,
  openingCommand,
  policyVerdict,
  roundTrip,
  ruleAdvice,
  stopOf,
} from './firewall.ts'
import type { TestedNode } from './plan.ts'

/** For each family and protocol. */
const MAX_PORTS = 16
/** Operators restrict a published port in these chains, or by its number or the client's address. */
const RESTRICTION = /^(DOCKER-USER|ufw6?-(user|docker))|dport|dstport|proto-dst|--match-set|(-s|saddr) /

export function checkPublishedPorts(node: TestedNode): ConnectionRow[] {
  const peers = node.view.peers.flatMap(({ publicIp, publicIpv6 }) => [publicIp, publicIpv6 ?? publicIp])
  return carriedNetworks(node).flatMap(({ family, subnet, underlayAddress }) => {
    if (subnet === undefined || familyOf(underlayAddress) !== family) return []
    const source = peers.find((address) => familyOf(address) === family) ?? OUTSIDE_ADDRESSES[family]
    return (['tcp', 'udp'] as const).flatMap((protocol) => {
      const ends = { protocol, source, destination: formatAddress(underlayAddress), port: undefined }
      return targetsByRule(node.ruleset, firstPacket(node, ends))
        .filter((target) => covers(formatPrefix(subnet), target.address) && hostPortOf(target) !== undefined)
        .slice(0, MAX_PORTS)
        .map((target) => checkPort(node, { ...ends, port: hostPortOf(target) }, target))
    })
  })
}

function hostPortOf({ rule }: NatTarget): number | undefined {
  const digits = /dports? (\d+)/.exec(rule.text)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

function checkPort(node: TestedNode, ends: ConnectionEnds, target: NatTarget): ConnectionRow {
  const { source, destination, protocol, port } = ends
  const translated = { ...target, port: target.port ?? port }
  const bridge = roundTrip(node, ends, translated)[0]?.outputDevice ?? null
  const names = { from: 'other machines', to: `the published port ${port}/${protocol}` }
  return { path: 'published', bridge, ...names, source, destination, ...portVerdict(node, ends, translated) }
}

function portVerdict(node: TestedNode, ends: ConnectionEnds, target: NatTarget): ConnectionVerdict {
  const packets = roundTrip(node, ends, target)
  const device = packets[0]?.inputDevice
  const setting = `net/ipv4/conf/${device}/forwarding`
  if (familyOf(ends.destination) === 'ipv4' && node.settings.get(setting) === '0') {
    return closed(`forwarding is off for ${device}`, shellCommand('sysctl', '-w', `${setting}=1`))
  }
  const stop = stopOf(node, packets)
  if (stop === undefined) return { result: 'works', reason: 'according to the rules' }
  const ofPolicy = policyVerdict(stop)
  if (ofPolicy !== null) return ofPolicy
  const reason = describeStop(stop, ends.protocol)
  if (stop.kind === 'unknown') return { result: 'unknown', reason }
  if (!stop.isReply && RESTRICTION.test(`${stop.rule.chain} ${stop.rule.text}`)) return { result: 'denied', reason }
  return closed(reason, openingCommand(node, 'published', packets) ?? ruleAdvice(stop.rule))
}

/** The operator may have closed the host to other machines on purpose. */
function closed(reason: string, remedy: string): ConnectionVerdict {
  return { result: 'fails', reason, fault: { severity: 'warning', isCauseKnown: true, remedy } }
}
