// Keys, leases and peers of a device for the tests of the backend `wireguard`.
import { parseIpv4 } from '../../../dataplane/wire/address.ts'
import type { DevicePeer } from '../../../src/daemon/backend/wireguard/device.ts'
import { makeLease } from '../../../src/model/lease/flannel-json.ts'
import type { Lease, LeaseAttributes } from '../../../src/model/lease/lease.ts'
import { prefixes } from './peer-lease.ts'

/** A made-up key: 32 times this byte. */
export function keyOf(byte: number): string {
  return Buffer.alloc(32, byte).toString('base64')
}

/** The lease of host 1 to 9, with an IPv6 subnet if the attributes have data for one. */
export function wireguardLease(host: number, more: Partial<LeaseAttributes> = {}, revision = 1): Lease {
  const attributes = {
    publicIp: parseIpv4(`192.0.2.${host}`)!,
    publicIpv6: null,
    backendType: 'wireguard',
    backendData: { PublicKey: keyOf(host), Port: 51820 },
    ...more,
  }
  const ipv6 = more.backendV6Data === undefined ? [] : [`fd00:10:244:${host}::/64`]
  return makeLease(prefixes(`10.244.${host}.0/24`, ...ipv6), attributes, null, revision)
}

/** Host 1 to 9 as a device has it before the first handshake. */
export function devicePeer(host: number, more: Partial<DevicePeer> = {}): DevicePeer {
  const idle = { presharedKey: null, keepaliveSeconds: 0, handshakeWallMs: 0, sentBytes: 0, receivedBytes: 0 }
  return { ...idle, subnets: [`10.244.${host}.0/24`], endpoint: `192.0.2.${host}:51820`, ...more }
}
