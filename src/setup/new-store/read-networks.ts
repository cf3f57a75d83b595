// Reads the two sides of a change of the store: what the node remembers, and what the new store has.

import { silentLog } from '../../base/log.ts'
import { parseInvitedUser } from '../../config/invited-user.ts'
import { answersPing } from '../../host/address-in-use.ts'
import { identityInWords, identityOf, type Lease, sameHolder, sameSubnet } from '../../model/lease/lease.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { hostIn, KnownMembers } from '../../model/state/store-members.ts'
import { setupError } from '../changes/record.ts'
import { clientOptions, type NodeAccess, withEtcd } from '../store/etcd/client.ts'
import { readMembers } from '../store/etcd/member-keys.ts'
import { listAdmittedNodes, nodeAddress } from '../store/network/node-list.ts'
import type { NewStore, RememberedNetwork } from './plan.ts'

export async function readNewStore(access: NodeAccess, config: string): Promise<NewStore> {
  const login = clientOptions(access)
  const nodes = await listAdmittedNodes(login)
  const firstMember = (await withEtcd(login, readMembers)).find(({ isFirst }) => isFirst)
  const atFirst = nodes.filter((node) => nodeAddress(node) === firstMember?.address)
  // The lease of the lost first host, which a node has brought along, has no name.
  const first = atFirst.find(({ name }) => name !== null) ?? atFirst[0] ?? null
  return { config, nodes, first, invitee: parseInvitedUser(access.username) }
}

/**
 * @param newFirst the lease of the first host in the new store, if there is one
 * @throws FlanneletteError `setup-failed` for a node without a lease
 */
export async function readRememberedNetwork(
  stateDirectory: string,
  newFirst: Lease | null,
): Promise<RememberedNetwork> {
  const state = new StateDirectory(stateDirectory, silentLog)
  const persisted = state.readLease()
  if (persisted === null || persisted.isLost) {
    throw setupError('this node has no subnet that it could keep', 'run flannelette leave, and join again')
  }
  const { lease: own, config } = persisted
  const peers = state
    .readLeases()
    .filter((lease) => !isVacant(lease) && !sameSubnet(lease, own))
    .sort((a, b) => b.revision - a.revision)
  const atNewAddress = peers.find((peer) => newFirst !== null && sameHolder(peer, newFirst))
  return {
    config,
    own,
    ownAddresses: [identityOf(own.attributes), ...state.readFormerAddresses(own)],
    peers,
    wasFirst: readSetupRole(stateDirectory) === 'first',
    first: atNewAddress ?? (await findLostMember(stateDirectory, peers)),
  }
}

/** Resolves with the lease of the only host of the lost store that is gone. */
async function findLostMember(stateDirectory: string, peers: readonly Lease[]): Promise<Lease | null> {
  const addresses = new KnownMembers(stateDirectory).read().members.map(hostIn)
  const members = peers.filter(({ attributes }) => addresses.includes(identityInWords(attributes)))
  const responses = await Promise.all(members.map(({ attributes }) => answersPing(identityOf(attributes))))
  const silent = members.filter((_, index) => !responses[index])
  return silent.length === 1 ? silent[0]! : null
}
