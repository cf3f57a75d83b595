// The table of hosts of the differential test. A situation may have several rows at once.

export interface HostTraits {
  /** What /proc/meminfo tells the daemons. */
  readonly memoryMebibytes?: number
  /** Both daemons share one core. */
  readonly hasOneCore?: boolean
  /** The client's daemon runs in a user namespace, where this `wmem_max` limits it. */
  readonly userWmemMax?: number
  /** Numbers of nodes on the client's link that are off. The client's pod keeps sending to them. */
  readonly deadPeers?: readonly number[]
  /** The client's pod keeps connecting to a port that a network policy of the server drops. */
  readonly hasDroppedSyns?: boolean
  /** The server has the kernel's VXLAN in both runs. */
  readonly hasKernelPeer?: boolean
  /** The nodes have both families, and the traffic uses IPv6. */
  readonly hasIpv6?: boolean
}

export const HOSTS = {
  '256 MiB': { memoryMebibytes: 256 },
  'one core': { hasOneCore: true },
  'user namespace': { userWmemMax: 212_992 },
  'dead peers': { deadPeers: [11, 12, 13] },
  'dropped SYNs': { hasDroppedSyns: true },
  'kernel peer': { hasKernelPeer: true },
  IPv6: { hasIpv6: true },
} satisfies Record<string, HostTraits>
