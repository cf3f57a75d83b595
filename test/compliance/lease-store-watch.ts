// Watching, and an unreachable store: part of lease-store.ts.
import { expect, test } from 'vitest'
import { LONGEST_TIMER_MS } from '../../src/base/clock.ts'
import { LEASE_TTL_MS } from '../../src/model/lease/allocations.ts'
import type { LeaseStore } from '../../src/model/lease/lease-store.ts'
import { A, attributesOf, B, collectNews, type Make, request, subnetsOf } from '../support/etcd/store-harness.ts'
import { settle, type VirtualClock } from '../support/host/virtual-clock.ts'

/** A watch whose latest news are read after the time in which any change must be noticed. */
function follow(store: LeaseStore, clock: VirtualClock) {
  const { news, stop } = collectNews(store)
  const latest = async () => {
    await clock.advance(LONGEST_TIMER_MS)
    return news.at(-1)
  }
  return { latest, stop }
}

export function watchRules(make: Make): void {
  test('begins with all leases, the own one included, also when there are none', async () => {
    const { clock, open } = make()
    const empty = follow(open(), clock)
    expect(subnetsOf(await empty.latest())).toEqual([])
    await open().acquire(request(A, '10.244.6.0/24'))
    const later = follow(open(), clock)
    expect(subnetsOf(await later.latest())).toEqual(['10.244.6.0/24'])
    await Promise.all([empty.stop(), later.stop()])
  })

  test('reports a new lease, a changed MAC and a removal to several watchers', async () => {
    const harness = make()
    const { clock, open } = harness
    const watchers = [follow(open(), clock), follow(open(), clock)]
    const expectAll = async (expected: unknown) => {
      for (const watcher of watchers)
        expect(await watcher.latest()).toMatchObject({ type: 'snapshot', leases: expected })
    }
    await expectAll([])
    const lease = await open().acquire(request(B, '10.244.6.0/24'))
    await expectAll([lease])
    await open().acquire({ ...request(B), attributes: () => attributesOf(B, '0a:00:00:00:00:99') })
    await expectAll([{ attributes: attributesOf(B, '0a:00:00:00:00:99') }])
    harness.remove('10.244.6.0/24')
    await expectAll([])
    for (const watcher of watchers) await watcher.stop()
  })

  test('loses no change that happens while the reader is busy', async () => {
    const { clock, open } = make()
    const end = new AbortController()
    const seen: unknown[] = []
    const reader = (async () => {
      for await (const news of open().watch(end.signal)) {
        seen.push(subnetsOf(news))
        // Busy: the change comes between this item and the next.
        if (seen.length === 1) await open().acquire(request(B, '10.244.6.0/24'))
      }
    })()
    await clock.advance(2000)
    expect(seen).toEqual([[], ['10.244.6.0/24']])
    end.abort()
    await reader
  })

  test('reports nothing while nothing changes, and ends at once when aborted', async () => {
    const { clock, open } = make()
    const watcher = follow(open(), clock)
    await clock.advance(60_000)
    expect(await watcher.stop()).toBe(1)
    expect(clock.timers).toBe(0)
  })

  test('revisions of snapshots never go back', async () => {
    const { clock, open } = make()
    const { news, stop } = collectNews(open())
    let lease = await open().acquire(request(B))
    for (let round = 0; round < 5; round++) {
      await clock.advance(2000)
      if (round % 2 === 0) await open().release(lease)
      else lease = await open().acquire(request(B))
    }
    await clock.advance(2000)
    await stop()
    const revisions = news.flatMap((item) => (item.type === 'snapshot' ? [item.revision] : []))
    expect(revisions.length).toBeGreaterThan(4)
    expect(revisions).toEqual([...revisions].sort((a, b) => a - b))
  })
}

export function expiryRules(make: Make): void {
  test('reports an expiry without any write', async () => {
    const { clock, open } = make()
    await open().acquire(request(B, '10.244.6.0/24'))
    const watcher = follow(open(), clock)
    expect(subnetsOf(await watcher.latest())).toEqual(['10.244.6.0/24'])
    clock.suspend(LEASE_TTL_MS)
    expect(subnetsOf(await watcher.latest())).toEqual([])
    await watcher.stop()
  })

  test.each([-1, 1])('a step of the wall clock by %i year ends no lease and makes none live longer', async (years) => {
    const { clock, open } = make()
    const lease = await open().acquire(request(B, '10.244.6.0/24'))
    clock.stepWall(years * 365 * LEASE_TTL_MS)
    expect(await open().read(lease)).not.toBeNull()
    await clock.advance(LEASE_TTL_MS - 1000)
    expect(await open().read(lease)).not.toBeNull()
    await clock.advance(2000)
    expect(await open().read(lease)).toBeNull()
  })
}

export function outageRules(make: Make): void {
  test('fails every call with a retryable error', async () => {
    const harness = make()
    const store = harness.open()
    const lease = await store.acquire(request(A))
    harness.setOutage(true)
    const unreachable = { code: 'store-unreadable', retryable: true, exitCode: 1, remedy: expect.stringMatching(/./) }
    // The first call of a start.
    await expect(store.readAssignment?.() ?? store.readNetworkConfig()).rejects.toMatchObject(unreachable)
    await expect(store.acquire(request(B))).rejects.toMatchObject(unreachable)
    await expect(store.renew(lease)).rejects.toMatchObject(unreachable)
    await expect(store.read(lease)).rejects.toMatchObject(unreachable)
    harness.setOutage(false)
    expect(await store.read(lease)).toEqual(lease)
  })

  test('is reported to watchers, which continue afterwards', async () => {
    const harness = make()
    const watcher = follow(harness.open(), harness.clock)
    expect(subnetsOf(await watcher.latest())).toEqual([])
    harness.setOutage(true)
    expect(subnetsOf(await watcher.latest())).toBe('disconnected')
    harness.setOutage(false)
    await harness.open().acquire(request(B, '10.244.6.0/24'))
    expect(subnetsOf(await watcher.latest())).toEqual(['10.244.6.0/24'])
    await settle()
    await watcher.stop()
  })
}
