// The types that flannel knows and this version does not run, each with what to use instead.
import { type ConfigError, invalid } from './config-error.ts'

const CLOUD_ROUTES =
  'Use "vxlan", or use "alloc" with a cloud controller that writes the routes. Otherwise, run flanneld on this network.'

const REMEDIES = {
  ipsec: 'Use "wireguard", which encrypts too, or run flanneld on this network.',
  'tencent-vpc': CLOUD_ROUTES,
  'ali-vpc': CLOUD_ROUTES,
}

export type RefusedBackend = keyof typeof REMEDIES

export const REFUSED_BACKENDS = Object.keys(REMEDIES) as readonly RefusedBackend[]

export function isRefused(type: string): type is RefusedBackend {
  return Object.hasOwn(REMEDIES, type)
}

export function unsupported(type: RefusedBackend): ConfigError {
  return invalid('Backend.Type', `"${type}" is not supported: flannelette does not run this backend`, REMEDIES[type])
}
