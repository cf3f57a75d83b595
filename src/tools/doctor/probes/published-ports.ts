// Checks the ports that Docker, Podman and `hostPort` publish. Only another machine could try them, so `why` decides.
import { formatAddress, formatPrefix } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import type { Remedy } from '../../../base/remedy.ts'
import { addressText, fieldsOf } from '../../../host/firewall/verdict/fields.ts'
import { reachableRules, ruleMatches } from '../../../host/firewall/verdict/reachable-rules.ts'
import { matchedValues } from '../../../host/firewall/verdict/rule-terms.ts'
import { OUTSIDE_ADDRESSES, POD_PORT } from '../../../host/flows.ts'
import type { DescribedPacket } from '../../../host/packet.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import { carriedNetworks } from '../../node/family.ts'
import { destinationTargets } from '../../why/destination-nat.ts'
import { routeBack } from '../../why/kernel.ts'
import { blockOf, type FirewallBlock } from '../../why/passage.ts'
import { askStack, packetOf } from '../../why/question.ts'
import { type ConnectionRow, fails, notChecked, type ProbeVerdict, unknown } from './connection-row.ts'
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

type PortEnds = ConnectionEnds & { readonly port: number }

/** For each family and protocol. */
const MAX_PORTS = 16
/** The operator may have closed the host to other machines on purpose. */
const MAY_BE_INTENDED = { severity: 'warning' } as const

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
      const checks = [...ports]
        .slice(0, MAX_PORTS)
        .map(([port, pod]) => checkPort(node, { ...ends, port }, inputDevice, pod))
      rows.push(...(await Promise.all(checks)))
    }
  }
  return rows.flat()
}

async function deviceOfArrival(node: TestedNode, source: string, destination: string): Promise<string | undefined> {
  const { hops } = await routeBack(node, packetOf(source, destination, { tcp: POD_PORT }))
  return hops[0]?.device
}

/** Returns a pod for each port. It reads the rules one by one, because a packet may be stopped before it reaches them. */
function findPorts(node: TestedNode, packet: DescribedPacket, subnet: string): Map<number, string> {
  const ports = new Map<number, string>()
  for (const rule of reachableRules(node.ruleset, ({ actions = [] }) => actions.includes('dnat'))) {
    const port = Number(matchedValues(rule.name, 'destinationPort')[0])
    if (Number.isNaN(port) || ruleMatches(rule, packet) === false) continue
    const [effect] = rule.statements.at(-1)!(fieldsOf(packet))
    const pod = effect?.kind === 'dnat' ? addressText(effect.address, packet.family) : null
    if (pod !== null && covers(subnet, pod) && !ports.has(port)) ports.set(port, pod)
  }
  return ports
}

/** Returns no row for a port that is published only on another address, or only to certain clients. */
async function checkPort(
  node: TestedNode,
  ends: PortEnds,
  inputDevice: string | undefined,
  pod: string,
): Promise<ConnectionRow[]> {
  const { source, destination, protocol, port } = ends
  const packet = firstPacket(node, ends, inputDevice)
  const isTranslated = destinationTargets(node.ruleset, packet, 'possible').length > 0
  let verdict: ProbeVerdict | null = notChecked(`no route leads back to ${source}`)
  if (inputDevice !== undefined) verdict = isTranslated ? await askWhy(node, ends) : unreachedVerdict(node, packet)
  if (verdict === null) return []
  const bridge = (await deviceOfArrival(node, pod, source)) ?? null
  const names = { from: 'other machines', to: `the published port ${port}/${protocol}` }
  return [{ path: 'published', bridge, ...names, source, destination, ...verdict }]
}

async function askWhy(node: TestedNode, ends: PortEnds): Promise<ProbeVerdict> {
  const answer = await askStack(node, packetOf(ends.source, ends.destination, { [ends.protocol]: ends.port }))
  // The client stands for any machine, so it does not count that this one is silent.
  const obstacle = answer.obstacle?.isSymptom ? null : answer.obstacle
  if (obstacle === null) return { result: 'works', reason: `according to the rules for ${ends.destination}` }
  const [packets = []] = obstacle.step === 'firewall' ? await roundTrips(node, ends) : []
  const block = blockOf(node.ruleset, packets)
  if (block !== undefined) return verdictOfBlock(block, ends.protocol, openingCommand(node, 'published', packets))
  if (obstacle.result !== 'stopped') return unknown(obstacle.text)
  return fails([obstacle.text, ...(obstacle.notes ?? [])].join('; '), obstacle.remedy ?? '', MAY_BE_INTENDED)
}

function unreachedVerdict(node: TestedNode, packet: DescribedPacket): ProbeVerdict | null {
  const chains = node.ruleset.chains.filter(({ hook }) => hook !== 'input')
  const block = blockOf({ ...node.ruleset, chains }, [packet])
  return block === undefined ? bypassVerdict(node, [packet]) : verdictOfBlock(block, packet.protocol, null)
}

/** Tells a restriction from a fault. `command` opens the firewall for translated connections only. */
function verdictOfBlock(block: FirewallBlock, protocol: string, command: Remedy | null): ProbeVerdict {
  const ofPolicy = policyVerdict(block)
  if (ofPolicy !== null) return ofPolicy
  const reason = describeBlock(block, protocol)
  if (block.kind === 'unknown') return unknown(reason)
  if (!block.isReply && isRestriction(block.rule)) return { result: 'denied', reason }
  return fails(reason, command ?? ruleRemedy(block.rule), MAY_BE_INTENDED)
}

/** Operators restrict a published port in these chains, or by its number or the client's address. */
function isRestriction({ chain, matches = [] }: FirewallBlock['rule']): boolean {
  const fields = ['destinationPort', 'originalPort', 'ipset', 'source']
  return /^(DOCKER-USER|ufw6?-(user|docker))/.test(chain) || matches.some(({ field }) => fields.includes(field))
}
