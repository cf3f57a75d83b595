// The form in which flannel writes leases: keys such as `10.5.52.0-24`, and values such as
// `{"PublicIP":"192.168.64.3","PublicIPv6":null,"BackendType":"vxlan","BackendData":{"VNI":1,"VtepMAC":"c6:…"}}`.
// No other file knows these names. Text is parsed here once; the functions of this file return values.

import {
  formatAddress,
  formatIpv4,
  formatIpv6,
  formatMac,
  type Ipv4Prefix,
  type Prefix,
  parseIpv4,
  parseIpv6Prefix,
  parseMac,
  prefixAround,
} from '../../../dataplane/index.ts'
import { refusePastLimit } from '../../base/input-limits.ts'
import { familyOf } from '../../base/ip-family.ts'
import { parseJson, toPlain } from '../../config/json-document.ts'
import { JsonFields } from '../../config/json-fields.ts'
import type { Lease, LeaseAttributes, LeaseKey, Tunnel } from './lease.ts'

/** Makes a lease of a key and a value. */
export function makeLease(
  subnets: LeaseKey,
  attributes: LeaseAttributes,
  expiresAtMs: number | null,
  revision: number,
): Lease {
  const tunnels = subnets.map((subnet) => tunnelTo(subnet, attributes)) as [Tunnel, ...Tunnel[]]
  return { tunnels, attributes, expiresAtMs, revision }
}

function tunnelTo(subnet: Prefix, attributes: LeaseAttributes): Tunnel {
  const { publicIp, publicIpv6, backendData, backendV6Data } = attributes
  return isIpv4(subnet)
    ? { family: 'ipv4', subnet, publicAddress: publicIp === 0 ? null : publicIp, vtepMac: macIn(backendData) }
    : { family: 'ipv6', subnet, publicAddress: publicIpv6, vtepMac: macIn(backendV6Data) }
}

function isIpv4(prefix: Prefix): prefix is Ipv4Prefix {
  return familyOf(prefix.address) === 'ipv4'
}

/** flannel's placeholder for an IPv4 subnet where IPv4 is off: every key has an IPv4 part. */
const NO_IPV4 = '0.0.0.0-0'

/** `10.12.13.0-24`, `10.12.13.0-24&fd00:12:13::-56` for dual stack, `0.0.0.0-0&fd00:12:13::-56` for IPv6 alone. */
export function formatSubnetKey(subnets: LeaseKey): string {
  const texts = subnets.map(({ address, length }) => `${formatAddress(address)}-${length}`)
  return (isIpv4(subnets[0]) ? texts : [NO_IPV4, ...texts]).join('&')
}

// Not anchored at the start, as in flannel: text before the first octet is ignored. A match does not begin inside a run
// of digits, where nothing else would be found: a key of a million digits is then read once, not a million times.
const KEY = /(?<!\d)(\d+\.\d+\.\d+\.\d+)-(\d+)(?:&([a-f0-9:]+)-(\d+))?$/

/** flannel reads the IPv4 length of a key as a 5-bit number and the IPv6 length as a 7-bit one. */
const MAX_LENGTH = 31
const MAX_IPV6_LENGTH = 127

/**
 * Reads a key by flannel's lenient pattern; host bits are cleared. `null` for a key with a wrong subnet or without any.
 */
export function parseSubnetKey(text: string): LeaseKey | null {
  const [, ipv4 = '', length, ipv6, ipv6Length] = KEY.exec(text) ?? []
  const address = parseIpv4(ipv4)
  if (address === null || Number(length) > MAX_LENGTH) return null
  const subnet = Number(length) === 0 ? null : prefixAround(address, Number(length))
  if (ipv6 === undefined) return subnet === null ? null : [subnet]
  const ipv6Subnet = parseIpv6Prefix(`${ipv6}/${Number(ipv6Length)}`)
  if (ipv6Subnet === null || ipv6Subnet.length > MAX_IPV6_LENGTH) return null
  return subnet === null ? [ipv6Subnet] : [subnet, ipv6Subnet]
}

/** Characters that Go's encoding/json writes as `\uXXXX`, and JSON.stringify does not. */
const ESCAPED_BY_GO = /[<>&\u2028\u2029]/g

/** Returns compact JSON as Go writes it. */
export function formatGoJson(value: unknown): string {
  return JSON.stringify(value).replace(
    ESCAPED_BY_GO,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** Returns the value's text: compact, in flannel's field order, with the same fields omitted and the same escapes. */
export function formatLeaseValue(attributes: LeaseAttributes): string {
  const { publicIp, publicIpv6, backendType, backendData, backendV6Data } = attributes
  return formatGoJson({
    PublicIP: formatIpv4(publicIp),
    PublicIPv6: publicIpv6 === null ? null : formatIpv6(publicIpv6),
    BackendType: backendType === '' ? undefined : backendType,
    BackendData: backendData,
    BackendV6Data: backendV6Data,
  })
}

/** Reads a value by Go's rules. @throws JsonProblem with the position of the error, InputTooLargeError */
export function parseLeaseValue(text: string): LeaseAttributes {
  refusePastLimit('it', 'leaseValue', text.length)
  const fields = new JsonFields(text, parseJson(text), 'a lease')
  const publicIp = fields.get('PublicIP', 'ipv4')
  const publicIpv6 = fields.get('PublicIPv6', 'ipv6')
  const backendData = fields.get('BackendData', 'any')
  const backendV6Data = fields.get('BackendV6Data', 'any')
  return {
    publicIp: publicIp ?? 0,
    publicIpv6,
    backendType: fields.get('BackendType', 'string') ?? '',
    ...(backendData === null ? {} : { backendData: toPlain(backendData) }),
    ...(backendV6Data === null ? {} : { backendV6Data: toPlain(backendV6Data) }),
  }
}

/** Backend data of a vxlan lease; key order matters to other readers. */
export function vxlanData(vni: number, mac: number): unknown {
  return { VNI: vni, VtepMAC: formatMac(mac) }
}

/** Returns the VNI of backend data; `null` if it has no valid one, as in the leases of older flannel releases. */
export function vniIn(backendData: unknown): number | null {
  if (typeof backendData !== 'object' || backendData === null) return null
  const vni = Object.entries(backendData).findLast(([key]) => key.toLowerCase() === 'vni')?.[1] as unknown
  if (typeof vni !== 'number' || !Number.isInteger(vni)) return null
  return vni >= 1 && vni <= 0xffffff ? vni : null
}

/** Returns the VTEP's MAC of backend data, a unicast address; `null` if there is no such MAC. */
function macIn(backendData: unknown): number | null {
  if (typeof backendData !== 'object' || backendData === null) return null
  const text = Object.entries(backendData).findLast(([key]) => key.toLowerCase() === 'vtepmac')?.[1] as unknown
  const mac = typeof text === 'string' ? parseMac(text) : null
  return mac === null || mac === 0 || isGroupMac(mac) ? null : mac
}

/** Returns whether the first octet's lowest bit is set: a multicast or broadcast MAC, IEEE 802. */
function isGroupMac(mac: number): boolean {
  return Math.floor(mac / 2 ** 40) % 2 === 1
}
