// Settings that several backends decode alike.

import type { BackendSettings, UnderlayFamilies } from '../backend-config.ts'
import type { JsonFields } from '../json-fields.ts'
import { smallestOverlayBytes } from '../mtu.ts'
import type { ConfigNotice, NetworkConfig } from '../network-config.ts'

/** Returns a config without device and port; the pods' MTU is that of the interface. */
export function withoutTunnel(config: NetworkConfig): BackendSettings {
  const devices = { deviceName: '', ipv6DeviceName: null }
  return { underlay: underlayOf(config), ...devices, vni: 0, port: 0, mtuBytes: null, notices: [] }
}

/** A lease of `alloc` contains one address of its host. */
export function allocBackend(config: NetworkConfig): BackendSettings {
  return { ...withoutTunnel(config), underlay: config.ipv4 === null ? 'ipv6' : 'ipv4' }
}

/** Packets of each family go between addresses of that family, as with flannel. */
export function underlayOf({ ipv4, ipv6 }: NetworkConfig): UnderlayFamilies {
  if (ipv6 === null) return 'ipv4'
  return ipv4 === null ? 'ipv6' : 'dual'
}

/** As in flannel, 0 stands for the default. @throws JsonProblem */
export function configuredPort(fields: JsonFields, key: string, standard: number): number {
  const port = fields.get(key, 'integer') || standard
  if (port < 1 || port > 65535) throw fields.refusal(key, 'must be 1 to 65535')
  return port
}

/**
 * Returns `Backend.MTU`, which is the underlay's, or `null` if it is left out or 0.
 * @throws JsonProblem if it leaves the overlay too little
 */
export function configuredMtu({ ipv6 }: NetworkConfig, fields: JsonFields, overheadBytes: number): number | null {
  const mtuBytes = fields.get('MTU', 'integer') || null
  const least = smallestOverlayBytes(ipv6 !== null) + overheadBytes
  if (mtuBytes === null || (mtuBytes >= least && mtuBytes <= 65535)) return mtuBytes
  const why = ipv6 === null ? '' : ': IPv6 needs 1280 inside'
  throw fields.refusal('MTU', `must be the underlay's MTU, ${least} to 65535, or left out${why}`)
}

export function noticeOn(key: string, clause: string): ConfigNotice {
  return { field: `Backend.${key}`, message: `Backend.${key} ${clause}` }
}
