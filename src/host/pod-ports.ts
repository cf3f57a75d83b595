// The veth pairs that connect pods to their bridge, and the faults that cut off a single pod. A veth that has left its
// bridge does not show where it belongs, so the address of its other end is read in the pod's namespace.
import { basename, dirname } from 'node:path'
import { linkSetCommand, shellCommand } from '../base/shell-command.ts'
import type { InNamespace } from './command.ts'
import type { HostFault } from './faults/fault.ts'
import type { AddressInfo, LinkInfo } from './ip.ts'
import { globalAddresses } from './links.ts'
import { isBridge } from './pod-bridge.ts'
import { isPodName, type PodNames, readPodNames } from './pod-names.ts'
import { NAMED_NAMESPACES, readPodEnds } from './pod-namespaces.ts'
import { covers } from './routes/policy-rules.ts'
import { hasCarrier } from './underlay/topology.ts'

export interface PodPort {
  /** The host's end of the pair. Its `master` is the bridge. */
  readonly port: LinkInfo
  /** The other end; `undefined` if its namespace cannot be read, as without root or from within a pod. */
  readonly podLink: LinkInfo | undefined
  /** The path of the pod's network namespace; `undefined` if it cannot be read. */
  readonly netns: string | undefined
  /** The global addresses of the pod's end. */
  readonly addresses: readonly AddressInfo[]
  /** `NAMESPACE/NAME` in Kubernetes, else the name of the container or of its network namespace. */
  readonly name: string | undefined
}

/** containerd, CRI-O and Podman name a namespace with a UUID. */
const GENERATED_NAME = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/
const RECREATE_POD = 'delete the pod or container, and create it again'

/** Lists the pods and containers: the veths among `links` that lead into another namespace and are not routed. Never rejects. */
export async function readPodPorts(links: readonly LinkInfo[], where: InNamespace = {}): Promise<PodPort[]> {
  const ports = links.filter(
    (link) =>
      link.linkinfo?.info_kind === 'veth' && link.link_netnsid !== undefined && globalAddresses(link).length === 0,
  )
  if (ports.length === 0) return []
  const ends = await readPodEnds(ports, where)
  const names = readPodNames()
  return ports.map((port) => {
    const { netns, link: podLink } = ends.get(port) ?? {}
    return {
      port,
      podLink,
      netns: podLink && netns,
      addresses: globalAddresses(podLink),
      name: nameOf(port, netns, names),
    }
  })
}

function nameOf({ ifname }: LinkInfo, netns: string | undefined, names: PodNames): string | undefined {
  const ofRuntime = names.byPort.get(ifname) ?? names.byNetns.get(netns ?? '')
  if (ofRuntime !== undefined || netns === undefined) return ofRuntime
  const name = basename(netns)
  if (dirname(netns) !== NAMED_NAMESPACES || GENERATED_NAME.test(name) || !isPodName(name)) return undefined
  // A lab gives the veth the name of the pod, and the namespace that name after a prefix.
  return name.endsWith(`-${ifname}`) ? ifname : name
}

/** Returns the pod's address within a prefix. A pod with a host address, as Calico gives it, needs no bridge and is left out. */
export function podAddressIn(prefix: string, { addresses }: PodPort): AddressInfo | undefined {
  return addresses.find(
    ({ family, local, prefixlen }) => covers(prefix, local) && prefixlen < (family === 'inet' ? 32 : 128),
  )
}

/** Returns what cuts the pod off; `null` if nothing does. `address`: that of the pod, if it is known. */
export function portFault(
  port: LinkInfo,
  address: AddressInfo | undefined,
  links: readonly LinkInfo[],
): HostFault | null {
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
  if (!hasCarrier(port)) {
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
