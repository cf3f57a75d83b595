// `Backend.Hub`: the node whose kernel forwards between peers that have no session with each other.
//
// A device sends a packet to the entry that has its destination, and accepts one only from the entry that has its source. So
// both ends of a pair must choose the same path. They do so without a message, because both see the same handshakes. A peer
// keeps its own entry while the hub's has its subnets, so the device goes on trying a handshake.
import { writeSetting } from '../../../host/sysctl.ts'
import type { HostNames } from '../../../model/lease/holder.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { hubCandidates } from '../../../model/status/hub.ts'
import { leaseStatus, nameField } from '../../../model/status/lease-status.ts'
import { addressAndName, nameOfNode } from '../../../model/status/node-names.ts'
import type { DeviceState } from './device.ts'
import type { UniquePeers } from './wanted-peers.ts'

/** What the daemon knows of the nodes beside the leases of its peers. */
export interface HubCandidates {
  readonly own: Lease | null
  readonly hostNames: HostNames | undefined
}

export interface HubPeer {
  readonly kind: 'peer'
  readonly publicKey: string
  readonly name: string
}

export type Hub =
  | HubPeer
  | { readonly kind: 'this-node' }
  /** `Backend.Hub` fits no node, or the several `candidates`. */
  | { readonly kind: 'unknown'; readonly candidates: readonly string[] }

/** @param word the value of `Backend.Hub` */
export function findHub(
  word: string,
  { peers }: UniquePeers,
  known: HubCandidates,
  present: DeviceState['peers'],
): Hub {
  const { own, hostNames } = known
  const holders = [...peers.values(), ...(own === null ? [] : [{ lease: own, publicKey: null }])]
  const nodes = holders.map(({ lease, publicKey }) => {
    return { ...leaseStatus(lease), ...nameField(lease, hostNames), publicKey }
  })
  const candidates = hubCandidates(word, nodes)
  const [node] = candidates
  if (node !== undefined && candidates.length === 1) {
    const { publicKey, publicIp } = node
    return publicKey === null ? { kind: 'this-node' } : { kind: 'peer', publicKey, name: nameOfNode(node) ?? publicIp }
  }
  // A new daemon may have its peers before their names. Until then, the device shows the hub of the previous daemon.
  const hasMoreSubnets = (publicKey: string) =>
    (present.get(publicKey)?.subnets.length ?? 0) > peers.get(publicKey)!.subnets.length
  const nameless = nodes.flatMap((each) => (nameOfNode(each) === undefined ? (each.publicKey ?? []) : []))
  const previous = node === undefined && hostNames !== undefined ? nameless.find(hasMoreSubnets) : undefined
  if (previous !== undefined) return { kind: 'peer', publicKey: previous, name: word }
  return { kind: 'unknown', candidates: candidates.map(addressAndName) }
}

export type PathChoice = 'direct' | 'hub'

export interface PathEvidence {
  /** The path that the device has now; `direct` for a new peer. */
  readonly present: PathChoice
  readonly hasSession: boolean
  /** True if the peer has left handshakes or packets unanswered. */
  readonly isSilent: boolean
}

/**
 * A silent peer stays direct while its session lasts, because the other end may not have noticed the loss. A missing session
 * alone changes nothing, so that a pair that is about to make its handshake does not need the hub.
 */
export function choosePath({ present, hasSession, isSilent }: PathEvidence): PathChoice {
  if (hasSession) return 'direct'
  return isSilent ? 'hub' : present
}

/**
 * The hub forwards on the device on which it has received, which the kernel reports to the sender by an ICMP redirect. It does
 * so if either setting is on, so other devices keep their behaviour. The kernel's WireGuard writes the same two settings.
 */
export async function stopRedirects(device: string): Promise<void> {
  for (const name of [device, 'all']) {
    // /proc/sys is read-only in most containers. The redirects do no harm: they name no other next hop.
    await writeSetting(`net/ipv4/conf/${name}/send_redirects`, 0).catch(() => {})
  }
}
