// The end of the shared login (`token --disable`), and the login of the first host's own node, which needs no token.

import { hostname } from 'node:os'
import type { Prefix } from '../../../dataplane/index.ts'
import { isHostName } from '../../base/host-name.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { pluralize } from '../../base/text.ts'
import { invitedUser, parseInvitedUser } from '../../config/invited-user.ts'
import type { RunOptions } from '../../config/options.ts'
import { leaseKey } from '../../model/lease/lease.ts'
import { setupError } from '../changes/record.ts'
import { firstNodes, type Report } from '../changes/report.ts'
import type { Login } from '../etcd/client.ts'
import { readStoreRecord, writeStoreRecord } from '../etcd/layout.ts'
import { deleteNodePassword, deleteSharedUsers, hasNodePassword, hasSharedLogin } from '../logins/accounts.ts'
import { asRoot, type JoinLine, rootOptions } from '../members/provision.ts'
import { noteLimitation } from '../members/read-health.ts'
import { endOpenWatches } from '../members/store-restart.ts'
import {
  isOwnNode,
  type ListedNode,
  listAdmittedNodes,
  nodeInWords,
  nodeWithSubnet,
  readOwnLease,
} from '../node-list.ts'
import { inviteHost } from './invite.ts'
import type { KnownHost } from './predecessor.ts'

interface DisableRequest {
  readonly directory: string
  /** The node of this host; `null` if it has none. */
  readonly ownNode: { readonly options: RunOptions; useLogin(login: Login): Promise<void> } | null
  /** True if nodes without an invitation may lose their access to the store. */
  readonly isForced: boolean
  readonly agrees: (question: string) => Promise<boolean>
  readonly report: Report
}

export type DisableResult = 'disabled' | 'declined' | 'nothing-to-do'

/** @throws FlanneletteError `setup-failed` while other nodes need the shared login, and those of the store */
export async function disableSharedLogin(request: DisableRequest): Promise<DisableResult> {
  const { directory, ownNode, report } = request
  const root = rootOptions(directory)
  const isNeeded = await asRoot(root, async (etcd) => (await hasSharedLogin(etcd)) || hasNodePassword(etcd))
  if (!isNeeded) return 'nothing-to-do'
  const own = ownNode && readOwnLease(ownNode.options.stateDirectory)
  const nodes = await listAdmittedNodes(root)
  const dependent = nodes.filter((node) => node.admitted === 'shared-token' && !isOwnNode(node, own))
  if (dependent.length > 0 && !request.isForced) {
    const remedy = steps(
      step(
        'Invite each of these nodes, and join it again with its invitation.',
        sh`flannelette invite ${placeholder('NAME')}`,
      ),
      'Or add --force, and these nodes lose their access to the store.',
    )
    throw setupError(`the shared login is in use by ${nodesInWords(dependent)}`, remedy)
  }
  const loss = dependent.length === 0 ? '' : `, and cut ${nodesInWords(dependent)} off the store`
  if (!(await request.agrees(`This will permanently revoke the shared token and its login${loss}. Go on?`)))
    return 'declined'
  if (ownNode !== null) await ownNode.useLogin(await inviteOwnNode(directory, ownNode.options))
  await asRoot(root, deleteSharedUsers)
  writeStoreRecord(directory, { ...readStoreRecord(directory), isTokenDisabled: true })
  report.changed('deleted the users join and node of the store')
  await endOpenWatches(directory, report)
  // This key goes last: as long as it exists, a repetition does all steps again.
  await asRoot(root, deleteNodePassword)
  await noteLimitation(directory, report)
  if (dependent.length > 0)
    report.warn(
      step(
        'The leases of those nodes stay for now. To free a lease, remove its node.',
        sh`flannelette remove-node ${placeholder('NAME')}`,
      ),
    )
  return 'disabled'
}

function nodesInWords(nodes: readonly ListedNode[]): string {
  return `${pluralize(nodes.length, 'node')}: ${firstNodes(nodes.map(nodeInWords))}`
}

/**
 * Resolves with the token that `init` prints; `null` if the store has no shared login.
 * @throws FlanneletteError `setup-failed` if it has one against the wish of the operator
 */
export async function sharedTokenOf(
  { token }: JoinLine,
  directory: string,
  isInviteOnly: boolean,
): Promise<string | null> {
  if (!(await asRoot(rootOptions(directory), hasSharedLogin))) return null
  if (!isInviteOnly) return token
  throw setupError(
    'the network already exists, and has a shared token',
    steps(
      'Repeat this command without --invite-only.',
      step('Then disable the shared token.', sh`flannelette token --disable`),
    ),
  )
}

/** Resolves with the login of the first host's node; `null` while that is the shared one. It inherits that of `predecessor`. */
export async function firstNodeInvitation(
  directory: string,
  options: RunOptions,
  predecessor: KnownHost | null = null,
): Promise<Login | null> {
  const isInvited = parseInvitedUser(options.etcd.username) !== null || Boolean(predecessor?.invitation)
  if (!isInvited && (await asRoot(rootOptions(directory), hasSharedLogin))) return null
  return inviteOwnNode(directory, options, predecessor?.subnets)
}

/** Resolves with the invitation of the first host's node, which is made unless it exists. The node keeps its subnet. */
async function inviteOwnNode(directory: string, options: RunOptions, subnets = ownSubnets(options)): Promise<Login> {
  const nodes = await listAdmittedNodes(rootOptions(directory))
  const node = subnets[0] === undefined ? null : nodeWithSubnet(subnets[0], nodes)
  // After `leave` this host has no subnet, and the unused invitation with its name is its own.
  const isOwn = (other: ListedNode) =>
    other === node || (subnets.length === 0 && other.admitted === 'invitation-unused')
  const others = nodes.filter((other) => !isOwn(other))
  const name = node?.invitation?.name ?? unusedName(options.hostName ?? hostname(), others)
  const { invitation, password } = await inviteHost({ directory, name, subnets })
  return { username: invitedUser(invitation), password }
}

function ownSubnets({ stateDirectory, etcd }: RunOptions): readonly Prefix[] {
  const lease = readOwnLease(stateDirectory)
  if (lease !== null) return leaseKey(lease)
  const invitee = parseInvitedUser(etcd.username)
  return invitee === null ? [] : [invitee.subnet]
}

/** Hosts from one image often have one name. */
function unusedName(wanted: string, nodes: readonly ListedNode[]): string {
  const taken = new Set(nodes.map(({ name }) => name?.toLowerCase()))
  const stem = isHostName(wanted) ? wanted : 'first'
  let name = stem
  for (let number = 2; taken.has(name.toLowerCase()); number++) name = `${stem}-${number}`
  return name
}
