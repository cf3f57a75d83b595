// The network config (`net-conf.json`, or the store's `config` key): flannel's JSON by flannel's rules. Decoding,
// defaults and the checks of flannel's etcd mode; subnet-range.ts derives fields, decode-backend.ts decodes `Backend`.

import type { Ipv6Prefix, Prefix } from '../../dataplane/index.ts'
import { INPUT_LIMITS, InputTooLargeError } from '../base/input-limits.ts'
import { orNull } from '../base/or-null.ts'
import { sanitize } from '../base/text.ts'
import { BACKEND_TYPES, type BackendType } from './backend-rows.ts'
import { asConfigError, ConfigError, invalid } from './config-error.ts'
import { type JsonNode, parseJson } from './json-document.ts'
import { type FieldKinds, type FieldValues, JsonFields } from './json-fields.ts'
import { REFUSED_BACKENDS, type RefusedBackend } from './refused-backends.ts'
import { IPV4_RULES, IPV6_RULES, type SubnetRange, subnetRange } from './subnet-range.ts'

/** Every backend that flannel has or had; spelling as in `Backend.Type`, which is matched regardless of case. */
export const KNOWN_BACKENDS: readonly (BackendType | RefusedBackend)[] = [...BACKEND_TYPES, ...REFUSED_BACKENDS]

/** The backend of a new network whose config has no `Backend`. For an existing one, see model/lease/implied-backend.ts. */
export const DEFAULT_BACKEND: BackendType = 'vxlan'

export const NETWORK_KEYS = {
  EnableIPv4: 'boolean',
  EnableIPv6: 'boolean',
  EnableNFTables: 'boolean',
  Network: 'ipv4Prefix',
  SubnetLen: 'unsigned',
  SubnetMin: 'ipv4',
  SubnetMax: 'ipv4',
  IPv6Network: 'ipv6Prefix',
  IPv6SubnetLen: 'unsigned',
  IPv6SubnetMin: 'ipv6',
  IPv6SubnetMax: 'ipv6',
  EndEncryption: 'unsigned',
  AllowFrom: 'prefixes',
  Backend: 'any',
} as const satisfies FieldKinds

export interface NetworkConfig {
  /** `null` with `EnableIPv4` false: IPv6 is enabled then. */
  readonly ipv4: SubnetRange | null
  /** `null` without `EnableIPv6`. */
  readonly ipv6: SubnetRange<Ipv6Prefix> | null
  readonly enableNftables: boolean
  /** See encryption.ts. Absent in a network that has never given up encryption. */
  readonly endEncryption?: number
  /** Sources outside the network that may reach pod addresses; `null` without the key. */
  readonly allowFrom: readonly Prefix[] | null
  readonly backendType: BackendType | RefusedBackend
  /** The raw `Backend` object for the backend's decoder; `null` when absent. */
  readonly backend: JsonFields | null
  readonly notices: readonly ConfigNotice[]
}

/** A default or an unusual value that the operator should know of. */
export interface ConfigNotice {
  /** Such as `Backend.GBP`; empty for the whole config. */
  readonly field: string
  readonly message: string
}

/**
 * Decodes and checks a network config.
 * @throws FlanneletteError `config-invalid` with the field, or with line and column if the text is not valid JSON
 */
export function parseNetworkConfig(text: string): NetworkConfig {
  return asConfigError(() => readNetworkConfig(text, parseConfigDocument(text)))
}

/** Returns the config with this backend, unless it has a `Backend`. */
export function withImpliedBackend(config: NetworkConfig, backendType: BackendType): NetworkConfig {
  return config.backend === null ? { ...config, backendType } : config
}

/** Returns false also for a text that cannot be decoded. */
export function lacksBackend(text: string): boolean {
  return orNull(() => parseNetworkConfig(text))?.backend === null
}

/** Returns a text that has a `Backend`, and so means the same to every node. */
export function withExplicitBackend(text: string, backendType: BackendType): string {
  return lacksBackend(text) ? JSON.stringify({ ...JSON.parse(text), Backend: { Type: backendType } }) : text
}

/** @throws JsonProblem, and ConfigError for a text past the limit */
export function parseConfigDocument(text: string): JsonNode {
  if (text.length <= INPUT_LIMITS.networkConfig.most) return parseJson(text)
  const { why, remedy } = new InputTooLargeError('the network config', 'networkConfig')
  throw new ConfigError('', why, remedy, null)
}

/**
 * Decodes a parsed document: first the types of all fields, as Go does, then flannel's rules.
 * @throws JsonProblem, FlanneletteError `config-invalid`
 */
export function readNetworkConfig(text: string, document: JsonNode): NetworkConfig {
  const given = new JsonFields(text, document, 'the network config').all(NETWORK_KEYS)
  const enableIpv4 = given.EnableIPv4 ?? true
  const enableIpv6 = given.EnableIPv6 ?? false
  if (!enableIpv4 && !enableIpv6) throw noFamily(given)
  const ipv4 = { network: given.Network, length: given.SubnetLen, min: given.SubnetMin, max: given.SubnetMax }
  const ipv6 = {
    network: given.IPv6Network,
    length: given.IPv6SubnetLen,
    min: given.IPv6SubnetMin,
    max: given.IPv6SubnetMax,
  }
  return {
    ipv4: enableIpv4 ? subnetRange(IPV4_RULES, ipv4) : null,
    ...asConfigError(() => readBackend(text, given.Backend), 'Backend'),
    ipv6: enableIpv6 ? subnetRange(IPV6_RULES, ipv6) : null,
    enableNftables: given.EnableNFTables ?? false,
    ...(given.EndEncryption !== null && { endEncryption: given.EndEncryption }),
    allowFrom: given.AllowFrom,
  }
}

/** Returns the error for a config that enables no family; the given networks show which family the operator wants. */
function noFamily({ Network, IPv6Network }: FieldValues<typeof NETWORK_KEYS>): ConfigError {
  if (Network !== null && IPv6Network === null) {
    const remedy = 'Remove EnableIPv4, or set EnableIPv6 to true and add an IPv6Network.'
    return invalid('EnableIPv4', 'is false and EnableIPv6 is not true: pods would have no addresses', remedy)
  }
  const addIpv6 = IPv6Network === null ? ' and add an IPv6Network' : ''
  const addIpv4 = Network === null ? ' and add a Network' : ''
  const remedy = `Set EnableIPv6 to true${addIpv6}, or remove EnableIPv4${addIpv4}.`
  return invalid('EnableIPv6', 'must be true when EnableIPv4 is false', remedy)
}

function readBackend(source: string, node: JsonNode | null) {
  if (node === null) {
    const message = `the network config has no Backend, and the default depends on flannel's version: "vxlan" since 0.29, "udp" before. flannelette takes the backend of the existing leases, and "${DEFAULT_BACKEND}" if there are none. Set Backend.Type, so that all nodes agree`
    return { backendType: DEFAULT_BACKEND, backend: null, notices: [{ field: '', message }] } as const
  }
  const backend = new JsonFields(source, node, 'Backend')
  const given = backend.get('Type', 'string') ?? ''
  const backendType = KNOWN_BACKENDS.find((known) => known === given.toLowerCase())
  if (backendType !== undefined) return { backendType, backend, notices: [] } as const
  const remedy = `Set Backend.Type to one of ${BACKEND_TYPES.join(', ')}.`
  if (given === '') throw invalid('Backend', 'has no Type', remedy)
  throw invalid('Backend.Type', `"${sanitize(given)}" is unknown`, remedy)
}
