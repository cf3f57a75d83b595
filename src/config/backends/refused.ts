// The types that flannel knows and this version does not run, each with what to use instead.
import { type ConfigError, invalid } from '../config-error.ts'
import type { BackendType } from '../network-config.ts'

const ENCRYPTION =
  'connect the hosts by separate WireGuard or IPsec tunnels, use "vxlan" over them and lower Backend.MTU by their overhead; or run flanneld on this network'

/** Remedies for the types that this version does not run. */
const REMEDIES: Readonly<Partial<Record<BackendType, string>>> = {
  wireguard: ENCRYPTION,
  ipsec: ENCRYPTION,
  ipip: 'use "vxlan", which works wherever ipip does and adds 30 bytes more, or run flanneld on this network',
  'tencent-vpc':
    'use "alloc" with the cloud controller that writes its routes, use "vxlan", or run flanneld on this network',
}

export function unsupported(type: BackendType): ConfigError {
  const remedy = REMEDIES[type] ?? 'use "vxlan", "host-gw", "udp", "alloc" or "extension"'
  return invalid('Backend.Type', `"${type}" is not supported: flannelette does not run this backend`, remedy)
}
