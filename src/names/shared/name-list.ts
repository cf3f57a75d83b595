// The list of the shared names of one host, and how name servers pass it to each other: docs/design/names.md.
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { Answer } from 'dns-packet'
import { containsAddress, formatAddress, type Prefix, parseIpAddress } from '../../../dataplane/index.ts'
import { isJsonObject, parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { PROBE_NAME } from '../name-files.ts'
import { isSharedLabel } from '../stable-range.ts'

/** Stands for a list that has yet to be read. */
export const NO_VERSION = 'none'
/** What a message over TCP has room for. */
export const MAX_LIST_BYTES = 65_000
const MAX_TEXT_BYTES = 2 ** 21
const CONFIRMATION = 'read'

/** A host claims a name for as long as it has a container with it, even a stopped one. */
export interface Claim {
  /** True once the host has taken the name. */
  readonly isHeld: boolean
  /** Those of the running containers. */
  readonly addresses: readonly string[]
}

/** By label, as `db.shop`. */
export type Claims = ReadonlyMap<string, Claim>

export interface NameList {
  /** One DNS label, which differs after each change. */
  readonly version: string
  readonly claims: Claims
  /** For each name that several hosts claim, the name server of the one that has it. */
  readonly owners: ReadonlyMap<string, string>
}

/** One question reads a list, announces a change, and confirms what the asking host has applied. */
export interface ListQuestion {
  /** The version of the responding host's list that the rules of the asking host follow. */
  readonly applied: string
  /** The version of the asking host's own list. */
  readonly own: string
  /** True if the asking host translates stable addresses to containers of the responding one. */
  readonly isWatching: boolean
}

export interface ListResponse {
  /** `null` if the asking host has applied the list already. */
  readonly data: Buffer | null
  /** True if the list takes the asking host's own list into account. */
  readonly isConfirmed: boolean
}

export function formatListQuestion({ applied, own, isWatching }: ListQuestion): string {
  return `${applied}.${own}.${isWatching ? 'watch' : 'list'}.${PROBE_NAME}`
}

export function parseListQuestion(name: string): ListQuestion | null {
  const [applied, own, purpose, ...rest] = name.split('.')
  if (rest.length !== 1 || (purpose !== 'watch' && purpose !== 'list')) return null
  return { applied: applied!, own: own!, isWatching: purpose === 'watch' }
}

export function listRecords(name: string, { data, isConfirmed }: ListResponse): Answer[] {
  const records: Answer[] = data === null ? [] : [{ type: 'NULL', name, data }]
  return isConfirmed ? [...records, { type: 'TXT', name, data: CONFIRMATION }] : records
}

export function listResponseIn(records: readonly Answer[]): ListResponse {
  const [data = null] = records.flatMap((record) => (record.type === 'NULL' ? [record.data] : []))
  return { data, isConfirmed: records.some(({ type }) => type === 'TXT') }
}

export function formatList({ version, claims, owners }: NameList): Buffer {
  const list = { version, claims: Object.fromEntries(claims), owners: Object.fromEntries(owners) }
  return deflateRawSync(JSON.stringify(list))
}

/** A peer chooses the content, so only names, and only addresses of its own subnet, are taken. Returns `null` for no list. */
export function parseList(data: Buffer, subnet: Prefix): NameList | null {
  const text = orNull(() => inflateRawSync(data, { maxOutputLength: MAX_TEXT_BYTES }).toString())
  const { version, claims, owners } = parseJsonObject(text ?? '') ?? {}
  if (typeof version !== 'string' || !/^[a-z0-9-]{1,63}$/.test(version)) return null
  return { version, claims: claimsIn(claims, subnet), owners: addressesIn(owners) }
}

/** @param subnet `null` leaves out all addresses */
export function claimsIn(value: unknown, subnet: Prefix | null): Map<string, Claim> {
  const inSubnet = (text: unknown): string[] => {
    const address = typeof text === 'string' ? parseIpAddress(text) : null
    return address !== null && subnet !== null && containsAddress(subnet, address) ? [formatAddress(address)] : []
  }
  return byLabel(value, (claim) => {
    if (!isJsonObject(claim)) return null
    const addresses = Array.isArray(claim.addresses) ? claim.addresses : []
    return { isHeld: claim.isHeld === true, addresses: addresses.flatMap(inSubnet) }
  })
}

export function addressesIn(value: unknown): Map<string, string> {
  return byLabel(value, (text) => {
    const address = typeof text === 'string' ? parseIpAddress(text) : null
    return address === null ? null : formatAddress(address)
  })
}

function byLabel<Value>(object: unknown, read: (value: unknown) => Value | null): Map<string, Value> {
  const values = new Map<string, Value>()
  for (const [label, raw] of Object.entries(isJsonObject(object) ? object : {})) {
    const value = isSharedLabel(label) ? read(raw) : null
    if (value !== null) values.set(label, value)
  }
  return values
}
