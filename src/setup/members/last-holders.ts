// The last holder of each subnet, which the keeper of the first host notes in the store. A lease ends with `leave`, or a day
// after its host has died, and the host may return later than that. New nodes take a noted subnet only if no other is free.
import type { Etcd3 } from 'etcd3'
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import { keysUnder } from '../../daemon/store/etcd/calls.ts'
import { holderKey } from '../../daemon/store/etcd/name-keys.ts'
import { collide } from '../../model/lease/diff.ts'
import { parseSubnetKey } from '../../model/lease/flannel-json.ts'
import {
  DEPARTED_HOLDER,
  formatHolder,
  type Holder,
  LAST_HOLDERS_PREFIX,
  parseHolder,
} from '../../model/lease/holder.ts'
import { identifyHost } from '../../model/lease/host-identity.ts'
import type { LeaseKey } from '../../model/lease/lease.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import type { ListedNode } from '../node-list.ts'
import type { Transport } from '../setup-tools.ts'

export interface HolderRecord {
  /** The last part of the key in etcd. */
  readonly key: string
  readonly subnets: LeaseKey
  readonly holder: Holder
}

/** The keeper copies what a host has written, and no limit of the gate counts that copy. */
const MAX_NOTE_CHARACTERS = 1024

/** Writes only what has changed. @param etcd the connection of root */
export async function noteLastHolders(etcd: Etcd3): Promise<void> {
  const records = await readHolders(etcd, keyUnder(NETWORK_PREFIX, 'names/'))
  // A host that leaves first vacates its lease, and its record then has no address.
  const present = records.filter(({ holder }) => holder.awaited === undefined && holder.address !== '0.0.0.0')
  const noted = new Map((await readHolders(etcd, LAST_HOLDERS_PREFIX)).map(({ key, holder }) => [key, holder]))
  for (const { key, holder } of present) {
    const before = noted.get(key)
    noted.delete(key)
    if (before !== undefined && isSameHost(before, holder)) continue
    const note = formatHolder({ ...holder, isAsked: false })
    if (note.length <= MAX_NOTE_CHARACTERS) await etcd.put(LAST_HOLDERS_PREFIX + key).value(note)
  }
  for (const [key, former] of noted) {
    // Any host can publish the name and the address of another, so that counts only for a subnet that was given up.
    const hasOtherSubnet =
      present.some(({ holder }) => isSameHost(former, holder)) &&
      (await etcd.get(keyUnder(NETWORK_PREFIX, `names/${key}`)).string()) === DEPARTED_HOLDER
    // Each IPv4 subnet keeps one note, whatever IPv6 subnets its holders have had.
    const isSuperseded = present.some((record) => record.key.split('&')[0] === key.split('&')[0])
    if (hasOtherSubnet || isSuperseded) await etcd.delete().key(LAST_HOLDERS_PREFIX + key)
  }
}

function isSameHost(former: Holder, present: Holder): boolean {
  const relation = identifyHost({
    hasState: false,
    hasAddress: former.address === present.address,
    hasName: former.name === present.name,
    holderMachine: former.machine,
    ownMachine: present.machine,
  })
  return relation === 'same'
}

/** Resolves with the records under a prefix, the latest first. */
export async function readHolders(etcd: Etcd3, prefix: string): Promise<HolderRecord[]> {
  const range = { key: Buffer.from(prefix), range_end: Buffer.from(keysUnder(prefix).to!) }
  const { kvs } = await etcd.kv.range({ ...range, sort_target: 'Mod', sort_order: 'Descend' })
  return kvs.flatMap((pair) => {
    const key = pair.key.toString().slice(prefix.length)
    const subnets = parseSubnetKey(key)
    const holder = parseHolder(pair.value.toString())
    return subnets === null || holder === null ? [] : [{ key, subnets, holder }]
  })
}

/**
 * Resolves with the last holders whose leases have expired. Unlike hosts that have left or were removed, they still belong to
 * the network, and may run a second store of it.
 * @throws FlanneletteError of the store
 */
export async function readAbsentHosts(
  login: EtcdOptions,
  nodes: readonly ListedNode[],
  { withCalls, withEtcd }: Transport,
): Promise<HolderRecord[]> {
  const notes = await withEtcd(login, (etcd) => readHolders(etcd, LAST_HOLDERS_PREFIX))
  const former = notes.filter(({ subnets }) => !nodes.some(({ lease }) => collide(lease, subnets)))
  if (former.length === 0) return []
  const { pairs } = await withCalls(login, (calls) => calls.range(keysUnder(keyUnder(login.prefix, 'names/'))))
  const departed = new Set(pairs.filter(({ value }) => value === DEPARTED_HOLDER).map(({ key }) => key))
  return former.filter(({ subnets }) => !departed.has(holderKey(login.prefix, subnets)))
}
