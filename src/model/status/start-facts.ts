// What a start with given flags would meet. The code of the daemon finds it out; `doctor` and `config check` report it.

import type { IpFamily } from '../../base/ip-family.ts'
import type { Remedy } from '../../base/remedy.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import type { BackendType } from '../../config/backend-rows.ts'
import type { DataplaneKind } from '../../config/options.ts'

/** What a start would choose on this host. */
export interface HostChoice {
  /** For a config without `Backend`, the leases decide it. */
  readonly backend: BackendType
  readonly interface: string
  /** Addresses that sockets would bind to, IPv4 first. */
  readonly addresses: readonly string[]
  /** The address by which the store would know the node. */
  readonly publicIp: string
  /** The reasons for interface and addresses. */
  readonly how: string
  /** Bytes. */
  readonly underlayMtu: number
  /** `FLANNEL_MTU`, bytes. */
  readonly overlayMtu: number
  /** What the start would warn of, a sentence each. */
  readonly warnings: readonly string[]
}

export interface StartFacts {
  readonly origin: string
  /** What would end the start, or make it wait. */
  readonly obstacles: readonly { readonly message: string; readonly remedy: Remedy }[]
  /** From the network config; `null` if that cannot be read. `port` is 0 without a tunnel. */
  readonly network:
    | (Pick<BackendConfig, 'type' | 'port' | 'ipv6Port'> & { readonly families: readonly IpFamily[] })
    | null
  /** The flags of WireGuard, and whether its program and `wg` are installed. */
  readonly wireguard?: {
    readonly dataplane: DataplaneKind
    readonly program: string
    readonly hasProgram: boolean
    readonly hasWg: boolean
  }
  /** `null` if the start would not get that far. */
  readonly underlay: HostChoice | null
  /** True if the daemon would add its forward rules to the chain FORWARD of iptables; absent if that is not known. */
  readonly appendsForwardRules?: boolean
  /** `EnableNFTables` of the network config; absent if that is not known. */
  readonly usesNftables?: boolean
  /** Who would forward a tunnel of the engine; absent or `null` for another backend, or if that is not known. */
  readonly forwarder?: 'kernel' | 'userspace' | null
  /** True if a flag selects the underlay interface. */
  readonly namesInterface: boolean
}
