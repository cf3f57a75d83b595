// Checks a network config for an operator: reports every error with its position, keys without effect, and the derived
// values. The rules are those of the daemon (network-config.ts, decode-backend.ts): after each error they are applied
// again without that field.

import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'
import { formatAddress, formatPrefix, type Prefix } from '../../dataplane/index.ts'
import type { Remedy } from '../base/remedy.ts'
import { nearest, sanitize } from '../base/text.ts'
import { decodeText } from '../base/text-input.ts'
import type { BackendConfig, WireguardConfig } from './backend-config.ts'
import { BACKENDS, type BackendType } from './backend-rows.ts'
import { VXLAN_KEYS } from './backends/vxlan.ts'
import { asConfigError, ConfigError } from './config-error.ts'
import { BACKEND_DECODERS, decodeBackend } from './decode-backend.ts'
import { extensionsIn, withoutExtensions } from './json-comments.ts'
import { type JsonMember, type JsonNode, memberOf, parseJson, positionOf, type TextPosition } from './json-document.ts'
import { type FieldKinds, JsonFields } from './json-fields.ts'
import { overheadBytes } from './mtu.ts'
import {
  DEFAULT_BACKEND,
  KNOWN_BACKENDS,
  NETWORK_KEYS,
  type NetworkConfig,
  parseConfigDocument,
  readNetworkConfig,
  withImpliedBackend,
} from './network-config.ts'
import { isRefused } from './refused-backends.ts'
import type { SubnetRange } from './subnet-range.ts'

interface ConfigFinding extends TextPosition {
  readonly severity: 'error' | 'warning'
  /** `SubnetLen`, `Backend.VNI`; empty when the error is about no field. */
  readonly field: string
  readonly message: string
  readonly remedy: Remedy
}

export interface ConfigReport {
  /** In the order of the text. */
  readonly findings: readonly ConfigFinding[]
  /** The derived values by name; `null` after an error. */
  readonly derived: Readonly<Record<string, string>> | null
}

/** Fields whose rules need the value of another field: they are removed with it. */
const DEPENDENT: Readonly<Record<string, readonly string[]>> = {
  Network: ['SubnetLen', 'SubnetMin', 'SubnetMax'],
  SubnetLen: ['SubnetMin', 'SubnetMax'],
  IPv6Network: ['IPv6SubnetLen', 'IPv6SubnetMin', 'IPv6SubnetMax'],
  IPv6SubnetLen: ['IPv6SubnetMin', 'IPv6SubnetMax'],
}

interface StandIn {
  readonly removed: readonly string[]
  /** Members added in place of the removed ones, as JSON. */
  readonly added: string
}

/** Values that replace a required field once its error was reported. */
const STAND_INS: Readonly<Record<string, string>> = {
  Network: '{"Network":"10.0.0.0/8"}',
  IPv6Network: '{"IPv6Network":"fd00::/8"}',
  Backend: '{"Backend":{"Type":"vxlan"}}',
  'Backend.Type': '{"Type":"vxlan"}',
}

/** Returns the changes by which a document is checked further after an error in `field`. */
function standInFor(document: JsonNode, field: string): StandIn {
  if (field === 'EnableIPv4' || field === 'EnableIPv6') return switchStandIn(document, field)
  return { removed: [field, ...(DEPENDENT[field] ?? [])], added: STAND_INS[field] ?? '{}' }
}

/**
 * When a switch is wrong, the networks of the config show which families the operator wants: errors that only follow
 * from the wrong switch, such as a missing network of the other family, are not reported.
 */
function switchStandIn(document: JsonNode, field: 'EnableIPv4' | 'EnableIPv6'): StandIn {
  const has = (name: string) => memberOf(document, name) !== undefined
  if (field === 'EnableIPv4') {
    return { removed: [field], added: has('IPv6Network') && !has('Network') ? '{"EnableIPv4":false}' : '{}' }
  }
  const isSet = (name: string, value: boolean) => {
    const node = memberOf(document, name)
    return node?.kind === 'boolean' && node.value === value
  }
  const isIpv6Alone = isSet('EnableIPv4', false)
  // The Backend then contradicts the switches and is replaced.
  if (isSet('EnableIPv6', true) && isIpv6Alone) return { removed: ['Backend'], added: STAND_INS.Backend! }
  const wantsIpv6 = !isSet('EnableIPv6', true) && (isIpv6Alone || has('IPv6Network'))
  return { removed: [field], added: wantsIpv6 ? '{"EnableIPv6":true}' : '{}' }
}

/** More than the number of fields of a config. */
const MAX_ROUNDS = 40
/** Number of keys of an object that are reported one by one; the rest is counted. */
const MAX_IGNORED_KEYS = 20

/**
 * Reports all errors in the text of a network config, and its derived values. Never throws.
 * @param implied the backend for a config without `Backend`
 */
export function checkNetworkConfig(source: string, implied: BackendType = DEFAULT_BACKEND): ConfigReport {
  let document: JsonNode
  try {
    document = asConfigError(() => parseConfigDocument(source))
    asConfigError(() => new JsonFields(source, document, 'the network config'))
  } catch (error) {
    return { findings: [errorFinding(source, null, error as ConfigError)], derived: null }
  }
  return new Check(source, document, implied).run()
}

/**
 * As {@link checkNetworkConfig} for the bytes of a local file, with a warning for each cause for which flanneld would
 * refuse them. `text` is what a node reads from that file.
 */
export function checkConfigFile(bytes: Uint8Array, implied?: BackendType): ConfigReport & { readonly text: string } {
  const source = decodeText(bytes)
  const text = withoutExtensions(source)
  const warnings: ConfigFinding[] = []
  const warn = (cause: string, at: number, remedy: string) => {
    const message = `${cause}: flannelette accepts this in a file but not in etcd, and flanneld refuses it`
    warnings.push({ severity: 'warning', field: '', ...positionOf(text, at), message, remedy })
  }
  // The mark of UTF-32LE begins with that of UTF-16LE, and such a file gets an error instead.
  const encoding = source.includes('\0') ? null : getBOMEncoding(bytes)
  if (encoding !== null) {
    warn(`${encoding.toUpperCase()} with a byte order mark`, 0, 'Save the file as UTF-8 without a byte order mark.')
  }
  const extensions = extensionsIn(source)
  for (const cause of new Set(extensions.map((extension) => extension.cause))) {
    warn(cause, extensions.find((extension) => extension.cause === cause)!.at, 'Change the file to plain JSON.')
  }
  const { findings, derived } = checkNetworkConfig(text, implied)
  return { text, derived, findings: [...warnings, ...findings].sort(byPosition) }
}

function byPosition(a: TextPosition, b: TextPosition): number {
  return a.line - b.line || a.column - b.column
}

export interface DecodedConfig {
  readonly config: NetworkConfig
  readonly backend: BackendConfig
}

class Check {
  readonly #source: string
  readonly #original: JsonNode
  readonly #implied: BackendType
  readonly #findings: ConfigFinding[] = []
  /** The document without the fields that have errors. */
  #document: JsonNode

  constructor(source: string, document: JsonNode, implied: BackendType) {
    this.#source = source
    this.#implied = implied
    this.#original = document
    // Go reads `null` as an object without members.
    this.#document = document.kind === 'null' ? parseJson('{}') : document
  }

  run(): ConfigReport {
    this.#checkKeys(this.#original, NETWORK_KEYS, '')
    const backend = memberOf(this.#original, 'Backend')
    const kinds = backend?.kind === 'object' ? keysOf(backend) : null
    if (backend !== undefined && kinds !== null) this.#checkKeys(backend, kinds, 'Backend.')
    let decoded: DecodedConfig | null = null
    for (let round = 0; round < MAX_ROUNDS && decoded === null; round++) decoded = this.#decode()
    if (this.#findings.some(({ severity }) => severity === 'error')) decoded = null
    const notices = decoded === null ? [] : [...decoded.config.notices, ...decoded.backend.notices]
    for (const { field, message } of notices) this.#warn(field, message)
    const findings = this.#findings.sort(byPosition)
    return { findings, derived: decoded === null ? null : derivedOf(decoded) }
  }

  /** Checks the types of known fields; reports unknown and repeated keys. */
  #checkKeys(object: JsonNode, kinds: FieldKinds, within: string): void {
    if (object.kind !== 'object') return
    const fields = new JsonFields(this.#source, object, within)
    const names = new Map(Object.keys(kinds).map((name) => [name.toLowerCase(), name]))
    const lastOf = new Map(object.members.map(({ key }, index) => [key.toLowerCase(), index]))
    let ignored = 0
    for (const [index, member] of object.members.entries()) {
      const name = names.get(member.key.toLowerCase())
      const isRepeated = lastOf.get(member.key.toLowerCase()) !== index
      if (name !== undefined && !isRepeated) {
        this.#attempt(() => fields.get(name, kinds[name]!), within.replace('.', ''))
        continue
      }
      ignored += 1
      if (ignored > MAX_IGNORED_KEYS) continue
      const field = `${within}${name ?? member.key}`
      if (name === undefined) this.#warn(field, unknownKey(field, member.key, Object.keys(kinds)), member.at)
      else this.#warn(field, `${field} appears again later, and the last value is used`, member.at)
    }
    if (ignored > MAX_IGNORED_KEYS)
      this.#warn(within.replace('.', ''), `${ignored - MAX_IGNORED_KEYS} more keys without effect`, object.at)
  }

  /** Decodes the remaining fields; returns `null` after one more error. */
  #decode(): DecodedConfig | null {
    return this.#attempt(() => {
      const config = withImpliedBackend(readNetworkConfig(this.#source, this.#document), this.#implied)
      return { config, backend: decodeBackend(config) }
    }, '')
  }

  #attempt<T>(work: () => T, within: string): T | null {
    try {
      return asConfigError(work, within)
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error
      this.#findings.push(errorFinding(this.#source, this.#original, error))
      this.#document = without(this.#document, error.field)
      return null
    }
  }

  #warn(field: string, message: string, at = nodeOf(this.#original, field)?.at ?? 0): void {
    this.#findings.push({ severity: 'warning', field, ...positionOf(this.#source, at), message, remedy: '' })
  }
}

function hasName({ key }: JsonMember, name: string): boolean {
  return key.toLowerCase() === name.toLowerCase()
}

/** Returns `null` for a backend of flannel that this version does not run: its keys are not known. */
function keysOf(backend: JsonNode): FieldKinds | null {
  const type = memberOf(backend, 'Type')
  const name = type?.kind === 'string' ? type.text.toLowerCase() : ''
  const known = KNOWN_BACKENDS.find((type) => type === name)
  if (known === undefined) return VXLAN_KEYS
  return isRefused(known) ? null : BACKEND_DECODERS[known].keys
}

function unknownKey(field: string, key: string, known: readonly string[]): string {
  const hasKey = ({ keys }: { keys: FieldKinds }) =>
    Object.keys(keys).some((name) => name.toLowerCase() === key.toLowerCase())
  const owners = field.startsWith('Backend.')
    ? Object.entries(BACKEND_DECODERS).filter(([, decoder]) => hasKey(decoder))
    : []
  if (owners.length > 0) {
    return `${sanitize(field)} has no effect with this backend: it needs Backend.Type ${owners.map(([type]) => `"${type}"`).join(' or ')}`
  }
  const close = nearest(key, known)
  return `${sanitize(field)} is an unknown key${close === null ? '' : `: did you mean ${close}?`}`
}

function errorFinding(source: string, document: JsonNode | null, error: ConfigError): ConfigFinding {
  const { field, remedy, detail: message } = error
  const at = document === null ? undefined : nodeOf(document, field)?.at
  const position = error.position ?? positionOf(source, at ?? document?.at ?? 0)
  return { severity: 'error', field, ...position, message, remedy: error.position === null ? remedy : '' }
}

/** Returns the value of `SubnetLen` or `Backend.VNI`; if it is missing, the object that should contain it. */
function nodeOf(document: JsonNode, field: string): JsonNode | undefined {
  const [outer = '', inner] = field.split('.')
  const node = memberOf(document, outer)
  return inner === undefined || node === undefined ? node : (memberOf(node, inner) ?? node)
}

function without(document: JsonNode, field: string): JsonNode {
  const [outer = '', inner] = field.split('.')
  if (document.kind !== 'object') return document
  const { removed, added } = standInFor(document, field)
  const standIn = membersOf(parseJson(added))
  if (inner === undefined) {
    const left = document.members.filter((member) => !removed.some((name) => hasName(member, name)))
    return { ...document, members: [...left, ...standIn] }
  }
  const members = document.members.map((member) => {
    if (!hasName(member, outer) || member.value.kind !== 'object') return member
    const left = member.value.members.filter((child) => !hasName(child, inner))
    return { ...member, value: { ...member.value, members: [...left, ...standIn] } }
  })
  return { ...document, members }
}

function membersOf(node: JsonNode): readonly JsonMember[] {
  return node.kind === 'object' ? node.members : []
}

function derivedOf({ config, backend }: DecodedConfig): Record<string, string> {
  const { ipv4, ipv6 } = config
  const { wireguard, cloud, ipv6DeviceName, ipv6Port } = backend
  const { nextHop, protocol } = BACKENDS[backend.type]
  const hasTableKey = 'RouteTableID' in BACKEND_DECODERS[backend.type].keys
  const overIpv6 = backend.underlay === 'ipv6'
  const ownPort = ipv6Port === undefined ? '' : `, UDP ${ipv6Port}`
  return {
    ...(ipv4 === null ? {} : derivedRange('', ipv4)),
    ...(ipv6 === null ? {} : derivedRange('IPv6', ipv6)),
    capacity: capacityOf(config),
    ...(config.allowFrom === null ? {} : { AllowFrom: config.allowFrom.map(formatPrefix).join(', ') || 'nobody' }),
    rules: config.enableNftables ? 'nftables' : 'iptables',
    backend: config.backendType,
    ...(nextHop === 'vtep-mac' ? { VNI: String(backend.vni) } : {}),
    ...(protocol === 'ipip' ? { protocol: 'IP 4' } : {}),
    ...(protocol === 'udp' ? { port: `UDP ${backend.port}` } : {}),
    device: backend.deviceName === '' ? 'none' : backend.deviceName,
    MTU: mtuOf(backend, overIpv6),
    ...(ipv6DeviceName === null ? {} : { IPv6: `${ipv6DeviceName}${ownPort}, MTU ${mtuOf(backend, true)}` }),
    ...(wireguard === undefined ? {} : derivedWireguard(wireguard)),
    ...(hasTableKey ? { RouteTableID: cloud?.routeTables?.join(', ') ?? 'found by each node' } : {}),
    ...(backend.directRouting ? { DirectRouting: 'no tunnel to peers on the same link' } : {}),
  }
}

function derivedWireguard({ mode, presharedKey, keepaliveSeconds }: WireguardConfig): Record<string, string> {
  return {
    Mode: mode,
    PSK: presharedKey === null ? 'none' : 'set',
    keepalive: keepaliveSeconds === 0 ? 'off' : `every ${keepaliveSeconds} s`,
  }
}

function derivedRange(prefix: string, range: SubnetRange<Prefix>): Record<string, string> {
  return {
    [`${prefix}Network`]: formatPrefix(range.network),
    [`${prefix}SubnetLen`]: String(range.subnetLength),
    [`${prefix}SubnetMin`]: formatAddress(range.subnetMin),
    [`${prefix}SubnetMax`]: formatAddress(range.subnetMax),
  }
}

function mtuOf({ encapsulation, mtuBytes }: BackendConfig, overIpv6: boolean): string {
  if (encapsulation === 'none') return "the interface's"
  const overhead = overheadBytes(encapsulation, overIpv6)
  return mtuBytes === null ? `the interface's − ${overhead}` : `${mtuBytes} − ${overhead} = ${mtuBytes - overhead}`
}

/** Three addresses of a subnet are not for pods: that of the bridge, the first and the last one. */
function capacityOf({ ipv4, ipv6 }: NetworkConfig): string {
  const subnets = [...(ipv4 === null ? [] : [subnetsIn(ipv4, 32)]), ...(ipv6 === null ? [] : [subnetsIn(ipv6, 128)])]
  const [least = 0n] = subnets.sort((a, b) => (a < b ? -1 : 1))
  const nodes = `${least} ${least === 1n ? 'node' : 'nodes'}`
  return ipv4 === null ? nodes : `${nodes}, ${2 ** (32 - ipv4.subnetLength) - 3} pods each`
}

function subnetsIn({ subnetMin, subnetMax, subnetLength }: SubnetRange<Prefix>, bits: number): bigint {
  return (BigInt(subnetMax) - BigInt(subnetMin)) / (1n << BigInt(bits - subnetLength)) + 1n
}
