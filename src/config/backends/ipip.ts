// Decodes the backend `ipip`.

import type { BackendSettings } from '../backend-config.ts'
import { invalid } from '../config-error.ts'
import type { FieldKinds, JsonFields } from '../json-fields.ts'
import { overheadBytes } from '../mtu.ts'
import type { NetworkConfig } from '../network-config.ts'
import { configuredMtu } from './settings.ts'

/** flannel has no `MTU` for this backend. */
export const IPIP_KEYS = { Type: 'string', MTU: 'integer', DirectRouting: 'boolean' } as const satisfies FieldKinds

/** IP in IP has no port and no VNI, so a host can be in one such network. */
export function ipipBackend(config: NetworkConfig, fields: JsonFields): BackendSettings {
  if (config.ipv6 !== null) {
    const remedy = 'Set EnableIPv6 to false, or set Backend.Type to "vxlan".'
    throw invalid('EnableIPv6', 'needs a different backend: "ipip" carries IPv4 only', remedy)
  }
  const given = fields.all(IPIP_KEYS)
  return {
    underlay: 'ipv4',
    deviceName: 'flannel.ipip',
    ipv6DeviceName: null,
    vni: 0,
    port: 0,
    mtuBytes: configuredMtu(config, fields, overheadBytes('ipip', false)),
    directRouting: given.DirectRouting ?? false,
    notices: [],
  }
}
