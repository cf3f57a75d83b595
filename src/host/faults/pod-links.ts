// Faults between this host and its pods that only the addresses of the pods reveal.

import { formatPrefix, overlaps, type Prefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { memoizeByObject, memoizeByText } from '../../base/memoize.ts'
import { prefixed, sh, step, steps } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import { DEFAULT_BRIDGE } from '../../config/subnet-addresses.ts'
import { engineNetworkRemedy, isEngineBridge } from '../engine-bridges.ts'
import type { AddressInfo, LinkInfo, RouteInfo } from '../ip.ts'
import { globalAddresses, linkNamed, linkWithAddress } from '../links.ts'
import { bridgesIn } from '../pod-bridge.ts'
import { type PodPort, podAddressIn } from '../pod-ports.ts'
import { covers } from '../routes/policy-rules.ts'
import type { HostSnapshot } from '../snapshot.ts'
import { type BridgeHints, type BridgeRange, bridgeFaults, configuredRanges, type PodSubnet } from './bridges.ts'
import type { HostFault } from './fault.ts'
import { missingLinkRouteFault } from './routes.ts'

/** A pod with one of its addresses. */
export interface AddressedPod extends PodPort {
  readonly address: AddressInfo
}

/** `range` is a prefix or a single address. */
export function podsWithin({ podPorts }: Pick<HostSnapshot, 'podPorts'>, range: string): readonly AddressedPod[] {
  return podsByRange(podPorts)(range)
}

const MAX_KNOWN_RANGES = 1024

/** doctor follows hundreds of packets between the same few addresses. */
const podsByRange = memoizeByObject((podPorts: readonly PodPort[]) =>
  memoizeByText((range) => {
    const found: AddressedPod[] = []
    for (const pod of podPorts) {
      const address = podAddressIn(range, pod)
      if (address !== undefined) found.push({ ...pod, address })
    }
    return found
  }, MAX_KNOWN_RANGES),
)

function prefixOf({ address }: AddressedPod): BridgeRange['range'] {
  return parseIpPrefix(`${address.local}/${address.prefixlen}`)!
}

/** Returns the pods that have addresses of the subnet's family, and none in the subnet. */
function podsOutside({ podPorts }: Pick<HostSnapshot, 'podPorts'>, subnet: Prefix): AddressedPod[] {
  const range = formatPrefix(subnet)
  return podPorts.flatMap((pod) => {
    const ofFamily = pod.addresses.filter(({ local }) => familyOf(local) === familyOf(subnet.address))
    const [address] = ofFamily
    const isInside = ofFamily.some(({ local }) => covers(range, local))
    return address === undefined || isInside ? [] : [{ ...pod, address }]
  })
}

/** Returns the prefixes of all pods on bridges. Those of another subnet count too, so that no remedy takes their gateway. */
export function rangesOfPods(host: Pick<HostSnapshot, 'podPorts'>, subnets: readonly PodSubnet[]): BridgeRange[] {
  const pods = subnets.flatMap(({ subnet }) => [
    ...podsWithin(host, formatPrefix(subnet)),
    ...podsOutside(host, subnet),
  ])
  return pods.flatMap((pod) =>
    pod.port.master === undefined ? [] : [{ bridge: pod.port.master, range: prefixOf(pod) }],
  )
}

/**
 * Returns one fault for each bridge and family with pods that have an address of another subnet. Peers send their replies to
 * the holder of that subnet, whichever address the bridge has.
 * @param podBridges the names of the bridges of this node's pods
 */
export function strayPodFaults(
  host: HostSnapshot,
  subnets: readonly PodSubnet[],
  podBridges: readonly string[],
): HostFault[] {
  return subnets.flatMap(({ subnet, network }) => {
    const strays = podsOutside(host, subnet).filter((pod) => isStray(host, pod, network, podBridges))
    return [...new Set(strays.map(({ port }) => port.master!))].map((bridge) => {
      const pods = strays.filter(({ port }) => port.master === bridge)
      return strayFault(host, pods, bridge, subnet)
    })
  })
}

function isStray(
  host: HostSnapshot,
  { port: { master }, address }: AddressedPod,
  network: Prefix | undefined,
  podBridges: readonly string[],
): boolean {
  if (master === undefined) return false
  const isInNetwork = network !== undefined && covers(formatPrefix(network), address.local)
  if (!podBridges.includes(master)) return isInNetwork && isEngineBridge(master)
  // The operator may run a second network on the bridge of the pods.
  const gateways = globalAddresses(linkNamed(host, master))
  return isInNetwork || !gateways.some(({ local, prefixlen }) => covers(`${local}/${prefixlen}`, address.local))
}

function strayFault(host: HostSnapshot, pods: readonly AddressedPod[], bridge: string, subnet: Prefix): HostFault {
  const names = namedFew(
    pods.map(({ name, address }) => (name === undefined ? address.local : `${name} (${address.local})`)),
  )
  const isOne = pods.length === 1
  const subject = isOne
    ? `the pod ${names} on ${bridge} has an address`
    : `the pods ${names} on ${bridge} have addresses`
  const recreation = isOne
    ? 'Delete that pod or container, and create it again.'
    : 'Delete these pods or containers, and create them again.'
  // An engine whose network has the right subnet gives new containers the right addresses.
  const isBridgeRight = bridgesIn([subnet], host.links).some(({ ifname }) => ifname === bridge)
  return {
    device: bridge,
    cause: `${subject} outside this node's subnet ${formatPrefix(subnet)}: other nodes cannot reach ${isOne ? 'it' : 'them'}`,
    remedy: isBridgeRight
      ? recreation
      : (engineNetworkRemedy(bridge) ?? prefixed(`After you have fixed ${bridge}, `, recreation)),
  }
}

/** Returns at most one fault for each bridge of pods: its state, its address, its route, or that it is gone. */
export function podBridgeFaults(
  host: HostSnapshot,
  subnets: readonly PodSubnet[],
  hints: BridgeHints = {},
): HostFault[] {
  const pods = subnets.flatMap(({ subnet }) => podsWithin(host, formatPrefix(subnet)))
  const ranges = [...configuredRanges(host.configuredBridges), ...rangesOfPods(host, subnets)]
  const faults: HostFault[] = bridgeFaults(subnets, host.links, { ...hints, ranges, settings: host.settings })
  for (const pod of pods) {
    const fault = faultBehindPort(host, pod)
    if (fault !== null && !faults.some(({ device }) => device === fault.device)) faults.push(fault)
  }
  return faults
}

/** Each pod is compared with these, and a host may have thousands of other routes. */
const linkRoutes = memoizeByObject((routes: readonly RouteInfo[]) =>
  routes.filter(({ gateway }) => gateway === undefined),
)

function faultBehindPort(host: HostSnapshot, pod: AddressedPod): HostFault | null {
  const { local } = pod.address
  const bridge = linkNamed(host, pod.port.master)
  if (bridge === undefined) return goneBridgeFault(host, pod)
  const routes = host.routes[familyOf(local)]
  if (linkRoutes(routes).some(({ dst, dev }) => dev === bridge.ifname && covers(dst, local))) return null
  return missingLinkRouteFault(bridge, routes, local) ?? narrowPrefixFault(bridge, pod)
}

function goneBridgeFault(host: HostSnapshot, pod: AddressedPod): HostFault | null {
  const range = prefixOf(pod)
  const configured = configuredRanges(host.configuredBridges).find((other) => overlaps(other.range, range))?.bridge
  const device = configured ?? host.configuredBridges.find(({ subnet }) => subnet === undefined)?.name
  if (bridgesIn([range], host.links).length > 0 || linkNamed(host, device) !== undefined) return null
  return {
    device: device ?? DEFAULT_BRIDGE,
    cause: `the bridge of the pods in ${formatPrefix(range)} (${device ?? `usually ${DEFAULT_BRIDGE}`}) is gone`,
    remedy:
      'Delete the pods or containers of that bridge, and create them again. The first new one creates the bridge.',
  }
}

function narrowPrefixFault(bridge: LinkInfo, pod: AddressedPod): HostFault | null {
  const range = formatPrefix(prefixOf(pod))
  const own = globalAddresses(bridge).find(({ local }) => covers(range, local))
  if (own === undefined || own.prefixlen <= pod.address.prefixlen) return null
  const { ifname: device } = bridge
  return {
    device,
    cause: `${device} has ${own.local}/${own.prefixlen}, which does not cover its pod ${pod.address.local}`,
    remedy: step(`Route all of ${range} to ${device}.`, sh`ip route replace ${range} dev ${device}`),
  }
}

/** Returns the fault if the gateway lies on the pod's link, and neither the host nor another pod has that address. */
export function missingGatewayFault(host: HostSnapshot, pod: AddressedPod, gateway: string): HostFault | null {
  const { master: device } = pod.port
  const isPresent = linkWithAddress(host, gateway) !== undefined || podsWithin(host, gateway).length > 0
  if (device === undefined || isPresent || !covers(formatPrefix(prefixOf(pod)), gateway)) return null
  const cidr = `${gateway}/${pod.address.prefixlen}`
  return {
    device,
    cause: `${device} does not have ${cidr}, the gateway of its pod ${pod.address.local}`,
    remedy: steps(
      step(`If that gateway is right, add the address to ${device}.`, sh`ip address add ${cidr} dev ${device}`),
      'Otherwise, correct the default route inside the pod.',
    ),
  }
}
