// The backend data of a `wireguard` lease, as flannel writes it: `{"PublicKey":"<base64>","Port":51820}` for each family.

import type { IpFamily } from '../../base/ip-family.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import { parseWireguardKey, ZERO_KEY } from '../../config/backends/wireguard.ts'
import type { Lease } from './lease.ts'

export interface WireguardData {
  /** In canonical base64. */
  readonly publicKey: string
  /** UDP port; `null` in the leases of flannel before v0.26.6, whose nodes all listen on the same port. */
  readonly port: number | null
}

/** The order of the keys matters to other readers. */
export function wireguardData(publicKey: string, port: number): unknown {
  return { PublicKey: publicKey, Port: port }
}

/** Returns `null` if the data of that family has no usable key, or a value that is not a port. */
export function wireguardDataOf(lease: Lease, family: IpFamily): WireguardData | null {
  return dataByFamily(lease)[family]
}

/** Returns the key in the data of the lease's first family. */
export function publicKeyOf(lease: Lease): string | null {
  return wireguardDataOf(lease, lease.tunnels[0].family)?.publicKey ?? null
}

/** Returns whether the holder encrypts its tunnel. Only flanneld has the backend `ipsec`. */
export function isEncrypting({ attributes }: Lease): boolean {
  return ['wireguard', 'ipsec'].includes(attributes.backendType)
}

const dataByFamily = memoizeByObject(({ attributes }: Lease) => {
  return { ipv4: parseData(attributes.backendData), ipv6: parseData(attributes.backendV6Data) }
})

function parseData(data: unknown): WireguardData | null {
  if (typeof data !== 'object' || data === null) return null
  const field = (name: string): unknown => Object.entries(data).findLast(([key]) => key.toLowerCase() === name)?.[1]
  const text = field('publickey')
  const publicKey = typeof text === 'string' ? parseWireguardKey(text) : null
  const port = field('port') ?? 0
  if (publicKey === null || publicKey === ZERO_KEY) return null
  if (typeof port !== 'number' || !Number.isInteger(port) || port < 0 || port > 65535) return null
  return { publicKey, port: port || null }
}
