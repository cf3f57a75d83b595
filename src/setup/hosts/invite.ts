// `flannelette invite`: reserves a subnet for one named host, and makes the token with which that host joins.

import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { isHostName } from '../../base/host-name.ts'
import { formatLimit } from '../../base/input-limits.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import { writeRecord } from '../admission/records.ts'
import { type Register, type RootConnection, withRegister, withRootConnection } from '../admission/register.ts'
import { chooseHostSubnets, isFree, subnetsOf } from '../admission/subnets.ts'
import { type PrintedToken, provideToken } from '../admission/tokens.ts'
import { LIST_NODES } from '../changes/common-steps.ts'
import { type HostRecord, newHostRecord } from '../logins/host-record.ts'
import { newPassword } from '../logins/token.ts'
import { findNode, isNamed, type ListedNode, nodeInWords, nodeWithSubnet } from '../node-list.ts'

export interface InviteRequest {
  /** The directory of the store on this host. */
  readonly directory: string
  readonly name: string
  /** The subnets that the host has already, IPv4 first. Empty: those of the node with that name, else free ones. */
  readonly subnets: readonly Prefix[]
}

export interface InvitedHost {
  readonly record: HostRecord
  readonly token: PrintedToken
  /** False if the invitation existed. */
  readonly isNew: boolean
}

/** @throws FlanneletteError `usage`, `out-of-subnets`, `lease-conflict`, and those of the store */
export function inviteHost(request: InviteRequest, lifetimeMs: number): Promise<InvitedHost> {
  return withRootConnection(request.directory, (connection) =>
    withRegister(connection, async (register) => {
      const node = chooseInvitedNode(request, register)
      const record = node?.record ?? (await newRecord(connection, register, request, node))
      const name = record.name.toLowerCase() === request.name.toLowerCase() ? record.name : request.name
      const token = await provideToken(connection, register, { lifetimeMs, invitee: { name, subnet: record.subnet } })
      const isNew = !register.tokens.some(({ id }) => id === token.id)
      if (node?.record || (await writeRecord(connection, register, { ...record, token: token.id }, node))) {
        return { record: { ...record, name }, token, isNew }
      }
      const message = `a node has changed the lease of ${formatPrefix(record.subnet)} meanwhile`
      throw new FlanneletteError('lease-conflict', message, { remedy: 'Repeat the command.' })
    }),
  )
}

async function newRecord(
  connection: RootConnection,
  register: Register,
  { name, subnets }: InviteRequest,
  node: ListedNode | null,
) {
  const own = node === null ? [] : [node]
  const chosen = await chooseHostSubnets(connection, register, [...own.flatMap(subnetsOf), ...subnets], own)
  return newHostRecord({ name, subnets: chosen, nonce: newPassword(), key: null })
}

/** Returns the node or the earlier invitation that the request means; `null` for a new host. @throws FlanneletteError `usage` */
export function chooseInvitedNode(
  { name, subnets }: Omit<InviteRequest, 'directory'>,
  register: Register,
): ListedNode | null {
  if (!isHostName(name)) {
    const remedy = `Use at most ${formatLimit('hostName')}: letters, digits, dots and hyphens. The name must not be an IP address.`
    throw usageError(`"${sanitize(name)}" cannot be the name of a host`, remedy)
  }
  const { nodes } = register
  const [subnet] = subnets
  const namesake = nodes.find(({ record }) => record?.name.toLowerCase() === name.toLowerCase())
  if (subnet === undefined) return findNodeToInvite(name, nodes) ?? namesake ?? null
  const holder = nodeWithSubnet(subnet, nodes)
  if (namesake !== undefined && namesake !== holder) {
    const remedy = step('Use another name, or remove that host first.', sh`flannelette remove-node ${name}`)
    throw usageError(`${nodeInWords(namesake)} has this name and another subnet`, remedy)
  }
  if (holder !== null && isNamed(holder.record) && holder !== namesake) {
    const remedy = step('Print its invitation.', sh`flannelette invite ${holder.record.name}`)
    throw usageError(`${formatPrefix(subnet)} is the subnet of the invited host ${holder.name}`, remedy)
  }
  const taken = holder === null ? subnets.find((one) => !isFree(one, register)) : undefined
  if (taken !== undefined) throw usageError(`${formatPrefix(taken)} is not a free subnet of this network`, LIST_NODES)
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
