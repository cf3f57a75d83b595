// The veth pairs that connect pods to their bridge, and the faults that cut off a single pod. A veth that has left its
// bridge does not show where it belongs, so the address of its other end is read in the pod's namespace.
import { join } from 'node:path'
import { orNull } from '../base/or-null.ts'
import { mapConcurrently } from '../base/serial-queue.ts'
import { linkSetCommand, shellCommand } from '../base/shell-command.ts'
import { type InNamespace, run } from './command.ts'
import { type AddressInfo, type LinkInfo, parseIpJson, showJson } from './ip.ts'
import { isBridge } from './pod-bridge.ts'
import { namesIn } from './reservations.ts'
import { covers } from './routes/policy-rules.ts'

export interface PodPort {
  /** The host's end of the pair. */
  readonly port: LinkInfo
  /** The other end; `undefined` if its namespace cannot be read, as without root or from within a pod. */
  readonly podLink: LinkInfo | undefined
}

export interface PortFault {
  readonly cause: string
  readonly remedy: string
}

/** Docker keeps its namespaces where `ip netns` does not list them. */
const DOCKER_NAMESPACES = '/run/docker/netns'
const PARALLEL_READS = 8
const RECREATE_POD = 'delete the pod or container, and create it again'

/** Returns the veths among `links` that lead into another namespace and are not routed. Never rejects. */
export async function readPodPorts(links: readonly LinkInfo[], where: InNamespace = {}): Promise<PodPort[]> {
  const ports = links.filter(
    (link) =>
      link.linkinfo?.info_kind === 'veth' && link.link_netnsid !== undefined && globalAddresses(link).length === 0,
  )
  if (ports.length === 0) return []
  const namespaces = await orNone(showJson<{ name: string; id?: number }>('ip', ['netns', 'list'], where))
  const names = new Map(namespaces.map(({ id, name }) => [id, name]))
  const ofDocker = ports.every((port) => names.has(port.link_netnsid)) ? [] : await readDockerLinks()
  return mapConcurrently(ports, PARALLEL_READS, async (port) => {
    const namespace = names.get(port.link_netnsid)
    const candidates =
      namespace === undefined ? ofDocker : await orNone(showJson<LinkInfo>('ip', ['address', 'show'], { namespace }))
    const podLink = candidates.find((link) => link.ifindex === port.link_index && link.link_index === port.ifindex)
    return { port, podLink }
  })
}

async function readDockerLinks(): Promise<LinkInfo[]> {
  const names = orNull(() => namesIn(DOCKER_NAMESPACES)) ?? []
  const lists = await mapConcurrently(names, PARALLEL_READS, (name) => {
    const listing = run(['nsenter', `--net=${join(DOCKER_NAMESPACES, name)}`, 'ip', '-json', 'address', 'show'])
    return orNone(listing.then(parseIpJson<LinkInfo>))
  })
  return lists.flat()
}

/** A pod may end at any time, and only root may enter its namespace. Its end of the pair then stays unknown. */
function orNone<T>(reading: Promise<T[]>): Promise<T[]> {
  return reading.catch(() => [])
}

function globalAddresses(link: LinkInfo | undefined): AddressInfo[] {
  return link?.addr_info?.filter(({ scope }) => scope === 'global') ?? []
}

/** Returns the pod's address within a prefix. A pod with a host address, as Calico gives it, needs no bridge and is left out. */
export function podAddressIn(prefix: string, { podLink }: PodPort): AddressInfo | undefined {
  return globalAddresses(podLink).find(
    ({ family, local, prefixlen }) => covers(prefix, local) && prefixlen < (family === 'inet' ? 32 : 128),
  )
}

/** Returns what cuts the pod off; `null` if nothing does. `address`: that of the pod, if it is known. */
export function portFault(
  port: LinkInfo,
  address: AddressInfo | undefined,
  links: readonly LinkInfo[],
): PortFault | null {
  const { ifname, master, flags, linkinfo } = port
  const subject = `${ifname}, the veth of ${address === undefined ? 'a pod' : `the pod ${address.local}`},`
  const bridges = links.filter((link) => address !== undefined && isBridgeFor(address, link))
  const [bridge] = bridges
  const isOnOtherBridge = linkinfo?.info_slave_kind === 'bridge' && !bridges.some((link) => link.ifname === master)
  if (bridge?.linkinfo?.info_kind === 'bridge' && (master === undefined || isOnOtherBridge)) {
    return { cause: `${subject} is not on the bridge ${bridge.ifname}`, remedy: attachCommand(port, bridge, links) }
  }
  if (master === undefined) return { cause: `${subject} is on no bridge`, remedy: RECREATE_POD }
  if (!flags.includes('UP')) return { cause: `${subject} is down`, remedy: linkSetCommand(ifname, 'up') }
  if (!flags.includes('LOWER_UP')) {
    // The pod has lost its routes with the link, so bringing the link up is not enough.
    return { cause: `${subject} has no carrier, because the pod's interface is down`, remedy: RECREATE_POD }
  }
  // A bridge that is down disables all its ports, which is a fault of the bridge.
  const isBridgeUp = links.some((link) => link.ifname === master && link.flags.includes('UP'))
  if (isBridgeUp && linkinfo?.info_slave_data?.state === 'disabled') {
    const remedy = shellCommand('bridge', 'link', 'set', 'dev', ifname, 'state', 'forwarding')
    return { cause: `${subject} is a disabled port of ${master}`, remedy }
  }
  return null
}

function isBridgeFor(pod: AddressInfo, link: LinkInfo): boolean {
  const isSameSubnet = ({ local, prefixlen }: AddressInfo) =>
    prefixlen === pod.prefixlen && covers(`${local}/${prefixlen}`, pod.local)
  return isBridge(link) && globalAddresses(link).some(isSameSubnet)
}

/** A port loses its hairpin mode with its bridge, so it gets that of the other ports. */
function attachCommand({ ifname }: LinkInfo, bridge: LinkInfo, links: readonly LinkInfo[]): string {
  const attach = linkSetCommand(ifname, 'master', bridge.ifname, 'up')
  const needsHairpin = links.some(
    ({ master, linkinfo }) => master === bridge.ifname && linkinfo?.info_slave_data?.hairpin,
  )
  return needsHairpin ? `${attach}; ${shellCommand('bridge', 'link', 'set', 'dev', ifname, 'hairpin', 'on')}` : attach
}
