// The text of a network config: that of `init`, and the words KEY=VALUE of `network set`, which leave other keys as they are.

import { usageError } from '../../base/errors.ts'
import { isJsonObject, parseJsonObject } from '../../base/json-object.ts'
import { placeholder, sh, step } from '../../base/remedy.ts'
import { nearest } from '../../base/text.ts'
import { backendNamed } from '../../config/backend-rows.ts'
import { BACKEND_DECODERS } from '../../config/decode-backend.ts'
import type { FieldKind, FieldKinds } from '../../config/json-fields.ts'
import { DEFAULT_BACKEND, NETWORK_KEYS } from '../../config/network-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { selectUnderlay } from '../../host/underlay/select.ts'
import { setupError } from '../changes/record.ts'

export interface KeyAssignment {
  readonly isOfBackend: boolean
  /** Without `Backend.`, in the operator's spelling. */
  readonly name: string
  /** Empty to remove the key. */
  readonly text: string
}

type Fields = Record<string, unknown>

/** Shorter than a PSK, which ends in `=` and so looks like a key without a value. */
const ASSIGNMENT = /^(backend\.)?([a-z][a-z0-9]{0,31})\s*=\s*(.*)$/is

const { Backend: _backend, ...TOP_KEYS } = NETWORK_KEYS

/** An error does not quote the word, which may be a secret. @throws FlanneletteError `usage` */
export function parseAssignments(words: readonly string[]): KeyAssignment[] {
  const assignments = words.map((word, index) => {
    const [, backend, name, text = ''] = ASSIGNMENT.exec(word.trim()) ?? []
    if (backend === undefined && name?.toLowerCase() === 'backend') {
      const type = backendNamed(text.toLowerCase())?.type ?? 'NAME'
      throw usageError(
        '"Backend" is a group of keys, and cannot be set as a whole',
        `To choose the backend, write Backend.Type=${type}.`,
      )
    }
    if (name !== undefined) return { isOfBackend: backend !== undefined, name, text }
    throw usageError(
      `argument ${index + 1} is not KEY=VALUE`,
      'Write each setting without spaces, for example Backend.MTU=1400.',
    )
  })
  const keys = assignments.map((assignment) => keyOf(assignment).toLowerCase())
  const repeated = assignments.find((_, index) => keys.indexOf(keys[index]!) !== index)
  if (repeated !== undefined) throw usageError(`${keyOf(repeated)} is given twice`, 'Give each key only once.')
  return assignments
}

export function isPsk({ isOfBackend, name }: KeyAssignment): boolean {
  return isOfBackend && name.toLowerCase() === 'psk'
}

/**
 * Returns the new text, which is not checked yet; the same text if no value changes.
 * @throws FlanneletteError `usage` for a key without effect, `setup-failed` for a config that is not JSON
 */
export function editConfig(rawConfig: string, assignments: readonly KeyAssignment[]): string {
  const config: Fields | null = parseJsonObject(rawConfig)
  if (config === null) {
    throw setupError(
      'the network config in etcd is not a JSON object',
      step('Write a complete config.', sh`etcdctl put ${placeholder('PREFIX')}/config ${placeholder('JSON')}`),
    )
  }
  const before = JSON.stringify(config)
  const ofBackend = assignments.filter(({ isOfBackend }) => isOfBackend)
  for (const assignment of assignments) {
    if (!assignment.isOfBackend) assign(config, assignment, TOP_KEYS, 'the network config')
  }
  if (ofBackend.length > 0) editBackend(config, ofBackend)
  if (JSON.stringify(config) === before) return rawConfig
  addRecommendedKeys(config, ofBackend)
  return JSON.stringify(config)
}

function editBackend(config: Fields, assignments: readonly KeyAssignment[]): void {
  const stored = read(config, 'Backend')
  const backend: Fields = isJsonObject(stored) ? { ...stored } : { Type: DEFAULT_BACKEND }
  const isType = ({ name }: KeyAssignment) => name.toLowerCase() === 'type'
  const type = assignments.find(isType)?.text.toLowerCase() ?? typeOf(backend)
  const keys = Object.entries(BACKEND_DECODERS).find(([known]) => known === type)?.[1].keys
  if (keys === undefined) {
    throw usageError('Backend.Type is not a known backend', `Use one of ${Object.keys(BACKEND_DECODERS).join(', ')}.`)
  }
  if (type !== typeOf(backend)) changeType(backend, type, keys, read(config, 'EnableIPv6') === true)
  for (const assignment of assignments) {
    if (!isType(assignment)) assign(backend, assignment, keys, `the backend "${type}"`)
  }
  write(config, 'Backend', backend)
}

/** Drops the keys that the new backend does not read. A network whose hosts need no IPv6 addresses remains one. */
function changeType(backend: Fields, type: string, keys: FieldKinds, hasIpv6: boolean): void {
  const isOverIpv4 = hasIpv6 && (read(backend, 'IPv6OverIPv4') === true || read(backend, 'Mode') === 'ipv4')
  for (const name of Object.keys(backend)) {
    if (spellingIn(keys, name) === undefined) delete backend[name]
  }
  write(backend, 'Type', type)
  if (isOverIpv4) Object.assign(backend, keysOverIpv4(type))
}

/** Returns the keys with which a backend carries the IPv6 of pods between the IPv4 addresses of hosts; `null` if it cannot. */
export function keysOverIpv4(type: string): Fields | null {
  const backend = backendNamed(type)
  return (backend && BACKEND_DECODERS[backend.type].keysOverIpv4) ?? null
}

/** Returns the keys that a network with this backend gets unless the operator has chosen them. */
function recommendedKeys(type: string): Fields {
  const backend = backendNamed(type)
  return (backend && BACKEND_DECODERS[backend.type].recommendedKeys) ?? {}
}

function addRecommendedKeys(config: Fields, assignments: readonly KeyAssignment[]): void {
  const backend = read(config, 'Backend')
  if (!isJsonObject(backend)) return
  for (const [key, value] of Object.entries(recommendedKeys(typeOf(backend)))) {
    const isChosen = read(backend, key) !== undefined || assignments.some(({ name }) => isSameName(name, key))
    if (!isChosen) write(backend, key, value)
  }
}

function assign(fields: Fields, assignment: KeyAssignment, keys: FieldKinds, owner: string): void {
  const { name, text } = assignment
  const known = spellingIn(keys, name)
  if (text === '' && (known ?? spellingIn(fields, name)) !== undefined) write(fields, name, undefined)
  else if (known !== undefined) write(fields, known, parseValue(text, keys[known]!))
  else throw usageError(`${owner} has no key ${name}`, keyRemedy(assignment, keys))
}

function keyRemedy({ isOfBackend, name }: KeyAssignment, keys: FieldKinds): string {
  const owners = Object.entries(BACKEND_DECODERS).filter(([, decoder]) => spellingIn(decoder.keys, name) !== undefined)
  if (!isOfBackend && owners.length > 0) return `Did you mean Backend.${name}?`
  if (owners.length === 1) return `That key needs Backend.Type=${owners[0]![0]}.`
  const close = nearest(name, Object.keys(keys))
  return close === null ? `Its keys are ${Object.keys(keys).join(', ')}.` : `Did you mean ${close}?`
}

/** A text that is not of its kind stays a string, so that the check of the config says what the key needs. */
function parseValue(text: string, kind: FieldKind): unknown {
  if (kind === 'boolean' && /^(true|false)$/i.test(text)) return text.toLowerCase() === 'true'
  if ((kind === 'integer' || kind === 'unsigned') && /^-?\d{1,15}$/.test(text)) return Number(text)
  // Also as JSON, whose quotes a shell may have removed. `[]` is the empty list, because no text removes the key.
  if (kind === 'prefixes') return text.match(/[^\s,"[\]]+/g) ?? []
  return kind === 'any' && text.includes(',') ? text.split(',') : text
}

function keyOf({ isOfBackend, name }: KeyAssignment): string {
  return isOfBackend ? `Backend.${name}` : name
}

function typeOf(backend: Readonly<Fields>): string {
  return String(read(backend, 'Type')).toLowerCase()
}

function isSameName(first: string, second: string): boolean {
  return first.toLowerCase() === second.toLowerCase()
}

/** Keys match in any case, and the last one counts, as in flannel. */
function spellingIn(fields: object, name: string): string | undefined {
  return Object.keys(fields).findLast((key) => isSameName(key, name))
}

function read(fields: Readonly<Fields>, name: string): unknown {
  return fields[spellingIn(fields, name) ?? name]
}

/** Keeps place and spelling of a key that exists. `undefined` removes it. */
function write(fields: Fields, name: string, value: unknown): void {
  const kept = value === undefined ? null : (spellingIn(fields, name) ?? name)
  for (const key of Object.keys(fields)) {
    if (key !== kept && isSameName(key, name)) delete fields[key]
  }
  if (kept !== null) fields[kept] = value
}

interface NewNetwork {
  readonly network: string
  readonly backend: string
  readonly ipv6Network?: string | undefined
  /** False if the hosts have only IPv4 addresses, between which the tunnel then carries both families. */
  readonly hasIpv6Hosts?: boolean
}

/** @throws FlanneletteError `usage` for a backend that would not carry IPv6 */
export function newConfigText({ network, backend, ipv6Network, hasIpv6Hosts = true }: NewNetwork): string {
  const keys = { Type: backend, ...recommendedKeys(backend) }
  if (ipv6Network === undefined) return JSON.stringify({ Network: network, Backend: keys })
  if (backendNamed(backend)?.families.includes('ipv6') === false) {
    throw usageError(
      `--backend ${backend} carries no IPv6`,
      'Choose vxlan, wireguard or host-gw, or omit --ipv6-network.',
    )
  }
  const overIpv4 = hasIpv6Hosts ? null : keysOverIpv4(backend)
  return JSON.stringify({
    Network: network,
    EnableIPv6: true,
    IPv6Network: ipv6Network,
    Backend: { ...keys, ...overIpv4 },
  })
}

/** Resolves with whether the underlay interface has an IPv6 address that is not link-local. */
export async function hasIpv6Underlay(options: RunOptions): Promise<boolean> {
  const { name } = await selectUnderlay(options, { families: 'ipv4', podPrefixes: [], previous: [] })
  const [link] = await showJson<LinkInfo>('ip', ['address', 'show', 'dev', name])
  return (link?.addr_info ?? []).some(({ family, scope }) => family === 'inet6' && scope === 'global')
}
