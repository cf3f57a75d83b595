// The network config that `init` writes for a new network.

import { usageError } from '../../base/errors.ts'
import { backendNamed } from '../../config/backend-rows.ts'
import type { RunOptions } from '../../config/options.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { selectUnderlay } from '../../host/underlay/select.ts'
import { keysOverIpv4, recommendedKeys } from './edit-config.ts'

export interface NewNetwork {
  readonly network: string
  readonly backend: string
  readonly ipv6Network?: string | undefined
  /** False if the hosts have only IPv4 addresses, between which the tunnel then carries both families. */
  readonly hasIpv6Hosts?: boolean
}

/** @throws FlanneletteError `usage` for a backend that would not carry IPv6 */
export function newConfigText({ network, backend, ipv6Network, hasIpv6Hosts = true }: NewNetwork): string {
  const keys = { Type: backend, ...recommendedKeys(backend) }
  if (ipv6Network === undefined) return JSON.stringify({ Network: network, Backend: keys })
  if (backendNamed(backend)?.families.includes('ipv6') === false) {
    throw usageError(
      `--backend ${backend} carries no IPv6`,
      'choose vxlan, wireguard or host-gw, or leave --ipv6-network out',
    )
  }
  const overIpv4 = hasIpv6Hosts ? null : keysOverIpv4(backend)
  return JSON.stringify({
    Network: network,
    EnableIPv6: true,
    IPv6Network: ipv6Network,
    Backend: { ...keys, ...overIpv4 },
  })
}

/** Resolves with whether the underlay interface has an IPv6 address that is not link-local. */
export async function hasIpv6Underlay(options: RunOptions): Promise<boolean> {
  const { name } = await selectUnderlay(options, { families: 'ipv4', podPrefixes: [], previous: [] })
  const [link] = await showJson<LinkInfo>('ip', ['address', 'show', 'dev', name])
  return (link?.addr_info ?? []).some(({ family, scope }) => family === 'inet6' && scope === 'global')
}
