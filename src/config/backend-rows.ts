// What each backend is: one row of plain data, which daemon, tools, lab and browser import. Code asks a row for a property,
// never for its name. Behaviour stands in tables of the type `Record<BackendType, …>`.
import type { IpFamily } from '../base/ip-family.ts'
import { ENCAPSULATIONS, type EncapsulationRow } from './encapsulations.ts'

interface BackendProperties extends EncapsulationRow {
  /** What connects the nodes: tunnel devices, routes of the hosts, routes of a cloud, the operator's commands, or nothing. */
  readonly carrier: 'tunnel' | 'routes' | 'cloud' | 'commands' | 'none'
  /** Whether leases name the backend. flannel leaves `BackendType` empty for the others. */
  readonly isNamedInLeases: boolean
  /** The UDP port unless the config sets one; `null` for a backend without ports. */
  readonly defaultPort: number | null
  /** The families of pods' packets that it carries between nodes. */
  readonly families: readonly IpFamily[]
  /** What can forward its tunnel, the default first: our engine, a device of the kernel, or a program. */
  readonly forwarders: readonly ('engine' | 'kernel' | 'program')[]
  readonly hasMtuKey: boolean
  readonly hasDirectRouting: boolean
}

export interface BackendRow extends BackendProperties {
  readonly type: BackendType
}

const VXLAN: BackendProperties = {
  ...ENCAPSULATIONS.vxlan,
  carrier: 'tunnel',
  isNamedInLeases: true,
  // The default of flannel and Linux; IANA's port is 4789.
  defaultPort: 8472,
  families: ['ipv4', 'ipv6'],
  forwarders: ['engine', 'kernel'],
  hasMtuKey: true,
  hasDirectRouting: true,
}

const UDP: BackendProperties = {
  ...ENCAPSULATIONS.udp,
  carrier: 'tunnel',
  isNamedInLeases: false,
  defaultPort: 8285,
  families: ['ipv4'],
  forwarders: ['engine'],
  hasMtuKey: false,
  hasDirectRouting: false,
}

const WIREGUARD: BackendProperties = {
  ...ENCAPSULATIONS.wireguard,
  carrier: 'tunnel',
  isNamedInLeases: true,
  defaultPort: 51820,
  families: ['ipv4', 'ipv6'],
  forwarders: ['kernel', 'program'],
  hasMtuKey: true,
  hasDirectRouting: false,
}

const IPIP: BackendProperties = {
  ...ENCAPSULATIONS.ipip,
  carrier: 'tunnel',
  isNamedInLeases: true,
  defaultPort: null,
  families: ['ipv4'],
  // Raw sockets have no offloads, so the kernel comes first.
  forwarders: ['kernel', 'engine'],
  hasMtuKey: true,
  hasDirectRouting: true,
}

const NO_TUNNEL: Omit<BackendProperties, 'carrier' | 'isNamedInLeases'> = {
  ...ENCAPSULATIONS.none,
  defaultPort: null,
  families: ['ipv4', 'ipv6'],
  forwarders: [],
  hasMtuKey: false,
  hasDirectRouting: false,
}

const CLOUD = { ...NO_TUNNEL, carrier: 'cloud', isNamedInLeases: false, families: ['ipv4'] } as const

/** By `Backend.Type`, in the order in which messages list them. */
const PROPERTIES = {
  vxlan: VXLAN,
  'host-gw': { ...NO_TUNNEL, carrier: 'routes', isNamedInLeases: true },
  udp: UDP,
  wireguard: WIREGUARD,
  ipip: IPIP,
  extension: { ...NO_TUNNEL, carrier: 'commands', isNamedInLeases: true },
  alloc: { ...NO_TUNNEL, carrier: 'none', isNamedInLeases: false },
  'aws-vpc': CLOUD,
  gce: CLOUD,
} satisfies Record<string, BackendProperties>

export type BackendType = keyof typeof PROPERTIES

/** A backend whose packets follow the routes of a cloud. */
export type CloudType = {
  [Type in BackendType]: (typeof PROPERTIES)[Type] extends typeof CLOUD ? Type : never
}[BackendType]

export const BACKEND_TYPES = Object.keys(PROPERTIES) as readonly BackendType[]

export const BACKENDS = Object.fromEntries(
  BACKEND_TYPES.map((type): [BackendType, BackendRow] => [type, { ...PROPERTIES[type], type }]),
) as Readonly<Record<BackendType, BackendRow>>

/** Returns the row for a name from outside, such as the type of a lease; `undefined` if this version has none. */
export function backendNamed(name: string | undefined): BackendRow | undefined {
  return name !== undefined && Object.hasOwn(BACKENDS, name) ? BACKENDS[name as BackendType] : undefined
}

export function backendsWith(has: (backend: BackendRow) => boolean): BackendType[] {
  return BACKEND_TYPES.filter((type) => has(BACKENDS[type]))
}
