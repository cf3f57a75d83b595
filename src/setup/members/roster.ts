// The hosts of the store, as a member's gate needs them.
import { orNull } from '../../base/or-null.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { keyUnder } from '../../config/etcd-options.ts'
import { HOST_RECORDS_PREFIX } from '../../config/invited-user.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import type { EtcdCalls } from '../../daemon/store/etcd/calls.ts'
import type { Roster } from '../../model/state/keeper-messages.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import { hostRights, readHostRecords, serialOf } from '../logins/host-record.ts'

const CONFIG_KEY = keyUnder(NETWORK_PREFIX, 'config')

export function isKeyOfRoster(key: string): boolean {
  return key === CONFIG_KEY || key.startsWith(HOST_RECORDS_PREFIX)
}

/** @throws FlanneletteError of the store */
export async function readRoster(calls: EtcdCalls): Promise<Roster> {
  const admitted = (await readHostRecords(calls)).filter(({ key }) => typeof key === 'string')
  const hasFlanneld = admitted.some(({ flanneld }) => flanneld !== undefined)
  const needsIpv6Address = hasFlanneld && (await usesIpv6Addresses(calls))
  return admitted.map((record) => [serialOf(record), { ...hostRights(record), needsIpv6Address }])
}

/** Resolves with whether flanneld takes it for granted that a peer with an IPv6 subnet has a public IPv6 address. */
async function usesIpv6Addresses(calls: EtcdCalls): Promise<boolean> {
  const [config] = (await calls.range({ from: CONFIG_KEY, to: null })).pairs
  // The daemon reports a config that it cannot use.
  const backend = orNull(() => decodeBackend(parseNetworkConfig(config?.value ?? '')))
  return backend !== null && backend.underlay !== 'ipv4' && backend.wireguard === undefined
}
