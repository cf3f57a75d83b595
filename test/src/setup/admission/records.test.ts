// What is left of a subnet after its host has gone.
import { expect, test } from 'vitest'
import { keysUnder } from '../../../../src/daemon/store/etcd/calls.ts'
import { DEPARTED_HOLDER } from '../../../../src/model/lease/holder.ts'
import { leaseKey } from '../../../../src/model/lease/lease.ts'
import { withdraw } from '../../../../src/setup/admission/records.ts'
import type { RootConnection } from '../../../../src/setup/admission/register.ts'
import { newHostRecord } from '../../../../src/setup/logins/host-record.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { NETWORK } from '../../../support/gate/rights.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'

const withIpv6 = (number: number) => hostLease(1, undefined, `fd00:${number}::/64`)

function withdrawFrom({ etcd }: MemoryNetwork, lease = hostLease(1)): Promise<void> {
  // Without a key it has no login to end.
  const record = newHostRecord({ name: 'a', subnets: leaseKey(lease), nonce: 'nonce', key: null })
  const connection = { calls: etcd } as unknown as RootConnection
  return withdraw(connection, { tokens: [] }, { lease, record, name: 'a', admitted: 'token' })
}

async function pairsIn({ etcd }: MemoryNetwork, folder: string) {
  const range = keysUnder(`${NETWORK}/${folder}/`)
  return (await etcd.range(range)).pairs.map(({ key, value }) => [key.slice(range.from.length), value])
}

test('a subnet keeps one mark, whatever IPv6 subnets its holders have had', async () => {
  const network = new MemoryNetwork()
  for (const number of [1, 2, 3]) await withdrawFrom(network, withIpv6(number))
  expect(await pairsIn(network, 'names')).toEqual([['10.244.1.0-24&fd00:3::-64', DEPARTED_HOLDER]])
})

test('a lease with an earlier IPv6 subnet ends with its host, and that of another host stays', async () => {
  const network = new MemoryNetwork()
  for (const lease of [withIpv6(1), hostLease(1), hostLease(2)]) network.putLease(lease)
  await withdrawFrom(network)
  expect((await pairsIn(network, 'subnets')).map(([key]) => key)).toEqual(['10.244.2.0-24'])
})
