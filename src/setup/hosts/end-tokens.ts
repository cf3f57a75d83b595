// `flannelette token --replace` and `--disable`: end the tokens that admit any host. Hosts that have joined keep their logins.

import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { namedFew, pluralize } from '../../base/text.ts'
import type { Lease } from '../../model/lease/lease.ts'
import { revokeEverywhere } from '../admission/enforcement.ts'
import {
  type Register,
  type RootConnection,
  readRegister,
  withAccounts,
  withRegister,
  withRootConnection,
} from '../admission/register.ts'
import { needsSharedLogin, retireSharedLogin } from '../admission/shared-login.ts'
import { endToken } from '../admission/tokens.ts'
import { setupError } from '../changes/record.ts'
import { firstNodes, type Report } from '../changes/report.ts'
import { deleteAccount } from '../logins/accounts.ts'
import { SHARED_USERS } from '../logins/shared-accounts.ts'
import { amendTrust, outdatedMembers } from '../logins/trust.ts'
import { isOwnNode, type ListedNode, nodeInWords } from '../node-list.ts'

export function endJoinTokens(directory: string, report: Report): Promise<void> {
  return withRootConnection(directory, (connection) =>
    revokeEverywhere(connection, report, () => withRegister(connection, (register) => endAll(connection, register))),
  )
}

async function endAll(connection: RootConnection, { tokens }: Register): Promise<void> {
  for (const token of tokens.filter(({ invitee }) => invitee === null)) await endToken(connection, token)
  await withAccounts(connection, (etcd) => deleteAccount(etcd, SHARED_USERS.join))
}

interface DisableRequest {
  readonly directory: string
  /** The lease of this host's node, if it has one. */
  readonly ownLease: Lease | null
  /** True if nodes that still have the shared login may lose their access to the store. */
  readonly isForced: boolean
  readonly agrees: (question: string) => Promise<boolean>
  readonly report: Report
}

export type DisableResult = 'disabled' | 'declined' | 'nothing-to-do'

/** @throws FlanneletteError `setup-failed` while other nodes need the shared login, and those of the store */
export function disableJoinTokens(request: DisableRequest): Promise<DisableResult> {
  const { directory, report, isForced } = request
  return withRootConnection(directory, async (connection) => {
    const register = await readRegister(connection)
    const { trust, nodes, requests } = register
    const dependent = trust.sharedCertificate === null ? [] : nodes.filter((node) => needsSharedLogin(node, requests))
    const cutOff = isForced ? dependent : []
    if (trust.isInviteOnly && cutOff.length === 0) return 'nothing-to-do'
    if (cutOff.length > 0) refuseRetirement(register, dependent, request.ownLease)
    const loss = cutOff.length === 0 ? '' : `, and cut ${nodesInWords(cutOff)} off the store`
    if (!(await request.agrees(`This will permanently end all tokens that are not invitations${loss}. Go on?`)))
      return 'declined'
    await revokeEverywhere(connection, report, () =>
      withRegister(connection, async (present) => {
        await endAll(connection, present)
        await amendTrust(connection.calls, () => ({ isInviteOnly: true }))
        report.changed('ended the tokens')
        if (cutOff.length > 0) await retireSharedLogin(connection, present)
      }),
    )
    if (dependent.length > 0) report.warn(remainderWarning(dependent, isForced))
    return 'disabled'
  })
}

/** A member or a first host without its own login would take the store down. */
function refuseRetirement(register: Register, dependent: readonly ListedNode[], ownLease: Lease | null): void {
  const addresses = outdatedMembers(register).map(({ address }) => address)
  if (addresses.length > 0) {
    throw setupError(
      `the member at ${namedFew(addresses)} knows only the shared certificate`,
      'Upgrade flannelette on its host, or remove it.',
    )
  }
  if (!dependent.some((node) => isOwnNode(node, ownLease))) return
  throw setupError('this host still has the shared login', step('Give it its own login first.', sh`flannelette init`))
}

function remainderWarning(nodes: readonly ListedNode[], areCutOff: boolean) {
  if (!areCutOff)
    return steps(`the shared login stays for ${nodesInWords(nodes)}`, 'Upgrade flannelette on those hosts.')
  const remove = sh`flannelette remove-node ${placeholder('NAME')}`
  return step('The leases of those nodes stay for now. To free a lease, remove its node.', remove)
}

function nodesInWords(nodes: readonly ListedNode[]): string {
  return `${pluralize(nodes.length, 'node')}: ${firstNodes(nodes.map(nodeInWords))}`
}
