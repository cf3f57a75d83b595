// The path of a packet as a list of hops. All of it is data: the sentences are in the tables of texts.
import type { DropReason, TunnelName } from '../../../../dataplane/index.ts'

/** A packet that was followed as far as its path is known. */
export interface Followed {
  /** At least one. */
  readonly stops: readonly PathHop[]
  readonly end: PathEnd
}

/** `dropped`: at the last hop. `out-of-sight`: what lies beyond the last hop is not known. */
export type PathEnd = 'delivered' | 'dropped' | 'out-of-sight'

/** The part of the map. `tunnel`: flannel.1, flannel0 and the like. `nic`: eth0 of a host. */
export type HopPlace =
  'pod' | 'veth' | 'bridge' | 'route' | 'arp' | 'fdb' | 'tunnel' | 'engine' | 'nic' | 'underlay' | 'router'

export interface PathHop {
  readonly place: HopPlace
  /** The name of a host; of the link at `underlay`; of the router at `router`. */
  readonly host: string
  /** Set at `pod` and `veth`. */
  readonly pod: string | null
  /** The device on which tcpdump shows exactly `headers`; `null` at a table, in an engine and on the underlay. */
  readonly device: string | null
  /** `out`: from the pod down to the underlay. `in`: up again. */
  readonly side: 'out' | 'between' | 'in'
  readonly space: 'kernel' | 'userspace' | 'wire'
  /** The outermost first; their bytes add up to the length. At a table or in an engine: after its decision. */
  readonly headers: readonly HopHeader[]
  readonly decision: HopDecision
  readonly match: Match | null
  /**
   * `observed`: an engine has recorded the packet here. `derived`: the present state of the hosts says so.
   * `unknown`: that state does not say what happens here, so this is the last hop.
   */
  readonly evidence: 'observed' | 'derived' | 'unknown'
}

export type Match =
  | { readonly table: 'routes'; readonly row: RouteRow }
  | { readonly table: 'neighbours'; readonly row: NeighbourRow }
  | { readonly table: 'fdb'; readonly row: FdbRow }

/** A field is `null` where neither a table nor an engine tells it. */
export type HopHeader = {
  readonly bytes: number
  /** `link`: lasts for one hop. `tunnel`: added by the encapsulation. `packet`: what the pod sent. */
  readonly part: 'link' | 'tunnel' | 'packet'
} & (
  | { readonly layer: 'ethernet'; readonly source: string | null; readonly destination: string | null }
  | {
      readonly layer: 'ipv4' | 'ipv6'
      readonly source: string
      readonly destination: string
      /** Or the hop limit. */
      readonly ttl: number | null
    }
  | { readonly layer: 'udp' | 'tcp'; readonly sourcePort: number | null; readonly destinationPort: number | null }
  | { readonly layer: 'vxlan'; readonly vni: number }
  /** `encrypted`: the pod's packet inside WireGuard, with padding and tag. */
  | { readonly layer: 'icmp' | 'wireguard' | 'encrypted' | 'data' }
)

/** The values that each kind of decision has. `destination` is that of the pod's packet, `peer` a host's address. */
export interface Decisions {
  /** pod: the destination is in another subnet, so the frame goes to the gateway. */
  'pod-gateway': { destination: string; gateway: string }
  /** pod: the destination is in the pod's own subnet. */
  'pod-neighbour': { destination: string }
  /** veth: what enters one end of the pair leaves the other. */
  'veth-out': { pod: string; port: string }
  'veth-in': { pod: string; port: string }
  /** bridge: the frame has the bridge's own MAC, so the host routes it. */
  'bridge-up': { bridge: string }
  /** bridge: the frame has the MAC of a pod on this bridge. */
  'bridge-across': { bridge: string; destination: string }
  /** bridge: ARP gives the MAC of the pod, and the frame leaves by its port. */
  'bridge-down': { bridge: string; destination: string }
  /** route: the route of a peer's subnet leads into the kernel's tunnel device. */
  'route-tunnel': { destination: string; subnet: string; via: string; device: string }
  /** route: one route for the whole pod network leads into a TUN or a WireGuard device. */
  'route-network': { destination: string; subnet: string; device: string }
  /** route: straight to the peer on the same link (host-gw, DirectRouting). */
  'route-direct': { destination: string; subnet: string; via: string; device: string }
  /** route: no route of flannel matches, but one of the underlay, such as the default route. */
  'route-underlay': { destination: string; subnet: string; device: string }
  /** route: the destination is behind this host's bridge. */
  'route-local': { destination: string; subnet: string; device: string }
  /** arp: the gateway of the route has the MAC of the peer's VTEP. */
  'arp-vtep': { address: string; mac: string }
  /** arp: ordinary ARP for the next hop on the underlay. */
  'arp-link': { address: string }
  /** fdb: the VTEP with that MAC is on that host; the tunnel headers are added. */
  fdb: { mac: string; peer: string; vni: number }
  /** tunnel: the kernel's VXLAN device takes the frame, or hands it up. */
  'vxlan-out': { device: string }
  'vxlan-in': { device: string; vni: number }
  /** tunnel: a TUN hands the packet to a program, or takes it back. */
  'tun-out': { device: string }
  'tun-in': { device: string }
  /** tunnel: the kernel's IP in IP device. */
  'ipip-out': { device: string; peer: string }
  'ipip-in': { device: string }
  /** tunnel or engine: the allowed IPs choose the peer and its key. */
  'wireguard-out': { destination: string; subnet: string; peer: string }
  'wireguard-in': { peer: string }
  /** engine: finds the lease of the destination. With VXLAN, `arp-vtep` and `fdb` follow. */
  'engine-lookup': { destination: string; subnet: string }
  /** engine: finds the lease and adds the outer headers (udp, ipip). */
  'engine-wrap': { destination: string; subnet: string; peer: string }
  /** engine: checks and removes the tunnel headers. */
  'engine-unwrap': { peer: string }
  /** nic: the frame leaves for the next hop, which is the peer or a router. */
  'nic-out': { device: string; nextHop: string }
  /** nic: the outer packet is for this host, and its port or protocol is that of the tunnel. */
  'nic-in-tunnel': { device: string }
  /** nic: the packet arrives without a tunnel. */
  'nic-in-plain': { device: string }
  /** underlay: a switch looks at the outermost MACs only. */
  underlay: { nextHop: string }
  /** router: it sees only the outermost IP header, whose destination is `address`. */
  router: { address: string; subnet: string }
  /** router: a route that a daemon wrote into the cloud's table. */
  cloud: { address: string; subnet: string; peer: string }
  /** pod, or route for the host's own address. */
  deliver: { destination: string }
  /** Any place. */
  drop: { reason: DropCause } & Detail
  /** Any place: the packet may be lost here, or cannot be followed. */
  unknown: Detail
}

export interface Detail {
  /** A sentence of `why` or of the simulation, in English; may be empty. */
  readonly detail: string
  /** The simulation has the sentence in each language. */
  readonly translations?: Readonly<Record<string, string>>
}

export type HopDecision = { [K in keyof Decisions]: { readonly kind: K } & Readonly<Decisions[K]> }[keyof Decisions]

/** Drop causes outside an engine. */
export const PATH_DROP_CAUSES = [
  /** No route of a pod, a host or a router matches, or the matching one refuses packets. */
  'unroutable',
  /** No ARP entry, and nobody on the link has the address. */
  'no-neighbour',
  /** As `no-neighbour`, for the address in a lease that has displaced another one. */
  'lease-conflict',
  /** The frame is for a MAC that its receiver does not have. */
  'wrong-mac',
  /** A device or the port of a bridge does not pass frames. */
  'link-down',
  'not-forwarding',
  /** A cloud lets an instance send and receive only with its own address. */
  'cloud-address-check',
  /** The route to the source does not leave by the device on which the packet has arrived (rp_filter). */
  'reverse-path',
  'no-fdb-entry',
  /** No engine runs behind a TUN. */
  'no-daemon',
  /** The sender has no WireGuard peer for the destination, or the receiver does not allow the source for the sender's key. */
  'no-peer',
  /** The TTL runs out in a kernel, as it does in a routing loop. */
  'ttl',
  /** Longer than the MTU of a device or a link. */
  'mtu',
  'firewall',
  /** Loss on the underlay. */
  'lost',
  /** Nothing listens on the port of the tunnel. */
  'port-closed',
  /** The receiver finds a wrong checksum. */
  'damaged',
  /** The receiver did not ask for this reply. */
  'unasked',
  /** The packet arrives, but no socket listens, or the kernel does not answer. */
  'refused',
  /** `why` names the cause in `detail`. */
  'other',
] as const

/** A kernel VTEP that drops for the same cause as the engine has the engine's reason. */
export type DropCause = DropReason | (typeof PATH_DROP_CAUSES)[number]

// The devices that a packet passes and the rows that it matches, as `ip` and `bridge` list them.

export interface Device {
  readonly name: string
  /** `nic`: leads to the underlay, or is the interface of a pod. `veth`: the host's end of a pod's pair. */
  readonly role: 'nic' | 'veth' | 'bridge' | 'tunnel'
  /** `null` for a device without Ethernet headers. */
  readonly mac: string | null
  readonly mtuBytes: number
  /** With prefix lengths: `10.244.1.1/24`. */
  readonly addresses: readonly string[]
  readonly tunnel?: DeviceTunnel
}

export interface DeviceTunnel {
  readonly encapsulation: TunnelName | 'wireguard'
  /** True if the device is a TUN, behind which a program encapsulates. */
  readonly isUserspace: boolean
  /** The outer source address. */
  readonly local: string
  /** The UDP port on which the host listens; 0 for IP in IP. */
  readonly port: number
  /** 0 without VXLAN. */
  readonly vni: number
  /** Of the VTEP; `null` without VXLAN. */
  readonly mac: string | null
}

interface Row {
  readonly device: string
  /**
   * Who holds the row. `engine`: the forwarding table of a userspace host, written as a kernel VTEP would hold it.
   * `wireguard`: the allowed IPs of a peer, with its endpoint as `via`.
   */
  readonly holder: 'kernel' | 'engine' | 'wireguard' | 'cloud'
}

export interface RouteRow extends Row {
  /** The default route is `0.0.0.0/0` or `::/0`. */
  readonly subnet: string
  /** `null` if the subnet is on the link of the device. */
  readonly via: string | null
  /** Set for a route that refuses packets; it has no device. */
  readonly type?: 'blackhole' | 'unreachable' | 'prohibit'
  /** Absent for the main table. */
  readonly table?: string
  /** The UDP port of a WireGuard peer. */
  readonly port?: number
  /** Set if the route holds only for packets from this link: a cloud may have a table for each. */
  readonly fromLink?: string
}

export interface NeighbourRow extends Row {
  readonly address: string
  readonly mac: string
}

export interface FdbRow extends Row {
  readonly mac: string
  readonly destination: string
}
