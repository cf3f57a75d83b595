// The veth pairs that connect pods to their bridge. A veth that has left its bridge does not show where it belongs,
// so the address of its other end is read in the pod's namespace.
import { basename, dirname } from 'node:path'
import type { InNamespace } from './command.ts'
import type { AddressInfo, LinkInfo } from './ip.ts'
import { globalAddresses } from './links.ts'
import { isPodName, type PodNames, readPodNames } from './pod-names.ts'
import { NAMED_NAMESPACES, readPodEnds } from './pod-namespaces.ts'
import { covers } from './routes/policy-rules.ts'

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

/** Lists the pods and containers: the veths among `links` that lead into another namespace and are not routed. Never rejects. */
export async function readPodPorts(links: readonly LinkInfo[], where: InNamespace = {}): Promise<PodPort[]> {
  const ports = links.filter(
    (link) => link.linkinfo?.info_kind === 'veth' && link.link_netnsid !== undefined && !isRouted(link),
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

/** A network manager may have given an address to the port of a bridge. ConnMan and dhcpcd give a link-local one global scope. */
function isRouted(link: LinkInfo): boolean {
  const addresses = globalAddresses(link).filter(({ local }) => !covers('169.254.0.0/16', local))
  return link.linkinfo?.info_slave_kind !== 'bridge' && addresses.length > 0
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
