// The devices that a packet passes and the rows that it matches, as `ip` and `bridge` list them. Plain JSON.
import type { TunnelName } from '../../../../dataplane/index.ts'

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
