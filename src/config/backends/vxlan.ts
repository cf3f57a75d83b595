// Decodes the backend `vxlan`, and names its devices.

import type { BackendSettings, UnderlayFamilies } from '../backend-config.ts'
import type { BackendRow } from '../backend-rows.ts'
import { invalid } from '../config-error.ts'
import type { FieldKinds, JsonFields } from '../json-fields.ts'
import { overheadBytes } from '../mtu.ts'
import type { ConfigNotice, NetworkConfig } from '../network-config.ts'
import { configuredMtu, configuredPort, noticeOn, underlayOf } from './settings.ts'

/**
 * Key that sends IPv6 packets of pods through the IPv4 tunnel, with its device, MAC and port. flannel does not have it.
 */
const IPV6_KEY = 'IPv6OverIPv4'

export const VXLAN_KEYS = {
  Type: 'string',
  VNI: 'integer',
  Port: 'integer',
  MTU: 'integer',
  GBP: 'boolean',
  Learning: 'boolean',
  DirectRouting: 'boolean',
  [IPV6_KEY]: 'boolean',
} as const satisfies FieldKinds

export function vxlanBackend(config: NetworkConfig, fields: JsonFields, row: BackendRow): BackendSettings {
  const given = fields.all(VXLAN_KEYS)
  const vni = given.VNI ?? 1
  const port = configuredPort(fields, 'Port', row.defaultPort!)
  if (vni < 1 || vni > 0xffffff) throw fields.refusal('VNI', 'must be 1 to 16777215')
  const hasIpv6 = config.ipv6 !== null
  const underlay = given[IPV6_KEY] === true ? overIpv4(config) : underlayOf(config)
  const mtuBytes = configuredMtu(config, fields, overheadBytes(row.encapsulation, underlay !== 'ipv4'))
  const notices: ConfigNotice[] = []
  if (given.GBP === true) {
    notices.push(noticeOn('GBP', 'needs --dataplane kernel or auto: only the kernel can read packet marks'))
  }
  if (given[IPV6_KEY] === true && !hasIpv6) notices.push(noticeOn(IPV6_KEY, 'has no effect without EnableIPv6'))
  if (given.Learning === true) {
    notices.push(
      noticeOn('Learning', 'has an effect with the kernel dataplane only, and is not needed: leases contain every MAC'),
    )
  }
  return {
    underlay,
    deviceName: underlay === 'ipv6' ? vxlanIpv6DeviceName(vni) : vxlanDeviceName(vni),
    ipv6DeviceName: underlay === 'dual' ? vxlanIpv6DeviceName(vni) : null,
    vni,
    port,
    mtuBytes,
    directRouting: given.DirectRouting ?? false,
    groupPolicy: given.GBP ?? false,
    learning: given.Learning ?? false,
    notices,
  }
}

function overIpv4({ ipv4 }: NetworkConfig): UnderlayFamilies {
  if (ipv4 !== null) return 'ipv4'
  throw invalid(
    `Backend.${IPV6_KEY}`,
    'is true, but EnableIPv4 is false: there is no IPv4 tunnel',
    `Remove Backend.${IPV6_KEY}.`,
  )
}

/** IFNAMSIZ − 1, netdevice(7). */
const MAX_NAME_LENGTH = 15

/**
 * Returns `flannel.<VNI>` as flannel names the device. From VNI 10,000,000 on that name is too long for Linux; then the
 * number is written in hex after an `x`.
 */
export function vxlanDeviceName(vni: number): string {
  const name = `flannel.${vni}`
  return name.length <= MAX_NAME_LENGTH ? name : `flannel.x${vni.toString(16)}`
}

/**
 * Returns `flannel-v6.<VNI>`, the device of the tunnel over IPv6. Too long from VNI 10,000 on; then in hex as above.
 */
export function vxlanIpv6DeviceName(vni: number): string {
  const name = `flannel-v6.${vni}`
  return name.length <= MAX_NAME_LENGTH ? name : `flan-v6.x${vni.toString(16)}`
}
