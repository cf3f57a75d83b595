// A packet described by its headers and devices: the question that the firewall verdict (firewall/verdict/) and the
// route lookup (routes/route-lookup.ts) answer. No such packet is sent.
import type { IpFamily } from '../base/ip-family.ts'

/** Both ends are included. */
export interface PortRange {
  readonly first: number
  readonly last: number
}

/** An unfragmented unicast packet without IP options or extension headers. An optional field that is absent is not known. */
export interface DescribedPacket {
  readonly family: IpFamily
  /** `input`: to this host. `output`: from this host. */
  readonly direction: 'input' | 'forward' | 'output'
  /** `icmp` is an echo message of the packet's family; `ipip` is IP protocol 4. */
  readonly protocol: 'tcp' | 'udp' | 'icmp' | 'ipip'
  /** Makes `icmp` over IPv6 this message of neighbour discovery, which connection tracking leaves untracked. */
  readonly neighbour?: 'solicit' | 'advert' | undefined
  /** `new`: the first packet of a connection. `established`: the first reply. */
  readonly state: 'new' | 'established'
  /** True for a later packet of that direction, in a connection that conntrack knows. NAT treats it like the first. */
  readonly isOpen?: boolean | undefined
  /** Source address, text form. */
  readonly source?: string | undefined
  /** Destination address, text form. */
  readonly destination?: string | undefined
  readonly sourcePort?: number | undefined
  readonly destinationPort?: number | undefined
  /** For a VXLAN datagram: its VNI. */
  readonly vni?: number | undefined
  /** For `ipip`: the destination of the packet inside, text form; ignored otherwise. */
  readonly innerDestination?: string | undefined
  /** True if the ports only stand for any ports, so that no message shows them. */
  readonly hasSamplePorts?: boolean
  /** Name of the device on which it arrives; ignored for `output`. */
  readonly inputDevice?: string | undefined
  /** Name of the device by which it leaves; ignored for `input`. */
  readonly outputDevice?: string | undefined
  /** True if the route to its source leaves by the device on which it arrives. */
  readonly hasReversePath?: boolean | undefined
  /** Present if NAT changes the destination on this host. The other fields describe the packet after that change. */
  readonly original?: OriginalDestination | undefined
  /** For a reply: the source that connection tracking gives it when it leaves, because its request had this destination. */
  readonly restored?: { readonly source: string; readonly sourcePort: number | undefined } | undefined
}

interface OriginalDestination {
  readonly destination: string
  readonly destinationPort: number | undefined
  /** True for an address of this host. */
  readonly isLocal: boolean
  /** For `output`: the device of the route to this destination. */
  readonly outputDevice?: string | undefined
}

/** A packet that a node must pass to work. */
export interface NeededPacket {
  /**
   * `outside`: from a pod to an address outside the pod network. `neighbours`: on the bridge of a pod.
   * `store`: from another host to a server of this one, such as etcd. `dns`: from a pod to the name server on its bridge.
   * `names`: between the name server of this node and a container or the name server of a peer.
   * `local`: between two pods of this node. `service`: between a pod and an endpoint of a Service. `published`: between
   * another machine and a pod, through a port of this host. `multicast`: between two relays, or from a pod to a group.
   */
  readonly kind:
    | 'tunnel'
    | 'pods'
    | 'outside'
    | 'neighbours'
    | 'store'
    | 'dns'
    | 'names'
    | 'local'
    | 'service'
    | 'published'
    | 'multicast'
  /** True if the pods have no bridge yet, so that the packet has the usual name of one, which no remedy may print. */
  readonly isBridgeAssumed?: boolean
  /** Public address of the peer; absent where the flow stands for any peer. */
  readonly peer?: string | undefined
  /** The pod network, text form; absent for a tunnel, or if it is not known. */
  readonly network?: string | undefined
  /** The network of this host's underlay address, text form; absent if it has room for no other host. */
  readonly underlayNetwork?: string | undefined
  /** True for a tunnel that accepts only packets with the key of a peer. */
  readonly isAuthenticated?: boolean
  /** For `tunnel` and `store`: true if the remedy must admit every address, as on a hub. */
  readonly admitsAll?: boolean
  /** For `pods`: true if a hub forwards the packet from one peer to another. */
  readonly isRelayed?: boolean
  /** For `store`: the remedy opens the ports from that of the packet to this one. Default: only the first. */
  readonly lastPort?: number | undefined
  /** For a tunnel with ports: all that its sender uses. The packet has one of them. */
  readonly sourcePorts?: PortRange | undefined
  readonly packet: DescribedPacket
}

/** Returns `UDP from 192.0.2.2 to 192.0.2.1 port 8472`. */
export function describePacket(packet: DescribedPacket): string {
  const { protocol, state, source, destination, destinationPort, neighbour } = packet
  if (neighbour !== undefined) return `IPv6 neighbour discovery on ${packet.inputDevice ?? packet.outputDevice}`
  return [
    protocol.toUpperCase(),
    ...(state === 'established' ? ['reply'] : []),
    ...(source === undefined ? [] : ['from', source]),
    ...(destination === undefined ? [] : ['to', destination]),
    ...(destinationPort === undefined || packet.hasSamplePorts ? [] : ['port', destinationPort]),
  ].join(' ')
}

/** Returns the packet that the receiver would send in the opposite direction, to the same port. */
export function reversed(packet: DescribedPacket): DescribedPacket {
  const { source, destination, inputDevice, outputDevice } = packet
  const direction = ({ input: 'output', forward: 'forward', output: 'input' } as const)[packet.direction]
  return {
    ...packet,
    direction,
    source: destination,
    destination: source,
    inputDevice: outputDevice,
    outputDevice: inputDevice,
  }
}

/** Returns the first reply to a request. */
export function expectedReply({ original, ...request }: DescribedPacket): DescribedPacket {
  const ports = { sourcePort: request.destinationPort, destinationPort: request.sourcePort }
  const restored = original && { source: original.destination, sourcePort: original.destinationPort }
  return { ...reversed(request), ...ports, state: 'established', restored }
}
