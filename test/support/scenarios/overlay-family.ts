// The address family in which a peer changes: its tunnel device and the addresses that the test uses.
import type { IpFamily } from '../../../src/base/ip-family.ts'
export interface OverlayFamily {
  readonly family: IpFamily
  readonly device: string
  /** The whole pod network. */
  readonly network: string
  /** Prefix length of a single address. */
  readonly hostLength: number
  /** Prefix length of the underlay's network. */
  readonly linkLength: number
  /** A host's subnet by its number. */
  readonly subnetOf: (host: number) => string
  /** An address of the underlay by its last part. */
  readonly underlayOf: (host: number) => string
  /** A network that no node belongs to. */
  readonly elsewhere: string
  /** Metric of a route that the kernel uses only without the daemon's route. */
  readonly higherMetric: string
}

export const OVERLAY_IPV4: OverlayFamily = {
  family: 'ipv4',
  device: 'flannel.1',
  network: '10.244.0.0/16',
  hostLength: 32,
  linkLength: 24,
  subnetOf: (host) => `10.244.${host}.0/24`,
  underlayOf: (host) => `192.168.56.${host}`,
  elsewhere: '10.9.0.0/16',
  higherMetric: '50',
}

export const OVERLAY_IPV6: OverlayFamily = {
  family: 'ipv6',
  device: 'flannel-v6.1',
  network: 'fd00:10:244::/48',
  hostLength: 128,
  linkLength: 64,
  subnetOf: (host) => `fd00:10:244:${host}::/64`,
  underlayOf: (host) => `fd00:192:168:56::${host}`,
  elsewhere: 'fd00:9::/48',
  higherMetric: '2000',
}
