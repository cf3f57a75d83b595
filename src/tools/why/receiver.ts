// Whether the destination takes a packet that has arrived.
import { shellCommand } from '../../base/shell-command.ts'
import { peerPodAddressFault } from '../../host/faults/devices.ts'
import { linkWithAddress } from '../../host/links.ts'
import { settingValue } from '../../host/network-settings.ts'
import { peerHolding } from './leases.ts'
import type { PacketPath } from './path.ts'
import type { Position } from './position.ts'

/** Checks that the destination takes a packet that has arrived. */
export async function checkReceiver(path: PacketPath, { stack, packet }: Position): Promise<null> {
  const { protocol, family, destination, destinationPort: port } = packet
  const record = path.at(stack.name, 'deliver', 'refused')
  const accept = (text: string) => {
    path.hopList.deliver()
    return record.pass(text)
  }
  // A real packet may belong to a connected socket.
  if (packet.state === 'established' || (path.isReal && protocol !== 'icmp')) return accept('the reply arrives')
  const holder = linkWithAddress(stack, destination)
  if (holder?.ifname === 'kube-ipvs0') {
    const remedy = 'ask for one of the endpoints that ipvsadm -Ln lists'
    return record.cannotFollow(`${destination} is a Service of kube-proxy in IPVS mode, which is not read`, { remedy })
  }
  if (protocol === 'icmp') {
    const setting = family === 'ipv4' ? 'net/ipv4/icmp_echo_ignore_all' : 'net/ipv6/icmp/echo_ignore_all'
    if (settingValue(stack, setting) === 0) return accept('the kernel answers the echo request')
    return record.drop('the kernel ignores echo requests', { remedy: shellCommand('sysctl', '-w', `${setting}=0`) })
  }
  const bound = await stack.kernel.listeners(protocol, port!)
  const accepting =
    family === 'ipv4' ? ['*', '0.0.0.0', destination, `[::ffff:${destination}]`] : ['*', '[::]', `[${destination}]`]
  const socket = bound.find((local) => accepting.includes(local.replace(/(%.*)?:\d+$/, '')))
  if (socket !== undefined) return accept(`a socket listens on ${socket}`)
  if (holder !== undefined && peerHolding(stack, destination) !== undefined) {
    return path.at(stack.name, 'address', 'refused').fault('drop', peerPodAddressFault(destination, holder))
  }
  return record.drop(`no socket listens on ${protocol.toUpperCase()} port ${port}`, {
    notes: bound.map((local) => `a socket listens on ${local} only`),
    remedy: `start the server, and let it listen on ${destination}`,
  })
}
