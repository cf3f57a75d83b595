// What a lab needs to know of each backend that it runs: one row each.

export type VpcProvider = 'aws-vpc' | 'gce'

export interface LabBackendRow {
  /** Keys of `Backend` in the lab's network config, beside `Type`. */
  readonly settings: Readonly<Record<string, unknown>>
  /** Flags that keep the daemons of the hosts apart, which share their files; given the directory of a host. */
  readonly hostFlags: (directory: string) => readonly string[]
  /** The nftables match of its packets on the underlay, with flannel's default ports; `null` without a tunnel. */
  readonly tunnelMatch: string | null
  /** True if its tunnels are VXLAN: they have a VNI, MACs and optional checksums, and can carry IPv6 over IPv4. */
  readonly hasVtep: boolean
  /** True if `--dataplane kernel` selects a tunnel device of the kernel. */
  readonly hasKernelDataplane: boolean
  /** True if it works between IPv6 addresses of hosts. */
  readonly hasIpv6: boolean
  readonly hasDirectRouting: boolean
  /** True if hosts may have a router between them. */
  readonly crossesRouters: boolean
  /** The cloud (cloud/) whose instances the hosts are, and whose route tables carry the packets of pods. */
  readonly cloud: VpcProvider | null
}

const DEFAULT_ROW: LabBackendRow = {
  settings: {},
  hostFlags: () => [],
  tunnelMatch: null,
  hasVtep: false,
  hasKernelDataplane: false,
  hasIpv6: false,
  hasDirectRouting: false,
  crossesRouters: true,
  cloud: null,
}

const ROWS = {
  vxlan: {
    ...DEFAULT_ROW,
    settings: { VNI: 1 },
    tunnelMatch: 'udp dport 8472',
    hasVtep: true,
    hasKernelDataplane: true,
    hasIpv6: true,
    hasDirectRouting: true,
  },
  udp: { ...DEFAULT_ROW, tunnelMatch: 'udp dport 8285' },
  'host-gw': { ...DEFAULT_ROW, hasIpv6: true, crossesRouters: false },
  wireguard: {
    ...DEFAULT_ROW,
    hostFlags: (directory) => [
      `--wireguard-socket-dir=${directory}/wireguard`,
      `--wireguard-key-file=${directory}/wgkey`,
    ],
    tunnelMatch: 'udp dport { 51820, 51821 }',
    hasKernelDataplane: true,
    hasIpv6: true,
  },
  ipip: { ...DEFAULT_ROW, tunnelMatch: 'ip protocol 4', hasKernelDataplane: true, hasDirectRouting: true },
  'aws-vpc': { ...DEFAULT_ROW, cloud: 'aws-vpc' },
  gce: { ...DEFAULT_ROW, cloud: 'gce' },
} satisfies Record<string, LabBackendRow>

export type LabBackend = keyof typeof ROWS

export const LAB_BACKEND_ROWS: Readonly<Record<LabBackend, LabBackendRow>> = ROWS

/** The default comes first. */
export const LAB_BACKENDS = Object.keys(ROWS) as [LabBackend, ...LabBackend[]]

/** `vxlan, ipip`: the backends that have a property, for a remedy. */
export function backendsWith(has: (row: LabBackendRow) => boolean): string {
  return LAB_BACKENDS.filter((backend) => has(LAB_BACKEND_ROWS[backend])).join(', ')
}
