// A packet that no rule translates, although its destination may be a Service. It follows the default route, and is lost.
// A node does not know the range of Services, so the address and the rules have to show it.

import { formatAddress, prefixAround } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { PRIVATE_RANGES } from '../../base/private-ranges.ts'
import { prefixed, sh, step, steps } from '../../base/remedy.ts'
import { namedFew, withPort } from '../../base/text.ts'
import { offsetAddress } from '../../config/subnet-addresses.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { ownerOf } from '../../host/firewall/remedy/owners.ts'
import { describeRule, type HostRuleset, type RuleName } from '../../host/firewall/verdict/ruleset.ts'
import { evaluatePacket } from '../../host/firewall/verdict/verdict.ts'
import { globalAddresses } from '../../host/links.ts'
import { isConnected } from '../../host/routes/network-overlap.ts'
import { covers, type RouteQuery } from '../../host/routes/policy-rules.ts'
import type { RouteDecision } from '../../host/routes/route-lookup.ts'
import { isInCluster } from '../node/node-view.ts'
import { destinationTargets } from './destination-nat.ts'
import { isInPodNetwork, peerWithAddress } from './leases.ts'
import { addressValue, type ImaginedPacket } from './packet.ts'
import type { PacketPath } from './path.ts'
import type { Stack } from './stack.ts'

type Request = RouteQuery['packet']

/** The step of a decision whose text is the whole cause. */
export const SERVICE_STEP = 'service'

/** The defaults of kubeadm, k3s and Kubespray. */
const USUAL_RANGES = ['10.96.0.0/12', '10.43.0.0/16', '10.233.0.0/18']
const USUAL_LENGTHS = { ipv4: [24, 20, 16], ipv6: [112, 108] } as const
/** Documentation addresses (RFC 5737, RFC 3849), which stand for any other destination. */
const ANY_ADDRESS = { ipv4: '203.0.113.255', ipv6: '2001:db8:ffff::ffff' } as const
const LIST_SERVICES = sh`kubectl get services --all-namespaces`
/** Most rules that are left out to find the cause. Each attempt evaluates the whole firewall. */
const MAX_TRIED_RULES = 32
/** Most addresses of a node that are tried in place of the destination. */
const MAX_TRIED_ADDRESSES = 16

/** For the first packet of a connection to another host, which has kept its destination. */
export function checkUntranslated(path: PacketPath, stack: Stack, packet: Request, route: RouteDecision): void {
  const { destination } = packet
  const { ruleset, view } = stack
  if (isPodOrNode(stack, destination)) return
  const record = path.astrayAt(stack.name, SERVICE_STEP, 'unroutable')
  const isUnroutable = route.route === null && route.rule === null
  const early = { ...ruleset, chains: chainsBeforeRouting(ruleset, packet) }
  const { verdict } = evaluatePacket(early, packet)
  // The step of the firewall names a rule that cannot be decided.
  if (verdict.kind === 'unknown') return
  const bypass = verdict.kind === 'accepted' ? bypassFault(early, packet, verdict.rule) : null
  if (bypass !== null) {
    record.fault(isUnroutable ? 'drop' : 'warn', bypass)
    return
  }
  const otherPorts = otherPortsFault(ruleset, packet)
  path.astrayAt(stack.name, 'nat').fault('warn', otherPorts)
  const isNeighbour = route.entry !== undefined && isConnected(route.entry)
  if (otherPorts !== null || view === null || isNeighbour || ruleset.unread.length > 0) return
  const isUsual = USUAL_RANGES.some((range) => covers(range, destination))
  const hasProxy = hasKubeProxy(ruleset, packet)
  const hasOwnRoute = route.entry !== undefined && route.entry.dst !== 'default'
  const isPrivate = PRIVATE_RANGES.some((range) => covers(range, destination))
  const isLikely = hasProxy
    ? isUsual || isNearApiService(ruleset, packet)
    : isInCluster(stack) && (isUsual || (isPrivate && !hasOwnRoute))
  const fault = missingRulesFault(packet, hasProxy)
  if (isLikely) record.fault(isUnroutable ? 'drop' : 'warn', fault)
  else if (isUsual) record.fault(isUnroutable ? 'drop' : 'suspect', fault)
}

/** For such a packet that the firewall drops. In nftables mode, kube-proxy refuses the ports that a Service does not have. */
export function checkOtherPorts(path: PacketPath, stack: Stack, packet: Request): void {
  if (isPodOrNode(stack, packet.destination)) return
  path.at(stack.name, 'nat').fault('warn', otherPortsFault(stack.ruleset, packet))
}

/** For a port of the host on which no socket listens. In nftables mode, kube-proxy serves a NodePort only on the primary address. */
export function otherAddressFault({ links, ruleset }: Stack, packet: ImaginedPacket): HostFault | null {
  const { family, protocol, destination, destinationPort } = packet
  const targetsAt = (address: string) =>
    destinationTargets(ruleset, { ...packet, direction: 'input', destination: address })
  // A packet that has such a target has arrived without passing its rule.
  if (targetsAt(destination).length > 0) return null
  const served = links
    .flatMap((link) => globalAddresses(link).map(({ local }) => local))
    .filter((address) => familyOf(address) === family)
    .slice(0, MAX_TRIED_ADDRESSES)
    .filter((address) => targetsAt(address).length > 0)
  if (served.length === 0) return null
  const isOfProxy = ownerOf(targetsAt(served[0]!)[0]!.rule)?.name === 'kube-proxy'
  return {
    cause: `the NAT rules serve ${protocol.toUpperCase()} port ${destinationPort} only on ${namedFew(served)}, not on ${destination}`,
    remedy: steps(
      `Connect to ${withPort(served[0]!, destinationPort)} instead.`,
      isOfProxy && `Or add ${destination} to the ranges of kube-proxy's --nodeport-addresses.`,
    ),
  }
}

export function isPodOrNode(stack: Stack, address: string): boolean {
  return isInPodNetwork(stack, address) || peerWithAddress(stack, address) !== undefined
}

function missingRulesFault({ destination, destinationPort }: Request, hasProxy: boolean): HostFault {
  const cause = `no rule translates ${withPort(destination, destinationPort)}, which looks like the address of a Service`
  const checkProxy =
    'Check that kube-proxy is running on this node, and read its log. In k3s, kube-proxy is part of the k3s process.'
  if (!hasProxy) return { cause: `${cause}: the rules of kube-proxy are absent`, remedy: checkProxy }
  const remedy = steps(
    step('Check whether a Service has this address.', LIST_SERVICES),
    prefixed('If the Service exists, ', checkProxy),
  )
  return { cause, remedy }
}

function chainsBeforeRouting({ chains }: HostRuleset, { direction, family }: Request): HostRuleset['chains'] {
  const wanted = direction === 'output' ? 'output' : 'prerouting'
  return chains.filter(({ hook, families }) => hook === wanted && families.includes(family))
}

function hasKubeProxy(ruleset: HostRuleset, packet: Request): boolean {
  return chainsBeforeRouting(ruleset, packet)
    .filter(({ type }) => type === 'nat')
    .some(({ rules }) =>
      rules.some(({ name }) => name.table.endsWith(' kube-proxy') || name.jumpTarget === 'KUBE-SERVICES'),
    )
}

/** Returns whether rules translate more packets to this destination than to any address, as a transparent proxy does. */
function hasOwnRules(ruleset: HostRuleset, packet: Request): boolean {
  const countFor = (destination: string) => destinationTargets(ruleset, { ...packet, destination }, 'possible').length
  return countFor(packet.destination) > countFor(ANY_ADDRESS[packet.family])
}

/** The Service of the API server has the first address of the range. */
function isNearApiService(ruleset: HostRuleset, packet: Request): boolean {
  return USUAL_LENGTHS[packet.family].some((length) => {
    const range = prefixAround(addressValue(packet.destination), length)
    const destination = formatAddress(offsetAddress(range.address, 1))
    return hasOwnRules(ruleset, { ...packet, destination, protocol: 'tcp', destinationPort: 443 })
  })
}

/** A Service has its address for its ports only. */
function otherPortsFault(ruleset: HostRuleset, packet: Request): HostFault | null {
  const flags = (['tcp', 'udp'] as const)
    .filter((protocol) => hasOwnRules(ruleset, { ...packet, protocol, destinationPort: undefined }))
    .map((protocol) => `--${protocol} PORT`)
  if (flags.length === 0) return null
  const another = flags.includes(`--${packet.protocol} PORT`) ? ' and another port' : ''
  const remedy = steps(
    step('Look up the ports of the Service.', LIST_SERVICES),
    `Then repeat this command with ${flags.join(' or ')}${another}.`,
  )
  return { cause: `${packet.destination} looks like a Service, but none of its NAT rules matches this packet`, remedy }
}

/** Finds a rule, such as ACCEPT or NOTRACK, without which the packet would be translated. */
function bypassFault(early: HostRuleset, packet: Request, accepting: RuleName | null): HostFault | null {
  const ofBaseChains = early.chains.flatMap(({ rules }) => rules.map(({ name }) => name))
  const candidates = accepting === null ? ofBaseChains : [accepting, ...ofBaseChains]
  const rule = candidates.slice(0, MAX_TRIED_RULES).find((candidate) => {
    const isTranslated = (destination: string) =>
      evaluatePacket(early, { ...packet, destination }, new Set([candidate])).verdict.kind === 'redirected'
    return isTranslated(packet.destination) && !isTranslated(ANY_ADDRESS[packet.family])
  })
  if (rule === undefined) return null
  const cause = `${describeRule(rule)} keeps the packet from the rule that translates ${packet.destination}`
  return { cause, remedy: 'Change that rule so that it does not match Service addresses.' }
}
