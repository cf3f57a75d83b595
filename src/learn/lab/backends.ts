// The backends that a lab runs: the row of each, with what only a lab needs to know.
import { BACKENDS, type BackendRow, type BackendType, type CloudType } from '../../config/backend-rows.ts'
import { WIREGUARD_DEVICES, WIREGUARD_PORTS } from '../../config/backends/wireguard.ts'
import { programSocket } from '../../config/wireguard-options.ts'
import { tunnelTransport } from '../../host/tunnel-transport.ts'
import { API_SOCKET } from '../../model/state/file-names.ts'

interface LabNeeds {
  /** Keys of `Backend` in the lab's network config, beside `Type`. */
  readonly settings: Readonly<Record<string, unknown>>
  /** Flags that keep the daemons of the hosts apart, which share their files; given the directory of a host. */
  readonly hostFlags: (directory: string) => readonly string[]
  /** The socket with the longest path in the directory of a host. */
  readonly longestSocket: string
  /** The nftables match of its packets on the underlay, with the default ports; `null` without a tunnel. */
  readonly tunnelMatch: string | null
  /** The cloud (cloud/) whose instances the hosts are, and whose route tables carry the packets of pods. */
  readonly cloud: CloudType | null
}

export type LabBackendRow = BackendRow & LabNeeds

/** What differs from the defaults of `labRow`; `null` for a backend that connects no pods by itself. */
const NEEDS = {
  vxlan: { settings: { VNI: 1 } },
  udp: {},
  'host-gw': {},
  wireguard: {
    hostFlags: (directory) => [
      `--wireguard-socket-dir=${directory}/wireguard`,
      `--wireguard-key-file=${directory}/wgkey`,
    ],
    longestSocket: programSocket('wireguard', WIREGUARD_DEVICES.ipv6),
    tunnelMatch: `udp dport { ${WIREGUARD_PORTS.ipv4}, ${WIREGUARD_PORTS.ipv6} }`,
  },
  ipip: {},
  'aws-vpc': { cloud: 'aws-vpc' },
  gce: { cloud: 'gce' },
  extension: null,
  alloc: null,
} satisfies Record<BackendType, Partial<LabNeeds> | null>

export type LabBackend = { [Type in BackendType]: (typeof NEEDS)[Type] extends null ? never : Type }[BackendType]

/** The default comes first. */
export const LAB_BACKENDS = Object.entries(NEEDS).flatMap(([type, needs]) => (needs === null ? [] : [type])) as [
  LabBackend,
  ...LabBackend[],
]

export const LAB_BACKEND_ROWS = Object.fromEntries(LAB_BACKENDS.map((type) => [type, labRow(type)])) as Readonly<
  Record<LabBackend, LabBackendRow>
>

function labRow(type: LabBackend): LabBackendRow {
  const row = BACKENDS[type]
  const tunnelMatch = row.carrier === 'tunnel' ? tunnelTransport(row, row.defaultPort ?? 0).nft : null
  const defaults = { settings: {}, hostFlags: () => [], longestSocket: `state/${API_SOCKET}`, tunnelMatch, cloud: null }
  return { ...row, ...defaults, ...NEEDS[type] }
}
