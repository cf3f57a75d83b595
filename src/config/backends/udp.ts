// Decodes the backend `udp`, which is also that of a config without `Backend`.

import type { BackendSettings } from '../backend-config.ts'
import { BACKENDS } from '../backend-rows.ts'
import { invalid } from '../config-error.ts'
import type { FieldKinds } from '../json-fields.ts'
import type { NetworkConfig } from '../network-config.ts'
import { configuredPort } from './settings.ts'

export const UDP_KEYS = { Type: 'string', Port: 'integer' } as const satisfies FieldKinds

/** The plain UDP backend has a port and no other option. flannel has no `MTU` key for it. */
export function udpBackend({ backend, ipv4, ipv6 }: NetworkConfig): BackendSettings {
  const why = '"udp" carries IPv4 only'
  if (ipv4 === null) {
    const add = 'Add a backend, for example "Backend": {"Type": "vxlan"}.'
    if (backend === null) throw invalid('Backend', `is missing, and flannel's default ${why}`, add)
    throw invalid('EnableIPv6', `without IPv4 needs another Backend: ${why}`, 'use Backend.Type "vxlan"')
  }
  const defaultPort = BACKENDS.udp.defaultPort!
  const message = `EnableIPv6 gives pods IPv6 addresses, but no tunnel between nodes: ${why}`
  return {
    underlay: 'ipv4',
    deviceName: 'flannel0',
    ipv6DeviceName: null,
    vni: 0,
    port: backend === null ? defaultPort : configuredPort(backend, 'Port', defaultPort),
    mtuBytes: null,
    notices: ipv6 === null ? [] : [{ field: 'EnableIPv6', message }],
  }
}
