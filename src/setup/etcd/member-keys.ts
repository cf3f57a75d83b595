// The keys by which nodes learn the members of the store, and their upkeep from etcd's own list.
import type { Etcd3, IMember } from 'etcd3'
import { type KeyRange, keysUnder } from '../../daemon/store/etcd/calls.ts'
import {
  formatMemberEntry,
  hostIn,
  MEMBER_KEY_PREFIX,
  type MemberEntry,
  parseMemberEntry,
} from '../../model/state/store-members.ts'
import { clientUrlFor } from './member-config.ts'

/** Every role of a node may read them. */
export const MEMBER_KEYS: KeyRange = keysUnder(MEMBER_KEY_PREFIX)

export interface PublishedMember extends MemberEntry {
  /** As etcdctl writes it. */
  readonly id: string
  readonly address: string
}

/** Converts an ID of etcd's API to the form of etcdctl. */
export function hexId(id: string): string {
  return BigInt(id).toString(16)
}

export function decimalId(hex: string): string {
  return BigInt(`0x${hex}`).toString()
}

export function memberUser(keyId: string): string {
  return `member-${keyId}`
}

/** etcd changes a member's own list of client URLs only at its start, and has none before the first. */
export function clientUrlOf({ peerURLs: [peer = ''] }: IMember): string {
  return clientUrlFor(peer)
}

export async function readMembers(etcd: Etcd3): Promise<PublishedMember[]> {
  return (await listMemberKeys(etcd)).members
}

/** Returns the endpoints of the voting members except the one that answers. */
export async function otherEndpoints(etcd: Etcd3): Promise<string[]> {
  const { members, answering } = await listMemberKeys(etcd)
  const others = members.filter(({ id, isLearner }) => id !== answering && !isLearner)
  return others.map(({ url }) => url).sort()
}

type StoredMember = PublishedMember & { readonly revision: string }

async function listMemberKeys({ kv }: Etcd3): Promise<{ members: StoredMember[]; answering: string }> {
  const { header, kvs } = await kv.range({
    key: Buffer.from(MEMBER_KEYS.from),
    range_end: Buffer.from(MEMBER_KEYS.to!),
  })
  const members = kvs.flatMap(({ key, value, mod_revision: revision }) => {
    const id = key.toString().slice(MEMBER_KEY_PREFIX.length)
    const entry = parseMemberEntry(value.toString())
    return entry === null || !/^[0-9a-f]{1,16}$/.test(id)
      ? []
      : [{ ...entry, id, revision, address: hostIn(entry.url) }]
  })
  return { members, answering: hexId(header.member_id) }
}

/**
 * Brings the keys in line with etcd's list, as root. A member that is gone loses its key and its user.
 * @param facts what etcd's list does not tell, by the IDs of members
 */
export async function publishMembers(
  etcd: Etcd3,
  facts: Readonly<Record<string, Partial<MemberEntry>>> = {},
): Promise<PublishedMember[]> {
  // This read waits until the member has applied all changes, which its list of members does not.
  const { members: published } = await listMemberKeys(etcd)
  const { members } = await etcd.cluster.memberList({})
  const current: PublishedMember[] = []
  for (const member of members) {
    const id = hexId(member.ID)
    const previous = published.find((entry) => entry.id === id)
    const url = clientUrlOf(member)
    const entry = { keyId: null, isFirst: false, ...previous, ...facts[id], url, isLearner: member.isLearner }
    const value = formatMemberEntry(entry)
    if (previous === undefined || formatMemberEntry(previous) !== value) {
      await replaceEntry(etcd, id, previous?.revision ?? '0', value)
    }
    current.push({ ...entry, id, address: hostIn(url) })
  }
  for (const { id, keyId } of published.filter((entry) => !current.some((member) => member.id === entry.id))) {
    // A member that removes itself needs its user for the first of these calls.
    await etcd.kv.deleteRange({ key: Buffer.from(MEMBER_KEY_PREFIX + id) })
    if (keyId !== null) await deleteMemberUser(etcd, keyId)
  }
  return current
}

/**
 * The keepers and the commands of several hosts write these keys. A key that has changed since it was read is newer, and a key
 * that this version cannot read is a newer version's: both stay.
 */
async function replaceEntry({ kv }: Etcd3, id: string, revision: string, value: string): Promise<void> {
  const key = Buffer.from(MEMBER_KEY_PREFIX + id)
  await kv.txn({
    compare: [{ key, target: 'Mod', result: 'Equal', mod_revision: revision }],
    success: [{ request_put: { key, value: Buffer.from(value) } }],
  })
}

export async function deleteMemberUser({ auth }: Etcd3, keyId: string): Promise<void> {
  const name = memberUser(keyId)
  if ((await auth.userList()).users.includes(name)) await auth.userDelete({ name })
}
