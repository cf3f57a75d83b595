// Decodes the backend `udp`.

import type { BackendSettings } from '../backend-config.ts'
import { BACKENDS } from '../backend-rows.ts'
import { invalid } from '../config-error.ts'
import type { FieldKinds, JsonFields } from '../json-fields.ts'
import type { NetworkConfig } from '../network-config.ts'
import { configuredPort } from './settings.ts'

export const UDP_KEYS = { Type: 'string', Port: 'integer' } as const satisfies FieldKinds

/** The plain UDP backend has a port and no other option. flannel has no `MTU` key for it. */
export function udpBackend({ ipv4, ipv6 }: NetworkConfig, fields: JsonFields): BackendSettings {
  const why = '"udp" carries IPv4 only'
  if (ipv4 === null) {
    throw invalid('EnableIPv6', `without IPv4 needs another Backend: ${why}`, 'use Backend.Type "vxlan"')
  }
  const message = `EnableIPv6 gives pods IPv6 addresses, but no tunnel between nodes: ${why}`
  return {
    underlay: 'ipv4',
    deviceName: 'flannel0',
    ipv6DeviceName: null,
    vni: 0,
    port: configuredPort(fields, 'Port', BACKENDS.udp.defaultPort!),
    mtuBytes: null,
    notices: ipv6 === null ? [] : [{ field: 'EnableIPv6', message }],
  }
}
