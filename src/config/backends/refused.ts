// The types that flannel knows and this version does not run, each with what to use instead.
import { type ConfigError, invalid } from '../config-error.ts'
import type { BackendType } from '../network-config.ts'

const CLOUD_ROUTES =
  'use "alloc" with the cloud controller that writes its routes, use "vxlan", or run flanneld on this network'

const REMEDIES: Readonly<Partial<Record<BackendType, string>>> = {
  ipsec: 'use "wireguard", which encrypts too, or run flanneld on this network',
  'tencent-vpc': CLOUD_ROUTES,
  'ali-vpc': CLOUD_ROUTES,
}

export function unsupported(type: BackendType): ConfigError {
  const remedy = REMEDIES[type] ?? 'use "vxlan", or run flanneld on this network'
  return invalid('Backend.Type', `"${type}" is not supported: flannelette does not run this backend`, remedy)
}
