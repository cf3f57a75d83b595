// The `Backend` object of the network config after decoding. decode-backend.ts reads it.

import type { IpFamily } from '../base/ip-family.ts'
import type { BackendType, CloudType } from './backend-rows.ts'
import type { Encapsulation } from './encapsulations.ts'
import type { ConfigNotice } from './network-config.ts'

/** Address families of the underlay that carry tunnels. `dual`: one tunnel and one device per family. */
export type UnderlayFamilies = 'ipv4' | 'ipv6' | 'dual'

/** Routes of the cloud's network connect the nodes. */
export interface CloudBackend {
  readonly type: CloudType
  /** `RouteTableID`: the tables that get the node's route; `null` if the daemon finds them. */
  readonly routeTables: readonly string[] | null
}

/** Commands of the `extension` backend; `null` for a missing command. */
export interface ExtensionCommands {
  /** Runs before the lease is acquired: its output becomes the lease's backend data. */
  readonly preStartup: string | null
  /** Runs once the lease is acquired. */
  readonly postStartup: string | null
  /** Runs for each peer that joins. */
  readonly subnetAdd: string | null
  /** Runs for each peer that leaves. */
  readonly subnetRemove: string | null
  /** `Shell`, a key that flannel does not have: `/bin/sh -c` runs the commands. */
  readonly shell: boolean
}

/** `separate`: a device for each family. The other modes have one device, and name the family of its endpoints. */
export type WireguardMode = 'separate' | 'auto' | 'ipv4' | 'ipv6'

export interface WireguardConfig {
  readonly mode: WireguardMode
  /** `PSK` in base64, a secret; `null` without one. */
  readonly presharedKey: string | null
  /** `PersistentKeepaliveInterval`; 0 for off. */
  readonly keepaliveSeconds: number
  /** `Hub`: a node's name, or its public address in canonical form. Default: the network has no hub. */
  readonly hub?: string
}

/** What the decoder of a backend returns. The other fields come from the backend's row. */
export type BackendSettings = Omit<BackendConfig, 'type' | 'encapsulation' | 'leaseType'>

export interface BackendConfig {
  readonly type: BackendType
  readonly encapsulation: Encapsulation
  /** The type as leases name it: flannel's `udp` and `alloc` backends leave it empty. */
  readonly leaseType: string
  readonly underlay: UnderlayFamilies
  /**
   * Name of the overlay device, as flannel names it; with `dual` that of the tunnel over IPv4; empty without a tunnel.
   */
  readonly deviceName: string
  /** With `dual` the device of the tunnel over IPv6, else `null`. */
  readonly ipv6DeviceName: string | null
  /** 1 to 16777215; 0 for a backend without VNI. */
  readonly vni: number
  /** UDP port, 1 to 65535, equal on all nodes; 0 for a backend without a port. */
  readonly port: number
  /** UDP port of the device `ipv6DeviceName`. Default: `port`. */
  readonly ipv6Port?: number
  /**
   * With `dual`: one device carries both families. A host needs an underlay address of this family, and publishes one of the
   * other family if it has one. Default: each family has its device.
   */
  readonly sharedDevice?: IpFamily
  readonly wireguard?: WireguardConfig
  /** Underlay MTU in bytes; `null` to use that of the interface. */
  readonly mtuBytes: number | null
  /** `DirectRouting`: peers on the same link are reached by routes, without the tunnel. Default: no. */
  readonly directRouting?: boolean
  readonly cloud?: CloudBackend
  readonly commands?: ExtensionCommands
  /** `GBP`: packet marks cross the tunnel. Default: no. */
  readonly groupPolicy?: boolean
  /** `Learning`: the kernel's device learns MACs. Default: no. */
  readonly learning?: boolean
  /** Sentences for the operator, each of which begins with the key in question. */
  readonly notices: readonly ConfigNotice[]
}
