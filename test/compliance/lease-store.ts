// What every lease store must do. Each implementation runs this suite from its own test file.
import { describe, expect, test, vi } from 'vitest'
import { LONGEST_TIMER_MS } from '../../src/base/clock.ts'
import { LEASE_TTL_MS } from '../../src/model/lease/allocations.ts'
import { type Lease, nameOf, subnetTexts } from '../../src/model/lease/lease.ts'
import {
  A,
  attributesOf,
  B,
  CONFIG,
  DUAL_CONFIG,
  MAC,
  type Make,
  request,
  type StoreHarness,
} from '../support/etcd/store-harness.ts'
import { ipv6TextOf, peerLease, prefixes } from '../support/host/peer-lease.ts'
import { ipv6Rules } from './lease-store-ipv6.ts'
import { expiryRules, outageRules, watchRules } from './lease-store-watch.ts'

function configured(makeHarness: () => StoreHarness): Make {
  return () => {
    const harness = makeHarness()
    harness.setConfig(CONFIG)
    return harness
  }
}

/** The rules that also hold where the cluster assigns subnets, and leases do not expire. */
export function assignedStoreCompliance(makeHarness: () => StoreHarness): void {
  const make = configured(makeHarness)
  describe('config', () => configRules(make))
  describe('the wait for a config', () => configWaitRules(make))
  describe('watch', () => watchRules(make))
  describe('an outage', () => outageRules(make))
}

export function leaseStoreCompliance(makeHarness: () => StoreHarness): void {
  const make = configured(makeHarness)
  assignedStoreCompliance(makeHarness)
  describe('acquire', () => acquireRules(make))
  describe('acquire with IPv6', () => dualStackRules(make))
  describe('without IPv4', () => ipv6Rules(make))
  describe('races', () => raceRules(make))
  describe('renew', () => renewRules(make))
  describe('release and read', () => releaseRules(make))
  describe('expiry', () => expiryRules(make))
}

function configRules(make: Make): void {
  test('is returned unchanged', async () => {
    expect((await make().open().readNetworkConfig()).trim()).toBe(CONFIG)
  })

  test('a missing one is a retryable error', async () => {
    const harness = make()
    const store = harness.open()
    harness.setConfig(null)
    await expect(store.readNetworkConfig()).rejects.toMatchObject({ code: 'config-missing', retryable: true })
    harness.setConfig(CONFIG)
    await expect(store.readNetworkConfig()).resolves.toContain('10.244.0.0/16')
  })
}

function configWaitRules(make: Make): void {
  test('ends at once when a config exists', async () => {
    await make().open().awaitNetworkConfig(new AbortController().signal)
  })

  test('ends soon after one is written, and not before', async () => {
    const harness = make()
    harness.setConfig(null)
    const ended = vi.fn()
    const waiting = harness.open().awaitNetworkConfig(new AbortController().signal).then(ended)
    await harness.clock.advance(LONGEST_TIMER_MS)
    expect(ended).not.toHaveBeenCalled()
    harness.setConfig(CONFIG)
    await harness.clock.advance(1000)
    await waiting
  })

  test('ends with its signal, also while the store is unreachable', async () => {
    const harness = make()
    harness.setConfig(null)
    const store = harness.open()
    const end = new AbortController()
    const waiting = [store.awaitNetworkConfig(end.signal)]
    await harness.clock.advance(1000)
    harness.setOutage(true)
    waiting.push(store.awaitNetworkConfig(end.signal))
    await harness.clock.advance(LONGEST_TIMER_MS)
    end.abort()
    await Promise.all(waiting)
    harness.setOutage(false)
  })
}

function acquireRules(make: Make): void {
  test('gives a subnet of the range for a day', async () => {
    const { clock, open } = make()
    const lease = await open().acquire(request(A))
    expect(lease.tunnels[0].subnet.length).toBe(24)
    expect(nameOf(lease)).toMatch(/^10\.244\.[1-9]\d*\.0\/24$/)
    expect(lease.attributes).toEqual(attributesOf(A))
    expect(lease.expiresAtMs).toBe(clock.wallMs() + LEASE_TTL_MS)
  })

  test('a second time gives the same subnet for a full day, and passes on the existing lease', async () => {
    const { clock, open } = make()
    const first = await open().acquire(request(A))
    await clock.advance(3600_000)
    const seen: (Lease | null)[] = []
    const attributes = (existing: Lease | null) => {
      seen.push(existing)
      return attributesOf(A, '0a:00:00:00:00:77')
    }
    const second = await open().acquire({ ...request(A, '10.244.99.0/24'), attributes })
    expect(second.tunnels[0].subnet).toEqual(first.tunnels[0].subnet)
    expect(second.revision).toBeGreaterThan(first.revision)
    expect(second.expiresAtMs).toBe(clock.wallMs() + LEASE_TTL_MS)
    expect(seen).toEqual([first])
    expect((await open().read(first))?.attributes).toEqual(attributesOf(A, '0a:00:00:00:00:77'))
  })

  test('the previous subnet is taken when it is free', async () => {
    expect(nameOf(await make().open().acquire(request(A, '10.244.6.0/24')))).toBe('10.244.6.0/24')
  })

  test('a previous subnet that now belongs to another host is neither taken nor written to', async () => {
    const harness = make()
    const theirs = await harness.open().acquire(request(B, '10.244.6.0/24'))
    const ours = await harness.open().acquire(request(A, '10.244.6.0/24'))
    expect(ours.tunnels[0].subnet).not.toEqual(theirs.tunnels[0].subnet)
    expect(await harness.open().read(theirs)).toEqual(theirs)
  })

  test('a previous subnet is reported as taken only if another node holds it', async () => {
    const { open } = make()
    const theirs = await open().acquire(request(B, '10.244.6.0/24'))
    const onTaken = vi.fn()
    await open().acquire({ ...request(B, '10.244.6.0/24'), onTaken })
    await open().acquire({ ...request('192.0.2.3', '10.244.7.0/24'), onTaken })
    expect(onTaken).not.toHaveBeenCalled()
    await open().acquire({ ...request(A, '10.244.6.0/24'), onTaken })
    const rival = expect.objectContaining({ attributes: theirs.attributes })
    expect(onTaken.mock.calls).toEqual([[theirs.tunnels[0].subnet, rival]])
  })

  test('an expired lease whose subnet is still free gives the same subnet again', async () => {
    const { clock, open } = make()
    await open().acquire(request(A, '10.244.6.0/24'))
    await clock.advance(LEASE_TTL_MS + 1000)
    expect(await open().read(peerLease('10.244.6.0/24', A, MAC))).toBeNull()
    expect(nameOf(await open().acquire(request(A, '10.244.6.0/24')))).toBe('10.244.6.0/24')
  })

  test('a reservation for the node’s address is used and stays without expiry', async () => {
    const harness = make()
    harness.put({ ...peerLease('10.244.8.0/24', A, MAC), expiresAtMs: null })
    const lease = await harness.open().acquire(request(A))
    expect([nameOf(lease), lease.expiresAtMs]).toEqual(['10.244.8.0/24', null])
    expect((await harness.open().renew(lease)).expiresAtMs).toBeNull()
    await harness.clock.advance(10 * LEASE_TTL_MS)
    expect(await harness.open().read(lease)).toMatchObject({ expiresAtMs: null })
  })

  test('after the network was changed, the old lease is replaced by one of the new network', async () => {
    const { open } = make()
    const old = await open().acquire(request(A))
    const fresh = await open().acquire(request(A, nameOf(old), '{"Network":"10.4.0.0/16"}'))
    expect(nameOf(fresh)).toMatch(/^10\.4\./)
    expect(await open().read(old)).toBeNull()
  })

  test('without a free subnet the error names range, number of leases and earliest expiry, until one expires', async () => {
    const { clock, open } = make()
    const small = '{"Network":"10.0.0.0/28"}'
    const end = new Date(clock.wallMs() + LEASE_TTL_MS).toISOString()
    for (const host of [2, 3, 4]) await open().acquire(request(`192.0.2.${host}`, null, small))
    await expect(open().acquire(request(A, null, small))).rejects.toMatchObject({
      code: 'out-of-subnets',
      retryable: true,
      message: expect.stringMatching(new RegExp(`10\\.0\\.0\\.4-10\\.0\\.0\\.12.*3 leases.*${end}`)),
    })
    await clock.advance(LEASE_TTL_MS + 1000)
    await expect(open().acquire(request(A, null, small))).resolves.toMatchObject({ attributes: attributesOf(A) })
  })
}

function dualStackRules(make: Make): void {
  const dual = (publicIp: string, previous: string | null = null) => request(publicIp, previous, DUAL_CONFIG)

  test('gives a subnet of each range, which a second time are the same', async () => {
    const { open } = make()
    const lease = await open().acquire(dual(A))
    expect(nameOf(lease)).toMatch(/^10\.244\.[1-9]\d*\.0\/24$/)
    expect(ipv6TextOf(lease)).toMatch(/^fd00:10:244:[0-9a-f]+::\/64$/)
    expect(await open().read(lease)).toEqual(lease)
    const again = await open().acquire(dual(A, '10.244.99.0/24'))
    expect(subnetTexts(again)).toEqual(subnetTexts(lease))
    expect(ipv6TextOf(await open().renew(again))).toBe(ipv6TextOf(lease))
    await open().release(await open().acquire(dual(A)))
    expect(await open().read(lease)).toBeNull()
  })

  test('takes the previous IPv6 subnet again, but not one that another node holds', async () => {
    const { open } = make()
    const remembered = (subnet: string) => ({ previousSubnets: prefixes(subnet, 'fd00:10:244:6::/64') })
    const first = await open().acquire({ ...dual(A), ...remembered('10.244.6.0/24') })
    const second = await open().acquire({ ...dual(B), ...remembered('10.244.7.0/24') })
    expect(ipv6TextOf(first)).toBe('fd00:10:244:6::/64')
    expect(nameOf(second)).toBe('10.244.7.0/24')
    expect(ipv6TextOf(second)).not.toBe('fd00:10:244:6::/64')
  })

  test('leaves a lease of another node without IPv6 unchanged', async () => {
    const { open } = make()
    const theirs = await open().acquire(request(B))
    const ours = await open().acquire(dual(A, nameOf(theirs)))
    expect(ours.tunnels[0].subnet).not.toEqual(theirs.tunnels[0].subnet)
    expect(await open().read(theirs)).toEqual(theirs)
  })

  test('adds and removes the IPv6 subnet of the own lease with the config; the IPv4 subnet stays', async () => {
    const { open } = make()
    const before = await open().acquire(request(A))
    const dualTexts = [nameOf(before), expect.stringMatching(/^fd00:10:244:/)]
    expect(subnetTexts(await open().acquire(dual(A)))).toEqual(dualTexts)
    expect(subnetTexts(await open().acquire(request(A)))).toEqual([nameOf(before)])
    expect(subnetTexts((await open().read(before))!)).toEqual([nameOf(before)])
  })

  test('nodes that acquire at the same time get different IPv6 subnets', async () => {
    const { open } = make()
    const leases = await Promise.all(
      Array.from({ length: 20 }, (_, index) => open().acquire(dual(`192.0.2.${index + 1}`))),
    )
    expect(new Set(leases.map(ipv6TextOf)).size).toBe(20)
  })
}

function raceRules(make: Make): void {
  test('nodes that acquire at the same time get different subnets', async () => {
    const { open } = make()
    const nodes = Array.from({ length: 20 }, (_, index) => open().acquire(request(`192.0.2.${index + 1}`)))
    const subnets = (await Promise.all(nodes)).map(nameOf)
    expect(new Set(subnets).size).toBe(20)
  })

  test('of nodes with the same previous subnet exactly one gets it', async () => {
    const { open } = make()
    const nodes = Array.from({ length: 10 }, (_, index) =>
      open().acquire(request(`192.0.2.${index + 1}`, '10.244.6.0/24')),
    )
    const subnets = (await Promise.all(nodes)).map(nameOf)
    expect(subnets.filter((subnet) => subnet === '10.244.6.0/24')).toHaveLength(1)
    expect(new Set(subnets).size).toBe(10)
  })

  test('of two renewals from the same revision one wins', async () => {
    const { open } = make()
    const lease = await open().acquire(request(A))
    const results = await Promise.allSettled([open().renew(lease), open().renew(lease)])
    expect(results.map((result) => result.status).sort()).toEqual(['fulfilled', 'rejected'])
  })
}

function renewRules(make: Make): void {
  test('extends the lease to a full day and changes nothing else', async () => {
    const { clock, open } = make()
    const lease = await open().acquire(request(A))
    await clock.advance(3600_000)
    const renewed = await open().renew(lease)
    expect(renewed).toEqual({ ...lease, revision: renewed.revision, expiresAtMs: clock.wallMs() + LEASE_TTL_MS })
    expect(renewed.revision).toBeGreaterThan(lease.revision)
    expect(await open().read(lease)).toEqual(renewed)
  })

  test('writes a deleted lease again', async () => {
    const harness = make()
    const lease = await harness.open().acquire(request(A))
    harness.remove(nameOf(lease))
    const again = await harness.open().renew(lease)
    expect([again.tunnels[0].subnet, again.attributes]).toEqual([lease.tunnels[0].subnet, lease.attributes])
    expect(await harness.open().read(lease)).toEqual(again)
  })

  test('never overwrites the lease of another node', async () => {
    const harness = make()
    const lease = await harness.open().acquire(request(A, '10.244.6.0/24'))
    harness.remove('10.244.6.0/24')
    const theirs = await harness.open().acquire(request(B, '10.244.6.0/24'))
    await expect(harness.open().renew(lease)).rejects.toMatchObject({
      code: 'lease-conflict',
      message: expect.stringMatching(/192\.0\.2\.1.*192\.0\.2\.2/),
    })
    expect(await harness.open().read(lease)).toEqual(theirs)
  })

  test('does not write a deleted lease again when another one overlaps its subnet', async () => {
    const harness = make()
    const lease = await harness.open().acquire(request(A, '10.244.6.0/24'))
    harness.remove('10.244.6.0/24')
    harness.put({ ...peerLease('10.244.6.128/25', B, MAC), expiresAtMs: null })
    await expect(harness.open().renew(lease)).rejects.toMatchObject({ code: 'lease-conflict' })
    expect(await harness.open().read(lease)).toBeNull()
  })
}

function releaseRules(make: Make): void {
  test('a released lease is deleted, and releasing it again is not an error', async () => {
    const { open } = make()
    const lease = await open().acquire(request(A))
    await open().release(lease)
    expect(await open().read(lease)).toBeNull()
    await open().release(lease)
  })

  test('a lease that was written since is not released', async () => {
    const { open } = make()
    const old = await open().acquire(request(A))
    const renewed = await open().renew(old)
    await open().release(old)
    expect(await open().read(old)).toEqual(renewed)
  })

  test('a revision is never used twice', async () => {
    const { open } = make()
    const first = await open().acquire(request(A, '10.244.6.0/24'))
    await open().release(first)
    const second = await open().acquire(request(A, '10.244.6.0/24'))
    expect(second.revision).toBeGreaterThan(first.revision)
  })
}
