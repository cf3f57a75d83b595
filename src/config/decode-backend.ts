// Decodes the `Backend` object of the network config, with flannel's names and defaults: one row for each type that this
// version runs.

import type { BackendConfig, BackendSettings } from './backend-config.ts'
import { BACKENDS, type BackendRow, type BackendType } from './backend-rows.ts'
import { AWS_VPC_KEYS, awsVpcBackend, gceBackend } from './backends/cloud.ts'
import { EXTENSION_KEYS, extensionBackend } from './backends/extension.ts'
import { IPIP_KEYS, ipipBackend } from './backends/ipip.ts'
import { allocBackend, withoutTunnel } from './backends/settings.ts'
import { UDP_KEYS, udpBackend } from './backends/udp.ts'
import { VXLAN_KEYS, vxlanBackend } from './backends/vxlan.ts'
import { DEFAULT_KEEPALIVE_SECONDS, WIREGUARD_KEYS, wireguardBackend } from './backends/wireguard.ts'
import { asConfigError } from './config-error.ts'
import { parseJson } from './json-document.ts'
import { type FieldKinds, JsonFields } from './json-fields.ts'
import type { NetworkConfig } from './network-config.ts'
import { isRefused, unsupported } from './refused-backends.ts'

interface BackendDecoder {
  readonly keys: FieldKinds
  readonly decode: (config: NetworkConfig, fields: JsonFields, row: BackendRow) => BackendSettings
  /** The keys with which it carries the IPv6 of pods between IPv4 addresses of hosts; absent if it cannot. */
  readonly keysOverIpv4?: Readonly<Record<string, unknown>>
  /** The keys that `init` and `network set` write unless the operator has chosen them. Default: none. */
  readonly recommendedKeys?: Readonly<Record<string, unknown>>
}

const NO_KEYS = { Type: 'string' } as const
const NO_FIELDS = new JsonFields('{}', parseJson('{}'), 'Backend')

export const BACKEND_DECODERS: Readonly<Record<BackendType, BackendDecoder>> = {
  vxlan: { keys: VXLAN_KEYS, decode: vxlanBackend, keysOverIpv4: { IPv6OverIPv4: true } },
  udp: { keys: UDP_KEYS, decode: udpBackend },
  ipip: { keys: IPIP_KEYS, decode: ipipBackend },
  wireguard: {
    keys: WIREGUARD_KEYS,
    decode: wireguardBackend,
    keysOverIpv4: { Mode: 'ipv4' },
    recommendedKeys: { PersistentKeepaliveInterval: DEFAULT_KEEPALIVE_SECONDS },
  },
  'host-gw': { keys: NO_KEYS, decode: withoutTunnel },
  alloc: { keys: NO_KEYS, decode: allocBackend },
  extension: { keys: EXTENSION_KEYS, decode: extensionBackend },
  'aws-vpc': { keys: AWS_VPC_KEYS, decode: awsVpcBackend },
  gce: { keys: NO_KEYS, decode: gceBackend },
}

/**
 * Decodes the config's backend. @throws FlanneletteError `config-invalid` for a type that this version does not run, a
 * value out of range, or an option that would silently lose packets here
 */
export function decodeBackend(config: NetworkConfig): BackendConfig {
  const { backendType: type, backend } = config
  if (isRefused(type)) throw unsupported(type)
  const row = BACKENDS[type]
  const decode = () => BACKEND_DECODERS[type].decode(config, backend ?? NO_FIELDS, row)
  const leaseType = row.isNamedInLeases ? type : ''
  return { type, encapsulation: row.encapsulation, leaseType, ...asConfigError(decode, 'Backend') }
}
