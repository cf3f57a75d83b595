// The attributes that a start writes into its lease. A copy of a host's disk has the VTEP MAC and the WireGuard key of the
// original, and peers reach only one holder of either. So a start never announces what the lease of another node has.

import { formatMac } from '../../../dataplane/index.ts'
import { USERSPACE_MAC_OCTET } from '../../../dataplane/internal.ts'
import { familyOf, IP_FAMILIES, type IpFamily } from '../../base/ip-family.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { vxlanData } from '../../model/lease/flannel-json.ts'
import {
  holderOf,
  identityOf,
  type Lease,
  type LeaseAttributes,
  sameSubnet,
  tunnelFor,
} from '../../model/lease/lease.ts'
import { publicKeyOf, wireguardData } from '../../model/lease/wireguard-lease.ts'
import type { Backend } from '../backend/backend.ts'
import type { PlannedTunnel } from '../backend/node.ts'
import type { AgentOptions } from './agent-options.ts'
import type { StartPlan } from './start-plan.ts'

export interface PreparedBackend {
  readonly backend: Backend
  /** Result of the preparation: the backend data of a backend without VTEPs, or the public key of WireGuard. */
  readonly leaseData: unknown
}

export class OwnAttributes {
  readonly #plan: StartPlan
  readonly #options: AgentOptions
  readonly #backend: Backend | undefined
  #leaseData: unknown

  /** `prepared` is `null` for a node that forwards already, from its persisted lease. */
  constructor(plan: StartPlan, prepared: PreparedBackend | null, options: AgentOptions) {
    this.#plan = plan
    this.#options = options
    this.#backend = prepared?.backend
    this.#leaseData = prepared?.leaseData
  }

  /** True if key or MAC may come from the disk of another node, because no persisted lease shows them as this node's. */
  get mayBeCopied(): boolean {
    const { persisted, backend } = this.#plan
    if (persisted !== null) return false
    return backend.wireguard !== undefined || IP_FAMILIES.some((family) => this.#options.state.readMac(family) !== null)
  }

  /** Returns whether the lease announces another WireGuard key than this start has, as after a reboot. */
  hasOtherKey(lease: Lease): boolean {
    return this.#plan.backend.wireguard !== undefined && publicKeyOf(lease) !== this.#leaseData
  }

  /** `existing`: the lease of this node among `leases`, those of the store. */
  choose(existing: Lease | null, leases: readonly Lease[]): LeaseAttributes {
    const { addresses, backend, node, assignment } = this.#plan
    // An address does not show the holder: a host that is switched off may have had the address of this one.
    const isOwn = (lease: Lease) =>
      assignment === null ? existing !== null && sameSubnet(lease, existing) : lease.nodeName === assignment.nodeName
    const others = leases.filter((lease) => !isOwn(lease))
    if (backend.wireguard !== undefined) this.#replaceSharedKey(others)
    const data: { ipv4?: unknown; ipv6?: unknown } = {}
    for (const tunnel of node.tunnels) {
      const ofTunnel = this.#backendData(tunnel, existing, others)
      for (const { family } of tunnel.networks) data[family] = ofTunnel
    }
    return {
      ...addresses,
      backendType: backend.leaseType,
      ...(data.ipv4 === undefined ? {} : { backendData: data.ipv4 }),
      ...(data.ipv6 === undefined ? {} : { backendV6Data: data.ipv6 }),
    }
  }

  #replaceSharedKey(others: readonly Lease[]): void {
    const rival = others.find((lease) => publicKeyOf(lease) === this.#leaseData)
    if (rival === undefined || this.#backend?.replaceKey === undefined) return
    this.#leaseData = this.#backend.replaceKey()
    const cause = 'this host is a copy of that node'
    this.#options.log.warn(
      'wireguard-key-replaced',
      `made a new WireGuard key: the lease of ${holderOf(rival)} has the stored one; ${cause}`,
    )
  }

  #backendData({ underlayAddress, port }: PlannedTunnel, existing: Lease | null, others: readonly Lease[]): unknown {
    const { backend } = this.#plan
    if (backend.wireguard !== undefined) return wireguardData(String(this.#leaseData), port ?? backend.port)
    if (BACKENDS[backend.type].nextHop !== 'vtep-mac') return this.#leaseData
    return vxlanData(backend.vni, this.#vtepMac(familyOf(underlayAddress), existing, others))
  }

  /**
   * The MAC of the device over that family: the persisted one, else that of the existing lease, else a new one. A MAC that was
   * persisted under another public address is not used even if no lease has it: the original of a copy may be switched off.
   */
  #vtepMac(family: IpFamily, existing: Lease | null, others: readonly Lease[]): number {
    const { persisted, addresses } = this.#plan
    const { state, log, random, unopenedBackend } = this.#options
    const isSameNode = persisted === null || identityOf(persisted.lease.attributes) === identityOf(addresses)
    const stored = isSameNode ? state.readMac(family) : null
    const announced = existing === null ? null : deviceMac(existing, family)
    for (const mac of new Set([stored, announced])) {
      if (mac === null) continue
      const rival = others.find(({ tunnels }) => tunnels.some(({ vtepMac }) => vtepMac === mac))
      if (rival === undefined) return mac
      log.warn('mac-replaced', `replaced the VTEP MAC ${formatMac(mac)}: the lease of ${holderOf(rival)} has it`)
    }
    return randomMac(random, unopenedBackend.dataplane === 'userspace' && unopenedBackend.why === null)
  }
}

/** The MAC of the device over that family in a lease; `null` where IPv6 packets went through the device over IPv4. */
function deviceMac(lease: Lease, family: IpFamily): number | null {
  const mac = tunnelFor(lease, family)?.vtepMac ?? null
  return family === 'ipv6' && mac === tunnelFor(lease, 'ipv4')?.vtepMac ? null : mac
}

/** A random locally administered unicast MAC, IEEE 802. Its first octet tells peers whether the node `isUserspace`. */
export function randomMac(random: () => number, isUserspace = false): number {
  const octets = Array.from({ length: 6 }, () => Math.floor(random() * 256))
  const first = (octets[0]! & 0xfc) | 0x02
  octets[0] = isUserspace ? USERSPACE_MAC_OCTET : first === USERSPACE_MAC_OCTET ? 0x02 : first
  return octets.reduce((mac, octet) => mac * 256 + octet, 0)
}
