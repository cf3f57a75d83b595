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
import { httpsUrl } from './layout.ts'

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

/** Returns the name of the etcd user of a further member. */
export function memberUser(keyId: string): string {
  return `member-${keyId}`
}

/** etcd changes a member's own list of client URLs only at its start, and has none before the first. */
export function clientUrlOf({ peerURLs: [peer = ''] }: IMember): string {
  return httpsUrl(hostIn(peer), Number(new URL(peer).port) - 1)
}

export async function readMembers(etcd: Etcd3): Promise<PublishedMember[]> {
  return (await listMemberKeys(etcd)).members
}

/** Returns the endpoints of the voting members except the one that answers. */
export async function otherEndpoints(etcd: Etcd3): Promise<string[]> {
  const { members, answering } = await listMemberKeys(etcd).catch((error: unknown) => {
    if (!/permission denied/.test(String(error))) throw error
    return listWithoutKeys(etcd)
  })
  const others = members.filter(({ id, isLearner }) => id !== answering && !isLearner)
  return others.map(({ url }) => url).sort()
}

async function listMemberKeys({ kv }: Etcd3): Promise<{ members: PublishedMember[]; answering: string }> {
  const { header, kvs } = await kv.range({
    key: Buffer.from(MEMBER_KEYS.from),
    range_end: Buffer.from(MEMBER_KEYS.to!),
  })
  const members = kvs.flatMap(({ key, value }) => {
    const id = key.toString().slice(MEMBER_KEY_PREFIX.length)
    const entry = parseMemberEntry(value.toString())
    return entry === null || !/^[0-9a-f]{1,16}$/.test(id) ? [] : [{ ...entry, id, address: hostIn(entry.url) }]
  })
  return { members, answering: hexId(header.member_id) }
}

/** A first host with version 0.3.0 publishes no keys. Its etcd may or may not tell a node the members. */
async function listWithoutKeys({ cluster }: Etcd3) {
  try {
    const { header, members } = await cluster.memberList({})
    const listed = members.map((member) => ({ ...member, id: hexId(member.ID), url: clientUrlOf(member) }))
    return { members: listed, answering: hexId(header.member_id) }
  } catch (error) {
    if (!/permission denied/.test(String(error))) throw error
    return { members: [], answering: '' }
  }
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
  const published = await readMembers(etcd)
  const { members } = await etcd.cluster.memberList({})
  const current: PublishedMember[] = []
  for (const member of members) {
    const id = hexId(member.ID)
    const previous = published.find((entry) => entry.id === id)
    const url = clientUrlOf(member)
    const entry = { keyId: null, isFirst: false, ...previous, ...facts[id], url, isLearner: member.isLearner }
    const value = formatMemberEntry(entry)
    if (previous === undefined || formatMemberEntry(previous) !== value) {
      await etcd.kv.put({ key: Buffer.from(MEMBER_KEY_PREFIX + id), value: Buffer.from(value) })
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

export async function deleteMemberUser({ auth }: Etcd3, keyId: string): Promise<void> {
  const name = memberUser(keyId)
  if ((await auth.userList()).users.includes(name)) await auth.userDelete({ name })
}
