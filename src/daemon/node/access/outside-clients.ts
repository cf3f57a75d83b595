// Stops the start that would first close a node, if that would cut off a connection which the node carries now. The
// migration then changes nothing, and the operator decides. The kernel's connection tracking is the only witness, so a
// host without it, or a client that has been idle for minutes, gives no evidence.
import {
  containsAddress,
  formatAddress,
  type Prefix,
  parseIpAddress,
  parseIpPrefix,
  type UnderlayAddress,
} from '../../../../dataplane/index.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { FIRST_HOST, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { DEFAULT_ENVIRONMENT_FILE } from '../../../config/flag-table.ts'
import type { RunOptions } from '../../../config/options.ts'
import { PROTOCOLS } from '../../../host/firewall/verdict/fields.ts'
import { type LinkInfo, showJson } from '../../../host/ip.ts'
import { readSetupRole } from '../../../model/state/setup-record.ts'
import { hasBootRules } from '../../state/boot-files.ts'
import type { AgentOptions, PlannedStart } from '../agent-options.ts'
import { listLeases } from '../previous-lease.ts'
import { addressesOfPeers, containerBridgesIn, isClosedBackend, openTunnel } from './access-policy.ts'
import type { TrackedConnection } from './conntrack-dump.native.ts'

/** Addresses that a message names. */
const MAX_NAMED = 16

interface ClientCheck extends Pick<AgentOptions, 'store' | 'clock' | 'log'> {
  readonly options: Pick<RunOptions, 'iptablesForwardRules' | 'allowsTransit' | 'userspace' | 'stateDirectory'>
  /** True if the kernel will receive the tunnel's packets. */
  readonly hasKernelTunnel: boolean
}

/** The sources of the connections that each chain would drop. */
interface CutOff {
  readonly clients: Set<UnderlayAddress>
  readonly transit: Set<UnderlayAddress>
  readonly senders: Set<UnderlayAddress>
}

/** @throws FlanneletteError `outside-clients` */
export async function refuseOutsideClients(plan: PlannedStart, check: ClientCheck): Promise<void> {
  const { options } = check
  if (!options.iptablesForwardRules || !isClosedBackend(plan.node.backend) || plan.config.allowFrom !== null) return
  if (hasBootRules(options.stateDirectory)) return
  const found = await findCutOff(plan, check)
  if (isEmpty(found)) return
  // A start without its store must go on, and then cannot tell a peer from a stranger.
  const leases = await listLeases(check).catch(() => null)
  if (leases === null) return
  for (const address of addressesOfPeers(leases)) {
    found.clients.delete(address)
    found.senders.delete(address)
  }
  if (!isEmpty(found)) throw refusal(found, check)
}

function isEmpty({ clients, transit, senders }: CutOff): boolean {
  return clients.size + transit.size + senders.size === 0
}

async function findCutOff(plan: PlannedStart, { options, hasKernelTunnel }: ClientCheck): Promise<CutOff> {
  const { config, node, persisted, published } = plan
  const networks = [config.ipv4, config.ipv6].flatMap((range) => range?.network ?? [])
  const subnets = [...published, ...(persisted?.lease.tunnels.map(({ subnet }) => subnet) ?? [])]
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  const own = new Set(links.flatMap(({ addr_info = [] }) => addr_info.map(({ local }) => parseIpAddress(local))))
  const ofContainers = containerBridgesIn(links, subnets).flatMap(prefixesOn)
  const isIn = (prefixes: readonly Prefix[], address: UnderlayAddress) =>
    prefixes.some((prefix) => containsAddress(prefix, address))
  const isOfNode = (address: UnderlayAddress) => own.has(address) || isIn([...subnets, ...ofContainers], address)
  const checksTunnel = hasKernelTunnel && options.userspace.sourceCheck !== 'off'
  const tunnels = { ipv4: openTunnel(node, 'ipv4'), ipv6: openTunnel(node, 'ipv6') }
  const isOfTunnel = ({ destination, protocol, destinationPort }: TrackedConnection) => {
    const tunnel = tunnels[familyOf(destination)]
    const isToPort = tunnel?.protocol === 'udp' && BigInt(protocol) === PROTOCOLS.udp && destinationPort === tunnel.port
    return isToPort && own.has(destination)
  }

  const found: CutOff = { clients: new Set(), transit: new Set(), senders: new Set() }
  // A host that is no node yet has no pods. What it has tracked belongs to an earlier network.
  const hasPodAddress = [...own].some((address) => address !== null && isIn(networks, address))
  if (subnets.length === 0 && !hasPodAddress) return found
  // Without koffi the table cannot be read, which is no reason to refuse a start.
  const conntrack = await import('./conntrack-dump.native.ts').catch(() => null)
  conntrack?.dumpConnections(!checksTunnel, (connection) => {
    const { source, destination, hasReply, isRedirected } = connection
    const isFromPod = isIn(networks, source)
    if (isOfNode(source) || isRedirected) return
    if (checksTunnel && !isFromPod && isOfTunnel(connection)) found.senders.add(source)
    if (!hasReply || isFromPod === isIn(networks, destination)) return
    if (!isFromPod) found.clients.add(source)
    else if (!options.allowsTransit && !own.has(destination)) found.transit.add(source)
  })
  return found
}

function prefixesOn({ addr_info = [] }: LinkInfo): Prefix[] {
  return addr_info.flatMap(({ local, prefixlen }) => parseIpPrefix(`${local}/${prefixlen}`) ?? [])
}

function refusal({ clients, transit, senders }: CutOff, check: ClientCheck): FlanneletteError {
  const named = (addresses: Set<UnderlayAddress>) => [...addresses].slice(0, MAX_NAMED).map(formatAddress).sort()
  const listed = (addresses: Set<UnderlayAddress>) =>
    named(addresses).join(', ') + (addresses.size > MAX_NAMED ? ` and ${addresses.size - MAX_NAMED} more` : '')
  const addFlag = (whom: string, flag: string) =>
    `To keep ${whom}, give this node's daemon the flag ${flag}, for example in ${DEFAULT_ENVIRONMENT_FILE}.`
  const causes = [
    clients.size > 0 && `connections from ${listed(clients)} to pod addresses`,
    transit.size > 0 && `connections from ${listed(transit)} through this node to other networks`,
    senders.size > 0 && `tunnel packets from ${listed(senders)}, which no lease names`,
  ]
  const remedy = steps(
    clients.size > 0 && allowFromStep('To keep those clients of pod addresses', named(clients), check),
    transit.size > 0 && addFlag('the connections through this node', '--peer-transit'),
    senders.size > 0 && addFlag('peers whose source address NAT changes', '--source-check off'),
    allowFromStep('If none of them is wanted', [], check),
    'Then repeat the start.',
  )
  const message = `this version closes the pod network, which would cut off ${causes.filter(Boolean).join(', and ')}`
  return new FlanneletteError('outside-clients', message, { remedy })
}

function allowFromStep(purpose: string, addresses: readonly string[], { options, store }: ClientCheck): Remedy {
  const prefixes = addresses.map((address) => `${address}/${familyOf(address) === 'ipv4' ? 32 : 128}`)
  const text = `${purpose}, add "AllowFrom": ${JSON.stringify(prefixes)} to the network config.`
  const role = readSetupRole(options.stateDirectory)
  if (role === null || store.hasLocalConfig) return text
  const command = sh`flannelette network set ${`AllowFrom=${prefixes.join(',') || '[]'}`}`
  return step(text, command, role === 'joined' ? FIRST_HOST : undefined)
}
