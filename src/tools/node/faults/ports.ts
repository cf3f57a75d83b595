// Faults of a veth pair that cut off a single pod.

import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { linkOperand } from '../../../base/shell-command.ts'
import { bringUp, type HostFault } from '../../../host/faults/fault.ts'
import type { AddressInfo, LinkInfo } from '../../../host/ip.ts'
import { globalAddresses } from '../../../host/links.ts'
import { isBridge } from '../../../host/pod-bridge.ts'
import type { PodPort } from '../../../host/pod-ports.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import { hasCarrier } from '../../../host/underlay/topology.ts'

const RECREATE_POD = 'Delete the pod or container, and create it again.'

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
    return { cause: `${subject} is not on the bridge ${bridge.ifname}`, remedy: attachRemedy(port, bridge, links) }
  }
  if (master === undefined) return { cause: `${subject} is on no bridge`, remedy: RECREATE_POD }
  if (!flags.includes('UP')) return { cause: `${subject} is down`, remedy: bringUp(ifname) }
  if (!hasCarrier(port)) {
    // The pod has lost its routes with the link, so bringing the link up is not enough.
    return { cause: `${subject} has no carrier, because the pod's interface is down`, remedy: RECREATE_POD }
  }
  // A bridge that is down disables all its ports, which is a fault of the bridge.
  const isBridgeUp = links.some((link) => link.ifname === master && link.flags.includes('UP'))
  if (isBridgeUp && linkinfo?.info_slave_data?.state === 'disabled') {
    const remedy = step('Enable the port.', sh`bridge link set dev ${ifname} state forwarding`)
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
function attachRemedy({ ifname }: LinkInfo, bridge: LinkInfo, links: readonly LinkInfo[]): Remedy {
  const attach = step(
    `Attach ${ifname} to ${bridge.ifname}.`,
    sh`ip link set ${linkOperand(ifname)} master ${bridge.ifname} up`,
  )
  const needsHairpin = links.some(
    ({ master, linkinfo }) => master === bridge.ifname && linkinfo?.info_slave_data?.hairpin,
  )
  const hairpin = step('Turn on hairpin mode, as on the other ports.', sh`bridge link set dev ${ifname} hairpin on`)
  return steps(attach, needsHairpin && hairpin)
}

/** A network of Docker or Podman has the MTU 1500, whatever the host's link has. */
export function largerMtuFault({ name, port }: PodPort, uplink: LinkInfo): HostFault | null {
  if (port.mtu <= uplink.mtu) return null
  return {
    cause: `${name ?? `the container behind ${port.ifname}`} has the MTU ${port.mtu} on ${port.master}, but ${uplink.ifname} has only ${uplink.mtu}, so large downloads from outside may hang`,
    remedy: `Create the network of ${port.master} again with the option com.docker.network.driver.mtu=${uplink.mtu}. In Compose, put it under the network's driver_opts:, and then run down and up.`,
  }
}
