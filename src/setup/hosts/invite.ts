// `flannelette invite`: gives one host a login that can write only its own lease. A node that has joined keeps its subnet.

import { formatPrefix, overlaps, type Prefix } from '../../../dataplane/index.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { isHostName } from '../../base/host-name.ts'
import { formatLimit } from '../../base/input-limits.ts'
import { familyOf } from '../../base/ip-family.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import { invitedUser } from '../../config/invited-user.ts'
import { type NetworkConfig, parseNetworkConfig } from '../../config/network-config.ts'
import { type Change, type EtcdCalls, keysUnder } from '../../daemon/store/etcd/calls.ts'
import { allocateAvoiding, fitsRange, lowestSubnet } from '../../model/lease/allocate.ts'
import { formatLeaseValue, formatSubnetKey } from '../../model/lease/flannel-json.ts'
import { LAST_HOLDERS_PREFIX } from '../../model/lease/holder.ts'
import { type LeaseKey, leaseKey } from '../../model/lease/lease.ts'
import { VACANT_ATTRIBUTES } from '../../model/lease/vacant-lease.ts'
import { LIST_NODES } from '../changes/common-steps.ts'
import { NETWORK_PREFIX, withCalls, withEtcd } from '../etcd/client.ts'
import { deleteAccount, hasUser, upgradeStore } from '../logins/accounts.ts'
import {
  createInvitedUser,
  formatInvitation,
  type Invitation,
  invitationKeys,
  invitationPassword,
  newInvitation,
} from '../logins/invitations.ts'
import { atOldestMember } from '../logins/passwords.ts'
import { newPassword } from '../logins/token.ts'
import { readHolders } from '../members/last-holders.ts'
import { repairLogin } from '../members/login-repair.ts'
import { asRoot, rootOptions, withAccountsLock } from '../members/provision.ts'
import { findNode, type ListedNode, listAdmittedNodes, nodeInWords, nodeWithSubnet } from '../node-list.ts'

export interface InviteRequest {
  /** The directory of the store on this host. */
  readonly directory: string
  readonly name: string
  /** The subnets that the host has already, IPv4 first. Empty: those of the node with that name, else free ones. */
  readonly subnets: readonly Prefix[]
}

export interface InvitedHost {
  readonly invitation: Invitation
  readonly password: string
  /** The node that had the subnet before this call; `null` if it was free. */
  readonly node: ListedNode | null
  /** False if the invitation existed. */
  readonly isNew: boolean
  /** True if the network had no invitation before this one. */
  readonly isFirst: boolean
}

/** Attempts after which other nodes have changed the chosen lease too often. */
const MAX_ATTEMPTS = 5

/** @throws FlanneletteError `usage`, `out-of-subnets`, `lease-conflict`, and those of the store */
export async function inviteHost(request: InviteRequest): Promise<InvitedHost> {
  if (!isHostName(request.name)) {
    const remedy = `Use at most ${formatLimit('hostName')}: letters, digits, dots and hyphens. The name must not be an IP address.`
    throw usageError(`"${sanitize(request.name)}" cannot be the name of a host`, remedy)
  }
  const root = rootOptions(request.directory)
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
    const invited = await withAccountsLock(request.directory, () => tryToInvite(request, root))
    if (invited !== null) return invited
  }
  const message = `other nodes changed the chosen lease ${MAX_ATTEMPTS} times in a row`
  throw new FlanneletteError('lease-conflict', message, { remedy: 'Repeat the command.' })
}

/** Resolves with `null` if the lease has changed meanwhile. The record is written last: without it no token is known. */
async function tryToInvite(request: InviteRequest, root: EtcdOptions): Promise<InvitedHost | null> {
  const nodes = await listAdmittedNodes(root)
  const node = chooseNode(request, nodes)
  const passwordOf = (invitation: Invitation) => invitationPassword(invitation, root.password ?? '')
  const existing = node?.invitation ?? null
  // An interrupted `remove-node` leaves a record without a user, and the token of that record must stay invalid.
  if (existing !== null && (await asRoot(root, (etcd) => hasUser(etcd, invitedUser(existing))))) {
    if (node?.lease.revision === 0) await restoreReservation(existing, root)
    await repairLogin(root, invitedUser(existing), passwordOf(existing))
    return { invitation: existing, password: passwordOf(existing), node, isNew: false, isFirst: false }
  }
  const subnets = node === null ? await freeSubnets(root, request.subnets, nodes) : leaseKey(node.lease)
  const invitation = newInvitation(existing?.name ?? request.name, subnets, newPassword())
  const password = passwordOf(invitation)
  await asRoot(await atOldestMember(root), async (etcd) => {
    await upgradeStore(etcd)
    await createInvitedUser(etcd, invitation, password)
  })
  const { done } = await withCalls(root, async (calls) => calls.commit(await reservation(calls, invitation, node)))
  if (done)
    return { invitation, password, node, isNew: true, isFirst: nodes.every((other) => other.invitation === null) }
  await asRoot(root, (etcd) => deleteAccount(etcd, invitedUser(invitation)))
  return null
}

/** Writes the vacant lease where the key of an invitation is gone. */
async function restoreReservation(invitation: Invitation, root: EtcdOptions): Promise<void> {
  const key = invitationKeys(invitation).lease
  const range = { from: key, to: null }
  const puts = [{ key, value: formatLeaseValue(VACANT_ATTRIBUTES), leaseId: null }]
  await withCalls(root, (calls) => calls.commit({ when: [{ ...range, version: 0 }], puts, readOtherwise: range }))
}

/** Returns the node or the earlier invitation that the request means; `null` for a new host. */
function chooseNode({ name, subnets: [subnet] }: InviteRequest, nodes: readonly ListedNode[]): ListedNode | null {
  if (subnet === undefined) return findNodeToInvite(name, nodes)
  const holder = nodeWithSubnet(subnet, nodes)
  const namesake = nodes.find(({ invitation }) => invitation?.name.toLowerCase() === name.toLowerCase())
  if (namesake !== undefined && namesake !== holder) {
    const remedy = step('Use another name, or withdraw that invitation first.', sh`flannelette remove-node ${name}`)
    throw usageError(`${nodeInWords(namesake)} has an invitation for another subnet`, remedy)
  }
  if (holder?.invitation && holder !== namesake) {
    const remedy = step('Print the existing invitation.', sh`flannelette invite ${holder.invitation.name}`)
    throw usageError(`${formatPrefix(subnet)} is the subnet of the invited host ${holder.name}`, remedy)
  }
  return holder
}

function findNodeToInvite(name: string, nodes: readonly ListedNode[]): ListedNode | null {
  try {
    return findNode(name, nodes)
  } catch (error) {
    const remedy = steps(
      LIST_NODES,
      step(
        'Invite each of these nodes with a unique name and its subnet.',
        sh`flannelette invite ${placeholder('NAME')} --subnet ${placeholder('CIDR')}`,
      ),
    )
    throw usageError((error as Error).message, remedy)
  }
}

async function readConfig(root: EtcdOptions): Promise<NetworkConfig> {
  const key = { from: keyUnder(NETWORK_PREFIX, 'config'), to: null }
  const [config] = (await withCalls(root, (calls) => calls.range(key))).pairs
  if (config !== undefined) return parseNetworkConfig(config.value)
  throw new FlanneletteError('config-missing', 'the store has no network config', {
    remedy: step('Repeat init to write the config.', sh`flannelette init`),
  })
}

/** Returns a subnet of each family: the wanted one, else any free one. */
async function freeSubnets(
  root: EtcdOptions,
  wanted: readonly Prefix[],
  nodes: readonly ListedNode[],
): Promise<LeaseKey> {
  const { ipv4, ipv6 } = await readConfig(root)
  const notes = await withEtcd(root, (etcd) => readHolders(etcd, LAST_HOLDERS_PREFIX))
  const former = notes.flatMap(({ subnets }) => subnets)
  const taken = nodes.flatMap(({ lease }) => leaseKey(lease))
  const ranges = [ipv4, ipv6].filter((range) => range !== null)
  for (const subnet of wanted) {
    if (ranges.some((range) => fitsRange(range, subnet)) && !taken.some((other) => overlaps(other, subnet))) continue
    throw usageError(`${formatPrefix(subnet)} is not a free subnet of this network`, LIST_NODES)
  }
  const subnets = ranges.map((range): Prefix => {
    const given = wanted.find(({ address }) => familyOf(address) === familyOf(range.subnetMin))
    const subnet = given ?? allocateAvoiding(range, taken, former, nodes.length === 0 ? lowestSubnet : Math.random)
    if (subnet !== null) return subnet
    const remedy = step('Remove a node to free its subnet.', sh`flannelette remove-node ${placeholder('NAME')}`)
    throw new FlanneletteError('out-of-subnets', `all subnets of ${formatPrefix(range.network)} are taken`, { remedy })
  })
  return subnets as [Prefix, ...Prefix[]]
}

/**
 * Returns the transaction that writes the record, and the lease without an expiry. A lease that expired would give another node
 * a subnet that this user may write.
 */
async function reservation(calls: EtcdCalls, invitation: Invitation, node: ListedNode | null): Promise<Change> {
  const keys = invitationKeys(invitation)
  const record = { key: keys.record, value: formatInvitation(invitation), leaseId: null }
  const readOtherwise = { from: keys.lease, to: null }
  if (node === null) {
    const rivals = keysUnder(keyUnder(NETWORK_PREFIX, `subnets/${formatSubnetKey([invitation.subnet])}`))
    const vacant = { key: keys.lease, value: formatLeaseValue(VACANT_ATTRIBUTES), leaseId: null }
    return { when: [{ ...rivals, version: 0 }], puts: [record, vacant], deletes: [keys.name], readOtherwise }
  }
  const lease = { key: keys.lease, value: formatLeaseValue(node.lease.attributes), leaseId: null }
  const { pairs } = await calls.range({ from: keys.name, to: null })
  const names = pairs.map(({ key, value }) => ({ key, value, leaseId: null }))
  const unchanged = { from: keys.lease, to: null, modRevision: node.lease.revision }
  return { when: [unchanged], puts: [record, lease, ...names], readOtherwise }
}
