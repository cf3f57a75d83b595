// Moves the pods of a host into the subnet of its lease, after the daemon has leased another one. On a real node the
// operator would create the pods again.

import { isIPv6 } from 'node:net'
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { podAddress } from '../../config/subnet-addresses.ts'
import { readSubnetFile } from '../../model/state/subnet-file.ts'
import { reservePodAddresses } from './host-paths.ts'
import { hostFiles, type LabHost, type LabPod, type LabState } from './lab-state.ts'
import { renumberPodNetwork } from './network.ts'
import type { PodPlan } from './plan.ts'

/** The first and the last address of an IPv4 subnet, and that of the bridge. */
const RESERVED_ADDRESSES = 3

/** The IPv4 subnet comes first, if the lab has one. */
export function withPodAddresses(pod: PodPlan, subnets: readonly Prefix[]): LabPod {
  const addresses = subnets.map((subnet) => podAddress(subnet, pod.number))
  return { ...pod, address: addresses[0]!, ipv6Address: addresses.find(isIPv6) ?? null }
}

/** Returns the state with the addresses of the host's subnet.env. @throws FlanneletteError `host-command`, `lab-state` */
export async function followLease(state: LabState, host: LabHost): Promise<LabState> {
  const { subnet = null, ipv6Subnet = null } = readSubnetFile(hostFiles(state.name, host.name).subnetFile) ?? {}
  const leading = subnet ?? ipv6Subnet
  if (leading === null) return state
  const leased = { subnet: formatPrefix(leading), ipv6Subnet: ipv6Subnet === null ? null : formatPrefix(ipv6Subnet) }
  if (leased.subnet === host.subnet && leased.ipv6Subnet === host.ipv6Subnet) return state

  const subnets = [subnet, ipv6Subnet].filter((prefix) => prefix !== null)
  const pods = state.pods.map((pod) => (pod.host === host.name ? withPodAddresses(pod, subnets) : pod))
  const moved = pods.filter((pod) => pod.host === host.name)
  if (subnet !== null && moved.length > 2 ** (32 - subnet.length) - RESERVED_ADDRESSES) {
    throw new FlanneletteError('lab-state', `the subnet ${leased.subnet} is too small for the pods of ${host.name}`, {
      remedy: 'Lower SubnetLen in the network config, and restart the daemon.',
    })
  }
  await renumberPodNetwork({ hostNamespace: host.namespace, subnets, mtuBytes: host.mtuBytes, pods: moved })
  reservePodAddresses(state.name, host.name, moved)
  const hosts = state.hosts.map((other) => (other.name === host.name ? { ...other, ...leased } : other))
  return { ...state, hosts, pods }
}
