// The invitations in the store of `init`. Each has an etcd user that may write two keys, a reservation at the first of them, and
// a record that only root may write.

import { createHmac } from 'node:crypto'
import type { Etcd3 } from 'etcd3'
import type { Ipv4Prefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { isHostName } from '../../base/host-name.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { nameOperand } from '../../base/shell-command.ts'
import { keyUnder } from '../../config/etcd-options.ts'
import { type Invitee, invitedUser } from '../../config/invited-user.ts'
import { type EtcdCalls, keysUnder } from '../../daemon/store/etcd/calls.ts'
import { formatSubnetKey, parseSubnetKey } from '../../model/lease/flannel-json.ts'
import type { LeaseKey } from '../../model/lease/lease.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import { addUser, deleteAccount, INVITATIONS_PREFIX, INVITED_ROLE } from './accounts.ts'

const RECORD_VERSION = 1

export interface Invitation extends Invitee {
  /** The key of its lease, which begins with `subnet`. */
  readonly subnets: LeaseKey
  /** Makes the password differ from that of an earlier invitation with this name. It is no secret. */
  readonly nonce: string
}

export function newInvitation(name: string, subnets: LeaseKey, nonce: string): Invitation {
  const [{ address, length }] = subnets
  if (typeof address !== 'number') {
    const remedy = 'Set Network in the network config, or use the shared token.'
    throw new FlanneletteError('usage', 'an invitation needs an IPv4 subnet', { remedy })
  }
  const subnet: Ipv4Prefix = { address, length }
  return { name, subnet, subnets, nonce }
}

/** Returns the keys of an invitation: its record, and the two that its host may write. */
export function invitationKeys({ name, subnets }: Invitation) {
  const key = formatSubnetKey(subnets)
  return {
    record: INVITATIONS_PREFIX + name,
    lease: keyUnder(NETWORK_PREFIX, `subnets/${key}`),
    name: keyUnder(NETWORK_PREFIX, `names/${key}`),
  }
}

export function formatInvitation({ subnets, nonce }: Invitation): string {
  return JSON.stringify({ version: RECORD_VERSION, lease: formatSubnetKey(subnets), nonce })
}

/** @throws FlanneletteError `store-unreadable` for a record that this version does not know, `store-refused` */
export async function readInvitations(calls: EtcdCalls): Promise<Invitation[]> {
  const { pairs } = await calls.range(keysUnder(INVITATIONS_PREFIX))
  return pairs.map(({ key, value }) => {
    const name = key.slice(INVITATIONS_PREFIX.length)
    const { version, lease, nonce } = parseJsonObject(value) ?? {}
    const subnets = typeof lease === 'string' ? parseSubnetKey(lease) : null
    if (version === RECORD_VERSION && subnets !== null && typeof nonce === 'string' && isHostName(name)) {
      return newInvitation(name, subnets, nonce)
    }
    const remedy = steps(
      'Install the version of flannelette that wrote the invitation.',
      step('Or delete that key.', sh`etcdctl del ${nameOperand(key)}`),
    )
    throw new FlanneletteError('store-unreadable', `cannot read the invitation at ${key}`, { remedy })
  })
}

/** The password is derived, so that `invite` can print it again although neither a key of etcd nor a file holds it. */
export function invitationPassword(invitation: Invitation, rootPassword: string): string {
  const message = `${invitedUser(invitation)} ${invitation.nonce}`
  return createHmac('sha256', rootPassword).update(message).digest('hex').slice(0, 32)
}

/** Creates the user, and its role of the same name. It replaces what an interrupted command has left of them. */
export async function createInvitedUser(etcd: Etcd3, invitation: Invitation, password: string): Promise<void> {
  const { auth } = etcd
  const name = invitedUser(invitation)
  const keys = invitationKeys(invitation)
  await deleteAccount(etcd, name)
  await auth.roleAdd({ name })
  for (const key of [keys.lease, keys.name]) {
    const perm = { permType: 'Readwrite', key: Buffer.from(key), range_end: Buffer.alloc(0) } as const
    await auth.roleGrantPermission({ name, perm })
  }
  await addUser(etcd, name, password)
  await auth.userGrantRole({ user: name, role: INVITED_ROLE })
}
