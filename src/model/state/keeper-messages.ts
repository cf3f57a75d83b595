// What a member's keeper and its gate tell each other. The gate reads no file and has no login, so all that it knows comes here.

/** As a range of etcd: without `to`, only the key `from`. */
export interface ReadableRange {
  readonly from: string
  readonly to: string | null
}

/** The part that comes from the member's files, so the gate has it without a quorum. Keys and certificates are in PEM form. */
export interface GateSettings {
  /** `null` for all addresses. */
  readonly address: string | null
  readonly port: number
  /** The URL of etcd on loopback. */
  readonly etcdUrl: string
  readonly ca: string
  readonly chain: string
  readonly key: string
  /** The certificates that sign those of hosts, and of tokens. */
  readonly hostAuthority: string
  readonly tokenAuthority: string
  /** Serial numbers, as all here in lower-case hexadecimal digits. */
  readonly revoked: readonly string[]
  readonly rootSerial: string
  /** What every host and every token may read. */
  readonly readable: readonly ReadableRange[]
  /** What every daemon watches. */
  readonly leases: ReadableRange
}

/** The most that a host's lease or name may have. Every node reads those of all hosts. */
export const MAX_VALUE_BYTES = 8 * 1024

/** The rights of one host. */
export interface HostRights {
  readonly user: string
  readonly leaseKeys: readonly string[]
  readonly nameKeys: readonly string[]
  /** True if a lease with an IPv6 subnet must have a public IPv6 address, because a flanneld would crash without it. */
  readonly needsIpv6Address?: boolean
}

/** The hosts by the serial numbers of their certificates. */
export type Roster = readonly (readonly [string, HostRights])[]

/** The requests that the keeper of the first host answers. */
export const KEEPER_PATHS = {
  invitee: '/invitee',
  login: '/login',
  memberCertificate: '/member-certificate',
  revocations: '/revocations',
} as const

/** Not a path of a client: the gate asks for the present roster. */
export const REFRESH = 'refresh'

export interface KeeperRequest {
  readonly path: string
  /** That of the client's certificate. */
  readonly serial: string
  readonly body: string
}

export interface KeeperResponse {
  /** Of HTTP. */
  readonly status: number
  readonly body: string
}

export type ToGate =
  | { readonly type: 'settings'; readonly settings: GateSettings }
  /** `null` while the keeper cannot follow the store. */
  | { readonly type: 'roster'; readonly roster: Roster | null }
  | { readonly type: 'response'; readonly id: number; readonly response: KeeperResponse }

export type ToKeeper =
  | { readonly type: 'confined' }
  | { readonly type: 'log'; readonly sentence: string }
  | { readonly type: 'request'; readonly id: number; readonly request: KeeperRequest }

/** The header `Server` of a gate's pages. etcd sends none. */
export const GATE_NAME = 'flannelette gate'
/** The status with which the keeper of any other member answers a request (RFC 9110, 15.5.20). */
export const NOT_FIRST_HOST = 421
