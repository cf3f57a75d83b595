// Decodes the backend `ipip`.
import type { BackendSettings } from '../backend-config.ts'
import { invalid } from '../config-error.ts'
import type { FieldKinds, JsonFields } from '../json-fields.ts'
import { overheadBytes, smallestOverlayBytes } from '../mtu.ts'
import type { NetworkConfig } from '../network-config.ts'

/** flannel has no `MTU` for this backend. */
export const IPIP_KEYS = { Type: 'string', MTU: 'integer', DirectRouting: 'boolean' } as const satisfies FieldKinds

/** IP in IP has no port and no VNI, so a host can be in one such network. */
export function ipipBackend({ ipv6 }: NetworkConfig, fields: JsonFields): BackendSettings {
  if (ipv6 !== null) {
    const remedy = 'set it to false, or use Backend.Type "vxlan"'
    throw invalid('EnableIPv6', 'needs another Backend: "ipip" carries IPv4 only', remedy)
  }
  const given = fields.all(IPIP_KEYS)
  const mtuBytes = given.MTU || null
  const least = smallestOverlayBytes(false) + overheadBytes('ipip', false)
  if (mtuBytes !== null && (mtuBytes < least || mtuBytes > 65535)) {
    throw fields.refusal('MTU', `must be the underlay's MTU, ${least} to 65535, or left out`)
  }
  return {
    underlay: 'ipv4',
    deviceName: 'flannel.ipip',
    ipv6DeviceName: null,
    vni: 0,
    port: 0,
    mtuBytes,
    directRouting: given.DirectRouting ?? false,
    notices: [],
  }
}
