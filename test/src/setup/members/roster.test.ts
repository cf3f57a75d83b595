// Which networks make the gate refuse a lease that has an IPv6 subnet, but no IPv6 address.
import { expect, test } from 'vitest'
import { encode, withoutPrefix } from '../../../../src/gate/grpc.ts'
import { checkCall } from '../../../../src/gate/rights.ts'
import { formatLeaseValue } from '../../../../src/model/lease/flannel-json.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import { newHostRecord, recordPut } from '../../../../src/setup/logins/host-record.ts'
import { readRoster } from '../../../../src/setup/members/roster.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { LEASE_VALUE } from '../../../support/gate/rights.ts'
import { prefixes } from '../../../support/host/peer-lease.ts'

/** Resolves with a function that checks a write of the host's lease with both subnets. */
async function writerIn(Backend: object, flanneld: string | undefined) {
  const config = { Network: '10.244.0.0/16', EnableIPv6: true, IPv6Network: 'fd00:1::/48', Backend }
  const { etcd } = new MemoryNetwork(JSON.stringify(config))
  const subnets = prefixes('10.244.1.0/24', 'fd00:1::/64')
  const { key, value } = recordPut(newHostRecord({ name: 'db1', subnets, nonce: 'n', key: 'key', flanneld }))
  etcd.put(key, value)
  const [[, host]] = await readRoster(etcd)
  return (lease: string) => {
    const put = encode('PutRequest', { key: Buffer.from(host.leaseKeys[0]), value: Buffer.from(lease) })
    return checkCall('/etcdserverpb.KV/Put', withoutPrefix(put), { readable: [], host })
  }
}

test.each(['vxlan', 'host-gw'])('beside a flanneld with %s, a lease needs its IPv6 address', async (Type) => {
  const write = await writerIn({ Type }, '192.0.2.14')
  expect(() => write(LEASE_VALUE)).toThrow('not a valid lease')
  for (const lease of [LEASE_VALUE.replace('null', '"2001:db8::1"'), formatLeaseValue(VACANT_ATTRIBUTES)]) {
    expect(write(lease).storedBytes).toBeGreaterThan(0)
  }
})

test.each([
  [{ Type: 'vxlan' }, undefined],
  [{ Type: 'vxlan', IPv6OverIPv4: true }, '192.0.2.14'],
  [{ Type: 'wireguard', Mode: 'ipv4' }, '192.0.2.14'],
])('with %j and the flanneld %s, it needs none', async (backend, flanneld) => {
  expect((await writerIn(backend, flanneld))(LEASE_VALUE).storedBytes).toBeGreaterThan(0)
})
