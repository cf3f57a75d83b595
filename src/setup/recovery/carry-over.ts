// The calls by which a node carries its state over to a new store.
import { silentLog } from '../../base/log.ts'
import { namedFew } from '../../base/text.ts'
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import { type Change, keysUnder } from '../../daemon/store/etcd/calls.ts'
import { holderKey } from '../../daemon/store/etcd/name-keys.ts'
import { type ConfigWrite, RestoreGuard } from '../../daemon/store/etcd/restore-guard.ts'
import { findStatus } from '../../model/instances/status-source.ts'
import { collide } from '../../model/lease/diff.ts'
import { formatLeaseValue, formatSubnetKey } from '../../model/lease/flannel-json.ts'
import { formatHolder, type Holder } from '../../model/lease/holder.ts'
import { identityInWords, type Lease, leaseKey, nameOf } from '../../model/lease/lease.ts'
import { recallHolder } from '../../model/state/lasting-holders.ts'
import { KnownMembers } from '../../model/state/store-members.ts'
import type { Report } from '../changes/report.ts'
import { withCalls } from '../etcd/client.ts'

export type { ConfigWrite }

export async function readConfigWrite(login: EtcdOptions): Promise<ConfigWrite> {
  const key = { from: keyUnder(login.prefix, 'config'), to: null }
  const { pairs, clusterId } = await withCalls(login, (calls) => calls.range(key))
  // `verifyJoin` has just found the key.
  const { value: text, modRevision: revision, version: writes } = pairs[0]!
  return { text, clusterId, revision, writes }
}

/** See `RestoreGuard.accept`. */
export function acceptConfig(config: ConfigWrite, stateDirectory: string): void {
  new RestoreGuard({ stateDirectory, isDaemon: false, appliesConfig: true }, [], silentLog).accept(config)
}

/**
 * Writes the leases of peers that have yet to join. They do not expire, so those peers stay reachable, and keep their subnets.
 * @param stateDirectory that of the node which remembers the peers
 */
export async function copyLeases(
  peers: readonly Lease[],
  stateDirectory: string,
  login: EtcdOptions,
  report: Report,
): Promise<void> {
  if (peers.length === 0) return
  const names = await readPeerNames(stateDirectory)
  const { lasting } = new KnownMembers(stateDirectory).read()
  const copied: Lease[] = []
  await withCalls(login, async (calls) => {
    for (const peer of peers) {
      const isFree = !copied.some((other) => collide(other, leaseKey(peer)))
      const { name, isInvited } = recallHolder(peer, lasting)
      const change = awaitedLease(peer, names.get(nameOf(peer)) ?? name, isInvited, login.prefix)
      if (isFree && (await calls.commit(change)).done) copied.push(peer)
      else report.note(`left out the lease ${nameOf(peer)}: another node has its subnet`)
    }
  })
  const addresses = copied.map(({ attributes }) => identityInWords(attributes))
  if (copied.length > 0) report.changed(`gave the new store the leases of ${namedFew(addresses)}`)
}

/** Resolves with the names by subnet. A daemon that has started without its store knows none. */
async function readPeerNames(stateDirectory: string): Promise<Map<string, string | undefined>> {
  const found = await findStatus({ stateDirectory }).catch(() => null)
  return new Map(found?.status.peers.map(({ subnet, hostName }) => [subnet, hostName]))
}

/** Returns the transaction that writes a lease and the record of its awaited holder, unless the subnet is taken. */
function awaitedLease(peer: Lease, name: string | null, wasInvited: boolean, prefix: string): Change {
  const subnets = leaseKey(peer)
  const key = keyUnder(prefix, `subnets/${formatSubnetKey(subnets)}`)
  const rivals = keysUnder(keyUnder(prefix, `subnets/${formatSubnetKey([subnets[0]])}`))
  const holder: Holder = {
    address: identityInWords(peer.attributes),
    name,
    machine: null,
    isInvited: false,
    isAsked: false,
    awaited: wasInvited ? 'invitation' : 'shared-token',
  }
  return {
    when: [{ ...rivals, version: 0 }],
    puts: [
      { key, value: formatLeaseValue(peer.attributes), leaseId: null },
      { key: holderKey(prefix, subnets), value: formatHolder(holder), leaseId: null },
    ],
    readOtherwise: { from: key, to: null },
  }
}
