// The devices and tables of a cluster, as `ip` and `bridge` list them. Plain JSON; addresses and MACs are text.
import type { TunnelName } from '../../../dataplane/index.ts'

export interface Network {
  /** As in flannel's network config: `vxlan`, `udp`, `host-gw`, `ipip`, `wireguard`, `aws-vpc`, `gce`, … */
  readonly backend: string
  /** False on a single node, which sees neither its pods nor the underlay. */
  readonly isWhole: boolean
  readonly hosts: readonly NetworkHost[]
  /** Between the links of the hosts, with one device on each; `null` if there is none, or if that is not known. */
  readonly router: Router | null
}

/** A network namespace. */
export interface NetworkStack {
  readonly name: string
  readonly devices: readonly Device[]
  readonly routes: readonly RouteRow[]
  readonly neighbours: readonly NeighbourRow[]
}

export interface NetworkHost extends NetworkStack {
  /** False for a peer of a single node, and for a host of a large lab that was not read: it has no devices or tables. */
  readonly isKnown: boolean
  /** The addresses by which its peers know it. */
  readonly addresses: readonly string[]
  readonly subnets: readonly string[]
  /** The name of the link that it is on, and of the router's device there; empty if that is not known. */
  readonly link: string
  readonly fdb: readonly FdbRow[]
  /** Empty on a single node; of many, some. */
  readonly pods: readonly Pod[]
}

/** Has one device. */
export interface Pod extends NetworkStack {
  /** The end of its veth pair on the host. */
  readonly port: string
}

export interface Router extends NetworkStack {
  /** True for the router of a cloud, whose routes the daemons write. */
  readonly isCloud: boolean
}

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
