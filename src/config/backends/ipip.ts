// Decodes the backend `ipip`.
import type { BackendConfig } from '../backend-config.ts'
import { invalid } from '../config-error.ts'
import type { FieldKinds, JsonFields } from '../json-fields.ts'
import type { NetworkConfig } from '../network-config.ts'

export const IPIP_KEYS = { Type: 'string', DirectRouting: 'boolean' } as const satisfies FieldKinds

/** IP in IP has no port and no VNI, so a host can be in one such network. flannel has no `MTU` key for it. */
export function ipipBackend({ ipv6 }: NetworkConfig, fields: JsonFields): BackendConfig {
  if (ipv6 !== null) {
    const remedy = 'set it to false, or use Backend.Type "vxlan"'
    throw invalid('EnableIPv6', 'needs another Backend: "ipip" carries IPv4 only', remedy)
  }
  return {
    encapsulation: 'ipip',
    leaseType: 'ipip',
    underlay: 'ipv4',
    deviceName: 'flannel.ipip',
    ipv6DeviceName: null,
    vni: 0,
    port: 0,
    mtuBytes: null,
    directRouting: fields.all(IPIP_KEYS).DirectRouting ?? false,
    notices: [],
  }
}
