// Checks the ports that Docker, Podman and `hostPort` publish. Only another machine could try them, so the rules decide.
import { formatAddress, formatPrefix } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { destinationTargets, type NatTarget } from '../../../host/firewall/verdict/destination-nat.ts'
import { addressText, fieldsOf } from '../../../host/firewall/verdict/fields.ts'
import { reachableRules, ruleMatches } from '../../../host/firewall/verdict/reachable-rules.ts'
import { matchedValues } from '../../../host/firewall/verdict/rule-terms.ts'
import { OUTSIDE_ADDRESSES, POD_PORT } from '../../../host/flows.ts'
import type { DescribedPacket } from '../../../host/packet.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import { carriedNetworks } from '../../node/family.ts'
import { routeBack } from '../../why/kernel.ts'
import { blockOf, type FirewallBlock } from '../../why/passage.ts'
import { packetOf } from '../../why/question.ts'
import type { ConnectionRow, ProbeVerdict } from './connection-row.ts'
import {
  bypassVerdict,
  type ConnectionEnds,
  describeBlock,
  firstPacket,
  openingCommand,
  policyVerdict,
  roundTrips,
  ruleRemedy,
} from './firewall.ts'
import type { TestedNode } from './plan.ts'

/** For each family and protocol. */
const MAX_PORTS = 16

export async function checkPublishedPorts(node: TestedNode): Promise<ConnectionRow[]> {
  const peers = node.view.peers.flatMap(({ publicIp, publicIpv6 }) => [publicIp, publicIpv6 ?? publicIp])
  const rows: ConnectionRow[][] = []
  for (const { family, subnet, underlayAddress } of carriedNetworks(node)) {
    if (subnet === undefined || familyOf(underlayAddress) !== family) continue
    const source = peers.find((address) => familyOf(address) === family) ?? OUTSIDE_ADDRESSES[family]
    const destination = formatAddress(underlayAddress)
    const inputDevice = await deviceOfArrival(node, source, destination)
    for (const protocol of ['tcp', 'udp'] as const) {
      const ends = { protocol, source, destination, port: undefined }
      const ports = findPorts(node, firstPacket(node, ends, inputDevice), formatPrefix(subnet))
      rows.push(
        ...(await Promise.all(
          ports.map(({ port, target }) => checkPort(node, { ...ends, port }, inputDevice, target)),
        )),
      )
    }
  }
  return rows.flat()
}

async function deviceOfArrival(node: TestedNode, source: string, destination: string): Promise<string | undefined> {
  const { hops } = await routeBack(node, packetOf(source, destination, { tcp: POD_PORT }))
  return hops[0]?.device
}

/** Reads the rules one by one, because a packet may be stopped before it reaches them. */
function findPorts(node: TestedNode, packet: DescribedPacket, subnet: string): { port: number; target: NatTarget }[] {
  const ports = reachableRules(node.ruleset).flatMap((rule) => {
    const port = Number(matchedValues(rule.name, 'destinationPort')[0])
    if (Number.isNaN(port) || !rule.name.actions?.includes('dnat') || ruleMatches(rule, packet) === false) return []
    const [effect] = rule.statements.at(-1)!(fieldsOf(packet))
    if (effect?.kind !== 'dnat') return []
    const target = {
      address: addressText(effect.address, packet.family),
      port: Number(effect.port ?? port),
      rule: rule.name,
    }
    return covers(subnet, target.address) ? { port, target } : []
  })
  return ports.slice(0, MAX_PORTS)
}

/** Returns no row for a port that is published only on another address, or only to certain clients. */
async function checkPort(
  node: TestedNode,
  ends: ConnectionEnds,
  inputDevice: string | undefined,
  target: NatTarget,
): Promise<ConnectionRow[]> {
  const { source, destination, protocol, port } = ends
  const packet = firstPacket(node, ends, inputDevice)
  const isReached = destinationTargets(node.ruleset, packet, 'possible').some(
    ({ address }) => address === target.address,
  )
  const verdict = isReached ? await portVerdict(node, ends) : unreachedVerdict(node, packet)
  if (verdict === null) return []
  const bridge = (await deviceOfArrival(node, target.address, source)) ?? null
  const names = { from: 'other machines', to: `the published port ${port}/${protocol}` }
  return [{ path: 'published', bridge, ...names, source, destination, ...verdict }]
}

function unreachedVerdict(node: TestedNode, packet: DescribedPacket): ProbeVerdict | null {
  const chains = node.ruleset.chains.filter(({ hook }) => hook !== 'input')
  const block = blockOf({ ...node.ruleset, chains }, [packet])
  if (block === undefined) return bypassVerdict(node, [packet])
  return (
    intendedVerdict(block, packet.protocol) ?? closed(describeBlock(block, packet.protocol), ruleRemedy(block.rule))
  )
}

/** Returns `null` for a rule that is certain to stop the port, and does not seem to be meant for it. */
function intendedVerdict(block: FirewallBlock, protocol: string): ProbeVerdict | null {
  const ofPolicy = policyVerdict(block)
  if (ofPolicy !== null) return ofPolicy
  const reason = describeBlock(block, protocol)
  if (block.kind === 'unknown') return { result: 'unknown', reason }
  return !block.isReply && isRestriction(block.rule) ? { result: 'denied', reason } : null
}

/** Operators restrict a published port in these chains, or by its number or the client's address. */
function isRestriction({ chain, matches = [] }: FirewallBlock['rule']): boolean {
  const fields = ['destinationPort', 'originalPort', 'ipset', 'source']
  return /^(DOCKER-USER|ufw6?-(user|docker))/.test(chain) || matches.some(({ field }) => fields.includes(field))
}

async function portVerdict(node: TestedNode, ends: ConnectionEnds): Promise<ProbeVerdict> {
  const [packets = []] = await roundTrips(node, ends)
  if (packets.length === 0) return { result: 'not-checked', reason: 'its packets do not get as far as the firewall' }
  const device = packets[0]?.inputDevice
  const setting = `net/ipv4/conf/${device}/forwarding`
  if (familyOf(ends.destination) === 'ipv4' && node.settings.get(setting) === '0') {
    return closed(`forwarding is off for ${device}`, shellCommand('sysctl', '-w', `${setting}=1`))
  }
  const block = blockOf(node.ruleset, packets)
  if (block === undefined) return { result: 'works', reason: 'according to the rules' }
  const intended = intendedVerdict(block, ends.protocol)
  if (intended !== null) return intended
  return closed(
    describeBlock(block, ends.protocol),
    openingCommand(node, 'published', packets) ?? ruleRemedy(block.rule),
  )
}

/** The operator may have closed the host to other machines on purpose. */
function closed(reason: string, remedy: string): ProbeVerdict {
  return { result: 'fails', reason, fault: { severity: 'warning', isCauseKnown: true, remedy } }
}
