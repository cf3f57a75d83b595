// Writes and ends the record of a host, together with its lease.
import { parseIpAddress } from '../../../dataplane/index.ts'
import { HOST_RECORDS_PREFIX, invitedUser } from '../../config/invited-user.ts'
import { type Change, keysUnder } from '../../daemon/store/etcd/calls.ts'
import { holderKey } from '../../daemon/store/etcd/name-keys.ts'
import { formatLeaseValue } from '../../model/lease/flannel-json.ts'
import { DEPARTED_HOLDER } from '../../model/lease/holder.ts'
import { identityInWords, type LeaseAttributes, leaseKey } from '../../model/lease/lease.ts'
import { isVacant, VACANT_ATTRIBUTES } from '../../model/lease/vacant-lease.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import { deleteAccount } from '../logins/accounts.ts'
import { type HostRecord, hostKeys, leaseKeyOf, recordPut, serialOf } from '../logins/host-record.ts'
import { revoke } from '../logins/trust.ts'
import type { ListedNode } from '../node-list.ts'
import { commit, type Register, type RootConnection } from './register.ts'
import { endToken, isForSubnet } from './tokens.ts'

/** A transaction may have 128 operations. */
const MAX_DELETES = 100

/** Returns the transaction that writes the lease of a record, unless a key of that subnet exists. */
export function reservation(record: HostRecord, { config }: Pick<Register, 'config'>): Partial<Change> {
  const { subnet } = record
  const subnets = config?.ipv6 === null ? ([subnet] as const) : record.subnets
  const attributes = attributesOf(record)
  return {
    when: [{ ...keysUnder(leaseKeyOf([subnet])), version: 0 }],
    puts: [{ key: leaseKeyOf(subnets), value: formatLeaseValue(attributes), leaseId: null }],
    deletes: [holderKey(NETWORK_PREFIX, subnets)],
  }
}

function attributesOf({ flanneld }: HostRecord): LeaseAttributes {
  return { ...VACANT_ATTRIBUTES, publicIp: Number(parseIpAddress(flanneld ?? '') ?? 0) }
}

/**
 * Writes a record, and takes the expiry from the lease: another node must never get a subnet that this host may write.
 * Resolves with false if the lease has changed since it was listed.
 * @param place the node that has the subnet; `null` if it is free
 */
export function writeRecord(
  connection: RootConnection,
  register: Register,
  record: HostRecord,
  place: ListedNode | null,
) {
  const renamed = place?.record && place.record.name !== record.name ? [place.record.name] : []
  const change = leaseChange(register, record, place)
  return commit(connection, {
    when: change.when ?? [],
    puts: [recordPut(record), ...(change.puts ?? [])],
    deletes: [...renamed.map((name) => HOST_RECORDS_PREFIX + name), ...(change.deletes ?? [])],
  })
}

function leaseChange(register: Register, record: HostRecord, place: ListedNode | null): Partial<Change> {
  if (place === null || place.lease.revision === 0) return reservation(record, register)
  const { lease, published } = place
  const key = leaseKeyOf(leaseKey(lease))
  const nameKey = holderKey(NETWORK_PREFIX, leaseKey(lease))
  const when = [{ from: key, to: null, modRevision: lease.revision }]
  const isForFlanneld = record.flanneld !== undefined
  if (isForFlanneld && identityInWords(lease.attributes) !== record.flanneld) {
    const attributes = attributesOf(record)
    return { when, puts: [{ key, value: formatLeaseValue(attributes), leaseId: null }], deletes: [nameKey] }
  }
  if (isVacant(lease)) return { when, deletes: [nameKey] }
  // flanneld gives its lease an expiry again, and would take a lease without one for expired.
  if (isForFlanneld || lease.expiresAtMs === null) return { when }
  const names = published === undefined ? [] : [{ key: nameKey, value: published, leaseId: null }]
  return { when, puts: [{ key, value: formatLeaseValue(lease.attributes), leaseId: null }, ...names] }
}

/** Revokes the certificate of a host, and deletes its user. */
export async function endLogin(connection: RootConnection, record: HostRecord): Promise<void> {
  if (record.key === null) return
  await revoke(connection, serialOf(record))
  await connection.calls.call((etcd) => deleteAccount(etcd, invitedUser(record)))
}

/** The login goes first, so that the host cannot write its lease again. The record goes last, so that a repetition finds it. */
export async function withdraw(
  connection: RootConnection,
  { tokens }: Pick<Register, 'tokens'>,
  { record, lease }: ListedNode,
) {
  if (record === null) return
  await endLogin(connection, record)
  for (const token of tokens.filter((issued) => isForSubnet(issued, record))) await endToken(connection, token)
  // The mark tells this host from one whose lease has expired.
  const departure = { key: holderKey(NETWORK_PREFIX, leaseKey(lease)), value: DEPARTED_HOLDER, leaseId: null }
  // Keys with other IPv6 subnets go too: a lease that the host has hidden behind a later one, and marks, which would pile up.
  const stems = [leaseKeyOf([record.subnet]), holderKey(NETWORK_PREFIX, [record.subnet])]
  const found = await Promise.all(stems.map((stem) => connection.calls.range(keysUnder(`${stem}&`))))
  const earlier = found.flatMap(({ pairs }) => pairs.map(({ key }) => key)).slice(0, MAX_DELETES)
  const keys = new Set([...hostKeys(record), leaseKeyOf(leaseKey(lease)), ...earlier])
  keys.delete(departure.key)
  await commit(connection, { puts: [departure], deletes: [...keys, HOST_RECORDS_PREFIX + record.name] })
}

export function hasLeft({ record, lease, published }: ListedNode): boolean {
  return record !== null && isVacant(lease) && lease.revision !== 0 && published === DEPARTED_HOLDER
}
