// Settings that several backends decode alike.
import type { BackendSettings, PlainBackend, UnderlayFamilies } from '../backend-config.ts'
import type { JsonFields } from '../json-fields.ts'
import type { ConfigNotice, NetworkConfig } from '../network-config.ts'

/** Returns a config without device and port; the pods' MTU is that of the interface. */
export function withoutTunnel(
  config: NetworkConfig,
  plain: PlainBackend,
  notices: readonly ConfigNotice[] = [],
): BackendSettings {
  const isAlloc = plain.type === 'alloc'
  return {
    // A lease of `alloc` contains one address of its host; the other backends use both.
    underlay: isAlloc && config.ipv4 !== null ? 'ipv4' : underlayOf(config),
    deviceName: '',
    ipv6DeviceName: null,
    vni: 0,
    port: 0,
    mtuBytes: null,
    plain,
    notices,
  }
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

export function noticeOn(key: string, clause: string): ConfigNotice {
  return { field: `Backend.${key}`, message: `Backend.${key} ${clause}` }
}
