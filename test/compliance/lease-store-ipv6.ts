// A network without IPv4, where a node is known by its IPv6 address and its lease has no IPv4 subnet: part of lease-store.ts.
import { expect, test } from 'vitest'
import { parseIpv6 } from '../../dataplane/wire/address.ts'
import { parseNetworkConfig } from '../../src/config/network-config.ts'
import { identityOf, nameOf, subnetTexts } from '../../src/model/lease/lease.ts'
import type { AcquireRequest, LeaseNews } from '../../src/model/lease/lease-store.ts'
import type { Make } from '../support/etcd/store-harness.ts'
import { alteredLease, ipv6Lease, prefixes } from '../support/host/peer-lease.ts'

const NETWORK = parseNetworkConfig(
  '{"EnableIPv4":false,"EnableIPv6":true,"IPv6Network":"fd00:10:244::/48","Backend":{"Type":"vxlan"}}',
)

function request(host: number, previous: string | null = null): AcquireRequest {
  const { attributes } = ipv6Lease(host)
  return {
    network: NETWORK,
    publicIp: identityOf(attributes),
    previousSubnets: previous === null ? [] : prefixes(previous),
    attributes: () => attributes,
  }
}

export function ipv6Rules(make: Make): void {
  test('nodes get different subnets, and the same ones again', async () => {
    const { open } = make()
    const one = await open().acquire(request(1))
    const two = await open().acquire(request(2))
    expect([one.tunnels.length, two.tunnels.length]).toEqual([1, 1])
    expect(nameOf(one)).toMatch(/^fd00:10:244:[0-9a-f]+::\/64$/)
    expect(nameOf(two)).not.toBe(nameOf(one))
    expect(subnetTexts(await open().acquire(request(1)))).toEqual([nameOf(one)])
  })

  test('the previous subnet is taken when it is free', async () => {
    const { open } = make()
    expect(nameOf(await open().acquire(request(1, 'fd00:10:244:77::/64')))).toBe('fd00:10:244:77::/64')
    const other = await open().acquire(request(2, 'fd00:10:244:77::/64'))
    expect(nameOf(other)).not.toBe('fd00:10:244:77::/64')
  })

  test('a lease is read, renewed and released', async () => {
    const { open } = make()
    const lease = await open().acquire(request(1))
    const theirs = await open().acquire(request(2))
    expect(await open().read(lease)).toEqual(lease)
    const renewed = await open().renew(lease)
    expect(renewed.revision).toBeGreaterThan(lease.revision)
    await open().release(renewed)
    expect(await open().read(lease)).toBeNull()
    expect(await open().read(theirs)).toEqual(theirs)
  })

  test('a lease that another node has overwritten is not renewed', async () => {
    const harness = make()
    const lease = await harness.open().acquire(request(1))
    harness.put(alteredLease(lease, ipv6Lease(2).attributes, lease.revision + 1))
    await expect(harness.open().renew(lease)).rejects.toMatchObject({ code: 'lease-conflict' })
  })

  test('a watch reports all of them', async () => {
    const { open } = make()
    await open().acquire(request(1))
    const stop = new AbortController()
    const watch = open().watch(stop.signal)[Symbol.asyncIterator]()
    const next = async () => {
      const { value } = (await watch.next()) as { value: LeaseNews }
      return value.type === 'snapshot' ? value.leases.map(({ attributes }) => attributes.publicIpv6) : value.type
    }
    expect(await next()).toEqual([parseIpv6('2001:db8::1')])
    await open().acquire(request(2))
    expect(await next()).toHaveLength(2)
    stop.abort()
    await watch.return?.()
  })
}
