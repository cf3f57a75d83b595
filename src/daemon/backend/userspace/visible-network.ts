// The part of the underlay up to which the workers can see their queue.
//
// Linux ends a socket's charge for a packet when the packet enters another IP stack. So a node in a container, such as LXC, cannot see
// the queue of a slow card if its host routes to that card. A bridge keeps the charge.
import { containsAddress, type Prefix, parseIpPrefix } from '../../../../dataplane/index.ts'
import { readLink } from '../../../host/ip.ts'
import type { LocalVtep } from '../node.ts'

/** Returns the network of the underlay address if its interface is a veth, else `undefined`. @throws FlanneletteError `host-command` */
export async function visibleNetwork({ underlayInterface, underlayAddress }: LocalVtep): Promise<Prefix | undefined> {
  const link = await readLink(underlayInterface)
  if (link?.linkinfo?.info_kind !== 'veth') return undefined
  const networks = (link.addr_info ?? []).flatMap(
    ({ local, prefixlen }) => parseIpPrefix(`${local}/${prefixlen}`) ?? [],
  )
  return networks.find((network) => containsAddress(network, underlayAddress))
}
