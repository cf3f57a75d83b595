// The forms in which a packet of a pod crosses the underlay: one row of plain data each. Several backends may share a form.
// Code that knows only the form (an engine, a trace, a link of the kernel) reads these rows; backend-rows.ts includes them.
import type { TunnelName } from '../../dataplane/index.ts'

/** `none` adds nothing to a packet. */
export type Encapsulation = TunnelName | 'wireguard' | 'none'

export interface EncapsulationRow {
  readonly encapsulation: Encapsulation
  /** The name in a sentence. */
  readonly title: string
  /** The protocol in the outer IP header; `null` without a tunnel. Only UDP has ports. */
  readonly protocol: 'udp' | 'ipip' | null
  /** The headers between the outer and the inner IP header, the outermost first. */
  readonly headers: readonly ('udp' | 'vxlan' | 'ethernet' | 'wireguard')[]
  /**
   * What selects the peer of a packet. `vtep-mac`: a neighbour entry and an FDB entry; such a tunnel has a VNI and MACs.
   * `public-address`: the route names the peer's host. `key`: the allowed IPs of a public key; such a tunnel encrypts.
   */
  readonly nextHop: 'vtep-mac' | 'public-address' | 'key'
  /** Whether the outer header gets DF and TTL from the inner one. Otherwise the sender chooses them. */
  readonly copiesDfAndTtl: boolean
  /** Whether each end of the tunnel decrements the inner TTL. */
  readonly countsHop: boolean
  /** The type of the kernel's device, as `ip link` and the kernel's module name it; `null` if the kernel has none. */
  readonly linkKind: 'vxlan' | 'ipip' | 'wireguard' | null
  /** The name by which our engine knows the form; `null` if the engine does not have it. */
  readonly engine: TunnelName | null
}

export const ENCAPSULATIONS: Readonly<Record<Encapsulation, EncapsulationRow>> = {
  vxlan: {
    encapsulation: 'vxlan',
    title: 'VXLAN',
    protocol: 'udp',
    headers: ['udp', 'vxlan', 'ethernet'],
    nextHop: 'vtep-mac',
    copiesDfAndTtl: false,
    countsHop: false,
    linkKind: 'vxlan',
    engine: 'vxlan',
  },
  udp: {
    encapsulation: 'udp',
    title: 'plain UDP',
    protocol: 'udp',
    headers: ['udp'],
    nextHop: 'public-address',
    copiesDfAndTtl: false,
    countsHop: true,
    linkKind: null,
    engine: 'udp',
  },
  ipip: {
    encapsulation: 'ipip',
    title: 'IP in IP',
    protocol: 'ipip',
    headers: [],
    nextHop: 'public-address',
    copiesDfAndTtl: true,
    countsHop: false,
    linkKind: 'ipip',
    engine: 'ipip',
  },
  wireguard: {
    encapsulation: 'wireguard',
    title: 'WireGuard',
    protocol: 'udp',
    headers: ['udp', 'wireguard'],
    nextHop: 'key',
    copiesDfAndTtl: false,
    countsHop: false,
    linkKind: 'wireguard',
    engine: null,
  },
  none: {
    encapsulation: 'none',
    title: 'no tunnel',
    protocol: null,
    headers: [],
    nextHop: 'public-address',
    copiesDfAndTtl: false,
    countsHop: false,
    linkKind: null,
    engine: null,
  },
}

/** Returns the form of a device of the kernel by its `info_kind`; `undefined` for any other device, such as a TUN. */
export function encapsulationOfLink(kind: string | undefined): EncapsulationRow | undefined {
  return Object.values(ENCAPSULATIONS).find(({ linkKind }) => linkKind === kind)
}
