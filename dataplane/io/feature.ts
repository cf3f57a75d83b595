// The kernel's offloads by name, with their state and its reason. Each is disabled separately, and only speed depends
// on them. The counters `downgrade.…` have the same names.

/**
 * `tun-tso`, `tun-uso`: super-packets of TCP and UDP are read from the TUN. `tun-gso-…`: super-packets are written to it.
 * `tun-short-tail`: also with a shorter last segment. `tun-checksum`: packets are written with a partial checksum.
 * `udp-gso`, `udp-gro`: datagrams are sent and received in batches of one call. `tunnel-gso`: super-packets are sent
 * whole; listed once it is asked for or considered. `wasm-simd`: checksums use the vector instructions of the CPU; listed
 * only if they are missing. `flow-queues`: light flows overtake the backlog of a worker.
 */
export type FeatureName =
  | 'tun-tso'
  | 'tun-uso'
  | 'tun-gso-tcp4'
  | 'tun-gso-tcp6'
  | 'tun-gso-udp'
  | 'tun-short-tail'
  | 'tun-checksum'
  | 'udp-gso'
  | 'udp-gro'
  | 'tunnel-gso'
  | 'wasm-simd'
  | 'flow-queues'

export interface Feature {
  readonly name: FeatureName
  readonly on: boolean
  readonly why: string
  /** True if it is off because of the kernel, not by a setting. */
  readonly downgrade: boolean
}

export const enabledFeature = (name: FeatureName, why: string): Feature => ({ name, on: true, why, downgrade: false })
export const disabledFeature = (name: FeatureName, why: string): Feature => ({ name, on: false, why, downgrade: false })
export const unsupportedFeature = (name: FeatureName, why: string): Feature => ({
  name,
  on: false,
  why,
  downgrade: true,
})
