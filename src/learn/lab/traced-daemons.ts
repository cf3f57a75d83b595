// Finds the daemons of a lab whose packets can be traced.

import { daemonAt, type FoundDaemon } from '../../tools/trace/journey/live.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import { hostFiles, type LabState, requireLabState } from './lab-state.ts'

/** How the packets of a lab are followed. `snapBytes` holds a whole frame of its links. */
export const LAB_TRACING = { snapBytes: 1536, maxDelayMs: 1000 } as const

export interface FoundDaemons {
  /** At least one. */
  readonly daemons: readonly FoundDaemon[]
  readonly names: AddressNames
  /** A line for each host of a lab that cannot be traced. */
  readonly skipped: readonly string[]
}

/** Returns all hosts of a lab that can be traced, or the one with that namespace. @throws FlanneletteError without any */
export async function labDaemons(lab: string, namespace: string | null = null, filter = ''): Promise<FoundDaemons> {
  const state = requireLabState(lab)
  const hosts = state.hosts.filter((host) => namespace === null || host.namespace === namespace)
  const names = memberNames(state)
  const results = await Promise.allSettled(hosts.map(({ name }) => daemonAt(hostFiles(lab, name), name, filter)))
  const daemons = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
  const failures = results.flatMap((result) => (result.status === 'rejected' ? (result.reason as Error) : []))
  if (daemons.length === 0) throw failures[0]
  return { daemons, names, skipped: failures.map(({ message }) => `not traced: ${message}`) }
}

export function memberNames({ hosts, pods }: LabState): AddressNames {
  const names = new Map<string, string>()
  const add = (name: string, ...addresses: (string | null)[]) => {
    // The first address of a host's subnet is that of its VTEP.
    for (const address of addresses) if (address) names.set(address.split('/')[0]!, name)
  }
  for (const host of hosts) add(host.name, host.underlayAddress, host.underlayIpv6, host.subnet, host.ipv6Subnet)
  for (const pod of pods) add(pod.name, pod.address, pod.ipv6Address)
  return names
}
