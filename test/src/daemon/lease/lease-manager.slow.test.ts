// Keeping a lease: renewal on its own clock, suspend, outages, revocation, and other hosts that want the same subnet.
import { describe, expect, test, vi } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/wire/address.ts'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { LEASE_TTL_MS } from '../../../../src/model/lease/allocations.ts'
import { type Lease, nameOf } from '../../../../src/model/lease/lease.ts'
import type { LeaseStore } from '../../../../src/model/lease/lease-store.ts'
import { A, request, startManager } from '../../../support/etcd/store-harness.ts'
import { MemoryLeases } from '../../../support/host/memory-store.ts'
import { alteredLease, hostLease } from '../../../support/host/peer-lease.ts'
import { RecordingLog } from '../../../support/host/recording-log.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const SUBNET = '10.244.1.0/24'
const OWN = hostLease(1, SUBNET).attributes
const MARGIN_MS = 3600_000
const SECOND = 1000
const HOUR = 3600 * SECOND

/** Calls to a store with the boot time at which they were made. */
interface Call {
  readonly name: 'renew' | 'read'
  readonly atMs: number
}

interface Options {
  readonly confirmed?: boolean
  /** What happened between the grant and the manager. */
  granted?(clock: VirtualClock): void
  /** What happened in the store before the manager started. */
  before?(shared: MemoryLeases): void
  /** Returns members that replace those of the store. */
  replace?(store: LeaseStore): Partial<LeaseStore>
  /** How long the manager runs before the test begins. */
  readonly afterMs?: number
}

async function makeManager(options: Options = {}) {
  const clock = new VirtualClock()
  const shared = new MemoryLeases(clock, null)
  const log = new RecordingLog()
  const calls: Call[] = []
  const inner = shared.open()
  const lease = await inner.acquire(request(A, SUBNET))
  options.granted?.(clock)
  options.before?.(shared)
  const recording = recorded(inner, clock, calls)
  const store = { ...recording, ...options.replace?.(recording) }
  const running = startManager(lease, { store, clock, log }, options.confirmed)
  if (options.afterMs !== undefined) await clock.advance(options.afterMs)
  const remove = () => shared.edit((leases) => leases.filter((one) => nameOf(one) !== SUBNET))
  const stored = async () => inner.read(lease)
  return { clock, shared, log, calls, lease, remove, stored, ...running }
}

/** Another program writes our key. */
function overwrite(shared: MemoryLeases, { attributes = OWN, ...change }: Partial<Omit<Lease, 'tunnels'>>): void {
  const revision = shared.allocations().revision + 1
  shared.edit((leases) => {
    return leases.map((one) =>
      nameOf(one) === SUBNET ? { ...alteredLease(one, attributes, revision), ...change } : one,
    )
  })
}

/** The same store, which records the time of each read and renewal. */
function recorded(store: LeaseStore, clock: VirtualClock, calls: Call[]): LeaseStore {
  return {
    ...store,
    renew: (lease) => {
      calls.push({ name: 'renew', atMs: clock.bootMs() })
      return store.renew(lease)
    },
    read: (subnet) => {
      calls.push({ name: 'read', atMs: clock.bootMs() })
      return store.read(subnet)
    },
  }
}

/** The first write takes effect, and its call fails. */
function losingFirstAnswer(store: LeaseStore): Partial<LeaseStore> {
  const renew = vi.fn(store.renew).mockImplementationOnce(async (lease) => {
    await store.renew(lease)
    throw new FlanneletteError('store-unreadable', 'no answer', { retryable: true })
  })
  return { renew }
}

function renewalsOf(calls: readonly Call[]): number[] {
  return calls.filter((call) => call.name === 'renew').map((call) => call.atMs)
}

describe('renewal', () => {
  test('is first tried at lifetime minus margin, and not a second before', async () => {
    const { clock, calls } = await makeManager()
    await clock.advance(82_799 * SECOND)
    expect(calls).toEqual([])
    await clock.advance(SECOND)
    expect(renewalsOf(calls)).toEqual([82_800 * SECOND])
  })

  test('three times over keeps key, subnet and attributes', async () => {
    const { clock, calls, owned, lease, stored } = await makeManager()
    await clock.advance(3 * 24 * HOUR)
    expect(renewalsOf(calls)).toEqual([1, 2, 3].map((round) => round * 82_800 * SECOND))
    for (const own of owned)
      expect([own.tunnels[0].subnet, own.attributes]).toEqual([lease.tunnels[0].subnet, lease.attributes])
    expect(await stored()).toEqual(owned.at(-1))
  })

  test('is tried again at most 60 s later while the store refuses, until it works', async () => {
    const { clock, shared, calls, manager } = await makeManager()
    await clock.advance(82_700 * SECOND)
    shared.setOutage('away')
    await clock.advance(1000 * SECOND)
    const attempts = renewalsOf(calls)
    expect(attempts.length).toBeGreaterThan(14)
    for (const [index, at] of attempts.slice(1).entries()) expect(at - attempts[index]!).toBeLessThanOrEqual(60_000)
    shared.setOutage(null)
    await clock.advance(60 * SECOND)
    expect([manager.report().state, manager.lease.expiresAtMs! > clock.wallMs() + 23 * HOUR]).toEqual(['held', true])
  })

  test('is tried again at most 60 s later when the store does not answer at all', async () => {
    const times: number[] = []
    const { clock } = await makeManager({
      replace: () => ({
        renew: () => {
          times.push(clock.bootMs())
          return new Promise(() => {})
        },
      }),
    })
    await clock.advance(82_800 * SECOND + 300 * SECOND)
    expect(times[0]).toBe(82_800 * SECOND)
    expect(times.length).toBeGreaterThan(4)
    for (const [index, at] of times.slice(1).entries()) expect(at - times[index]!).toBeLessThanOrEqual(60_000)
  })

  test('does not depend on the watch: one that hangs for ever changes nothing', async () => {
    const { clock, calls } = await makeManager({ replace: () => ({ watch: silence }) })
    await clock.advance(2 * 82_800 * SECOND)
    expect(renewalsOf(calls)).toEqual([82_800 * SECOND, 2 * 82_800 * SECOND])
  })

  test.each([-3, 3])('is not moved by a step of the wall clock by %i h', async (hours) => {
    const { clock, calls } = await makeManager()
    await clock.advance(HOUR)
    clock.stepWall(hours * HOUR)
    await clock.advance(82_800 * SECOND - HOUR)
    expect(renewalsOf(calls)).toEqual([82_800 * SECOND])
  })

  test.each([-3, 500_000])(
    'the reported and the persisted expiry follow a step of the wall clock by %i h',
    async (hours) => {
      const { clock, manager, owned, lease } = await makeManager()
      const expiresAtMs = lease.expiresAtMs! + hours * HOUR
      clock.stepWall(hours * HOUR)
      expect(manager.report().lease.expiresAtMs).toBe(expiresAtMs)
      await clock.advance(HOUR)
      expect(owned).toEqual([{ ...lease, expiresAtMs }])
    },
  )

  test.each([-3, 3])('comes before the end although the wall clock was set by %i h since the grant', async (hours) => {
    const { clock, calls } = await makeManager({ granted: (clock) => clock.stepWall(hours * HOUR) })
    await clock.advance(LEASE_TTL_MS - MARGIN_MS)
    expect(renewalsOf(calls)).toHaveLength(1)
  })

  test('a renewal whose answer got lost is recognised as our own', async () => {
    const { clock, log, losses, manager, stored } = await makeManager({ replace: losingFirstAnswer })
    await clock.advance(82_900 * SECOND)
    expect([log.of('store-call-failed').length, losses]).toEqual([1, []])
    expect(manager.lease).toEqual(await stored())
  })
})

describe('after a suspend', () => {
  test('longer than the lifetime the same subnet is taken again within one tick, when it is free', async () => {
    const { clock, owned, manager, lease, losses } = await makeManager({ afterMs: 60 * SECOND })
    clock.suspend(2 * LEASE_TTL_MS)
    await clock.advance(30 * SECOND)
    expect(losses).toEqual([])
    expect([manager.report().state, manager.lease.tunnels[0].subnet]).toEqual(['held', lease.tunnels[0].subnet])
    expect(owned.at(-1)?.expiresAtMs).toBeGreaterThan(clock.wallMs() + 23 * HOUR)
  })

  test('a subnet that was taken meanwhile is lost, and the other key is not written', async () => {
    const { clock, shared, losses, manager } = await makeManager({ afterMs: 60 * SECOND })
    clock.suspend(2 * LEASE_TTL_MS)
    const theirs = hostLease(9, SUBNET)
    shared.edit(() => [{ ...theirs, revision: 50 }])
    await clock.advance(30 * SECOND)
    expect(manager.report().state).toBe('lost')
    expect(losses).toEqual([
      expect.objectContaining({ code: 'lease-conflict', message: expect.stringContaining('192.0.2.9') }),
    ])
    expect(shared.leases()).toEqual([{ ...theirs, revision: 50 }])
  })

  test('the own key is read before anything is written', async () => {
    const { clock, calls } = await makeManager({ replace: () => ({ watch: silence }) })
    await clock.advance(60 * SECOND)
    clock.suspend(LEASE_TTL_MS)
    await clock.advance(30 * SECOND)
    expect(calls.map((call) => call.name)).toEqual(['read', 'renew'])
  })
})

async function* silence(): AsyncGenerator<never> {
  await new Promise(() => {})
}

describe('the own lease under a running node', () => {
  test('deleted by another program: one error with the cause and the revision, and it is back within 5 s', async () => {
    const { clock, log, remove, stored, losses, manager } = await makeManager({ afterMs: 10 * SECOND })
    remove()
    await clock.advance(5 * SECOND)
    expect(log.of('lease-gone')).toEqual([
      expect.objectContaining({
        level: 'error',
        fields: { cause: 'deleted by another program', revision: expect.any(Number) },
      }),
    ])
    expect(await stored()).toEqual(manager.lease)
    expect(losses).toEqual([])
  })

  test('expired: logged, and written again', async () => {
    const { clock, shared, log, stored, manager } = await makeManager({ afterMs: 10 * SECOND })
    shared.setOutage('away')
    await clock.advance(LEASE_TTL_MS)
    expect(manager.report().state).toBe('suspect')
    shared.setOutage(null)
    await clock.advance(5 * SECOND)
    expect(log.of('lease-gone')[0]?.fields).toMatchObject({ cause: 'expired' })
    expect([manager.report().state, await stored()]).toEqual(['held', manager.lease])
  })

  test('taken by another node: lost once, with the cause, and never written again', async () => {
    const { clock, shared, losses, manager, calls, stored } = await makeManager({ afterMs: 10 * SECOND })
    overwrite(shared, { attributes: { ...OWN, publicIp: parseIpv4('192.0.2.9')! } })
    await clock.advance(5 * SECOND)
    expect(losses.map((error) => error.message)).toEqual([
      expect.stringMatching(/owner changed.*192\.0\.2\.9 \(revision \d+\)/),
    ])
    await clock.advance(3 * LEASE_TTL_MS)
    expect([manager.report().state, losses.length, renewalsOf(calls)]).toEqual(['lost', 1, []])
    expect(await stored()).toBeNull()
  })

  test('written by another host with our address: lost, with the flags that help', async () => {
    const { clock, shared, losses } = await makeManager({ afterMs: 10 * SECOND })
    overwrite(shared, {})
    await clock.advance(5 * SECOND)
    expect(losses.map((error) => error.oneLine)).toEqual([expect.stringMatching(/192\.0\.2\.1.*--iface.*--public-ip/)])
  })

  test('made a reservation by an operator: taken over, not renewed any more', async () => {
    const { clock, shared, losses, manager, calls } = await makeManager({ afterMs: 10 * SECOND })
    overwrite(shared, { expiresAtMs: null })
    await clock.advance(2 * LEASE_TTL_MS)
    expect([losses, manager.lease.expiresAtMs, renewalsOf(calls)]).toEqual([[], null, []])
  })

  test('back at an earlier revision after the store was restored from a copy: taken over', async () => {
    const { clock, shared, losses, manager, lease } = await makeManager()
    await clock.advance(82_800 * SECOND)
    expect(manager.lease.revision).toBeGreaterThan(lease.revision)
    shared.edit(() => [lease])
    await clock.advance(5 * SECOND)
    expect([losses, manager.lease.revision]).toEqual([[], lease.revision])
  })

  test('gone between acquire and watch: the first snapshot is reported and the lease is written again', async () => {
    const { clock, shared, snapshots, stored, manager } = await makeManager()
    shared.edit(() => [])
    await clock.advance(5 * SECOND)
    expect(snapshots.length).toBeGreaterThan(0)
    expect(await stored()).toEqual(manager.lease)
  })
})

describe('a store that was unreachable', () => {
  test('is asked for the own key before its snapshot is used', async () => {
    const { clock, shared, calls, snapshots, reachable } = await makeManager({ afterMs: 10 * SECOND })
    const before = snapshots.length
    shared.setOutage('away')
    await clock.advance(10 * SECOND)
    shared.setOutage(null)
    shared.edit((leases) => [...leases, hostLease(2)])
    await clock.advance(5 * SECOND)
    expect(calls.map((call) => call.name)).toEqual(['read'])
    expect(snapshots.slice(before).map((leases) => leases.length)).toEqual([2])
    expect(reachable).toEqual([true, false, true])
  })

  test('and gave our subnet away: lost, nothing written, the snapshot not used', async () => {
    const { clock, shared, losses, snapshots } = await makeManager({ afterMs: 10 * SECOND })
    const before = snapshots.length
    shared.setOutage('away')
    await clock.advance(48 * HOUR)
    const theirs = { ...hostLease(9, SUBNET), revision: 50 }
    shared.edit(() => [theirs])
    shared.setOutage(null)
    await clock.advance(35 * SECOND)
    expect([losses.length, snapshots.length]).toEqual([1, before])
    expect(shared.leases()).toEqual([theirs])
  })

  test('for longer than the lifetime is not a loss by itself', async () => {
    const { clock, shared, losses, manager } = await makeManager({ afterMs: 10 * SECOND })
    shared.setOutage('away')
    await clock.advance(2 * LEASE_TTL_MS)
    expect([losses, manager.report().state]).toEqual([[], 'suspect'])
  })
})

describe('a lease kept from the last run', () => {
  test('is suspect until the store confirms it, which is tried at once', async () => {
    const { clock, manager, losses } = await makeManager({ confirmed: false })
    expect(manager.report().state).toBe('suspect')
    await clock.advance(2 * SECOND)
    expect([manager.report().state, losses]).toEqual(['held', []])
  })

  test('that the last run renewed just before it died is still ours', async () => {
    const { clock, manager, losses, lease } = await makeManager({
      confirmed: false,
      before: (shared) => overwrite(shared, {}),
    })
    await clock.advance(5 * SECOND)
    expect([manager.report().state, losses]).toEqual(['held', []])
    expect(manager.lease.revision).toBeGreaterThan(lease.revision)
  })

  test('is not lost to a write of the start that reaches the store late', async () => {
    const { clock, manager, losses, lease, shared } = await makeManager({ confirmed: false, afterMs: 5 * SECOND })
    await Promise.allSettled([shared.open().renew(lease)])
    await clock.advance(5 * SECOND)
    expect([manager.report().state, losses]).toEqual(['held', []])
  })

  test('that belongs to another node now is lost', async () => {
    const { clock, manager, losses } = await makeManager({
      confirmed: false,
      before: (shared) => overwrite(shared, { attributes: { ...OWN, publicIp: parseIpv4('192.0.2.9')! } }),
    })
    await clock.advance(5 * SECOND)
    expect([manager.report().state, losses.length]).toEqual(['lost', 1])
  })
})

test('after a stop nothing runs any more', async () => {
  const { clock, manager, calls, shared, snapshots } = await makeManager({ afterMs: 10 * SECOND })
  manager.stop()
  const before = snapshots.length
  shared.edit(() => [])
  await clock.advance(2 * LEASE_TTL_MS)
  expect([calls, snapshots.length, clock.timers]).toEqual([[], before, 0])
})

describe('a rewrite', () => {
  const MOVED = { ...OWN, publicIp: parseIpv4('192.0.2.77')! }

  test('is the same lease with another address, and lives 24 hours from then on', async () => {
    const { clock, lease, manager, losses, shared } = await makeManager()
    await clock.advance(3600_000)
    await manager.rewrite(MOVED)
    const expiresAtMs = lease.expiresAtMs! + 3600_000
    expect(shared.leases()).toEqual([{ ...alteredLease(lease, MOVED, lease.revision + 1), expiresAtMs }])
    await manager.rewrite(MOVED)
    await clock.advance(60_000)
    expect([manager.report().state, losses, shared.leases()[0]?.revision]).toEqual(['held', [], lease.revision + 1])
  })

  test('whose answer got lost is recognised as our own', async () => {
    const { clock, shared, manager, losses } = await makeManager({ afterMs: 0, replace: losingFirstAnswer })
    await expect(manager.rewrite(MOVED)).rejects.toMatchObject({ code: 'store-unreadable' })
    await clock.advance(60_000)
    await manager.rewrite(MOVED)
    expect([manager.report().state, losses, manager.lease]).toEqual(['held', [], shared.leases()[0]])
    expect(manager.lease.attributes).toEqual(MOVED)
  })

  test('over a key that another program has written meanwhile writes nothing, and the lease is lost', async () => {
    const { shared, lease, manager, losses } = await makeManager({ replace: () => ({ watch: silence }) })
    const theirs = alteredLease(lease, { publicIp: 7 }, lease.revision + 5)
    shared.edit(() => [theirs])
    await manager.rewrite(MOVED)
    expect([shared.leases(), manager.report().state, losses.length]).toEqual([[theirs], 'lost', 1])
  })
})
