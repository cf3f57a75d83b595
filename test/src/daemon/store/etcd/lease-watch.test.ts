// The watch over leases against a server that does what a test says, on a clock that a test moves.

import fc from 'fast-check'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { WatchMessage } from '../../../../../src/daemon/store/etcd/calls.ts'
import { LeaseKeys, LeaseTable } from '../../../../../src/daemon/store/etcd/lease-table.ts'
import { MAX_BACKOFF_MS, MAX_FLAP_BACKOFF_MS } from '../../../../../src/daemon/store/etcd/lease-watch.ts'
import { OPEN_LIMIT_MS, PROGRESS_MS, SILENCE_LIMIT_MS } from '../../../../../src/daemon/store/etcd/watch-session.ts'
import { sortedLeases } from '../../../../../src/model/lease/diff.ts'
import { formatLeaseValue } from '../../../../../src/model/lease/flannel-json.ts'
import type { LeaseNews } from '../../../../../src/model/lease/lease-store.ts'
import { subnetsOf } from '../../../../support/etcd/store-harness.ts'
import { stubStore } from '../../../../support/etcd/stub-etcd.ts'
import { collectGarbage } from '../../../../support/host/collect-garbage.ts'
import { peerLease, prefixes } from '../../../../support/host/peer-lease.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'
import { seededRandom } from '../../../../support/wire/seeded-random.ts'

const PREFIX = '/net'
const keyOf = (subnet: string) => `${PREFIX}/subnets/${subnet.replace('/', '-')}`
const valueWith = (last: number, mac = '02:00:00:00:00:01') =>
  formatLeaseValue(peerLease('10.244.0.0/24', `192.0.2.${last}`, mac).attributes)

function follow() {
  const { clock, etcd, log, store } = stubStore({ random: seededRandom(5) })
  const news: LeaseNews[] = []
  const end = new AbortController()
  const start = () => {
    const done = (async () => {
      for await (const item of store.watch(end.signal)) news.push(item)
    })()
    onTestFinished(async () => {
      end.abort()
      await done
      expect(clock.timers).toBe(0)
      expect(etcd.streams).toBe(0)
    })
  }
  const subnets = () => subnetsOf(news.at(-1))
  const put = (subnet: string, value = valueWith(9)) => etcd.put(keyOf(subnet), value, '7')
  return { clock, etcd, log, news, start, subnets, put, end, store }
}

/** A watch that has seen one lease. */
async function following() {
  const all = follow()
  all.put('10.244.1.0/24')
  all.start()
  await all.clock.advance(1000)
  expect(all.subnets()).toEqual(['10.244.1.0/24'])
  return all
}

describe('after a break', () => {
  test('everything is listed again, and the watch continues from there', async () => {
    const { clock, etcd, subnets, put } = await following()
    etcd.breakStreams()
    put('10.244.2.0/24')
    await clock.advance(MAX_BACKOFF_MS)
    expect(subnets()).toEqual(['10.244.1.0/24', '10.244.2.0/24'])
    expect(etcd.asked).toEqual(['range', 'watch from 2', 'range', 'watch from 3'])
  })

  test('the break and the reconnection are reported, though nothing changed', async () => {
    const { clock, etcd, news } = await following()
    etcd.breakStreams()
    await clock.advance(MAX_BACKOFF_MS)
    expect(news.map(({ type }) => type)).toEqual(['snapshot', 'disconnected', 'snapshot'])
  })
})

describe('compaction meanwhile', () => {
  test('leads to one listing, which shows what is gone, new and changed, and one watch behind it', async () => {
    const { clock, etcd, news, put } = await following()
    put('10.244.2.0/24')
    await clock.advance(0)
    etcd.away = true
    etcd.breakStreams()
    await clock.advance(60_000)
    etcd.delete(keyOf('10.244.1.0/24'))
    put('10.244.2.0/24', valueWith(9, '02:00:00:00:00:99'))
    put('10.244.3.0/24')
    etcd.put('/elsewhere', 'x')
    etcd.compact()
    etcd.away = false
    etcd.asked.length = 0
    await clock.advance(MAX_BACKOFF_MS)
    expect(etcd.asked).toEqual(['range', 'range at 3', `watch from ${etcd.revision}`])
    expect(news.at(-1)).toMatchObject({
      type: 'snapshot',
      leases: [
        { tunnels: [{ subnet: { length: 24 } }], attributes: { backendData: { VtepMAC: '02:00:00:00:00:99' } } },
        { attributes: { publicIp: 0xc0000209 } },
      ],
    })
  })

  test('that comes back each time causes growing pauses', async () => {
    const { clock, etcd } = await following()
    etcd.asked.length = 0
    for (let minute = 0; minute < 60; minute++) {
      etcd.compacted = Number.MAX_SAFE_INTEGER
      await clock.advance(1000)
      etcd.breakStreams()
    }
    expect(etcd.asked.filter((call) => call === 'range').length).toBeLessThan(25)
  })
})

describe('a silent stream', () => {
  test('whose server ignores progress requests stays open, and reads prove its life', async () => {
    const { clock, etcd, news, start, subnets, put } = follow()
    etcd.silent = true
    start()
    await clock.advance(600_000)
    expect([etcd.count('watch'), news.map(({ type }) => type)]).toEqual([1, ['snapshot']])
    expect(etcd.count('range')).toBeLessThanOrEqual(1 + 600_000 / PROGRESS_MS)
    put('10.244.2.0/24')
    await clock.advance(0)
    expect(subnets()).toEqual(['10.244.2.0/24'])
  })

  test.each([
    ['a new lease', '10.244.2.0/24', ['10.244.1.0/24', '10.244.2.0/24']],
    ['a deletion', null, []],
  ])('that misses %s is replaced, and the read reports the change', async (_, added, expected) => {
    const { clock, etcd, news, subnets, put } = await following()
    etcd.stallStreams()
    if (added === null) etcd.delete(keyOf('10.244.1.0/24'))
    else put(added)
    await clock.advance(SILENCE_LIMIT_MS)
    expect(subnets()).toEqual(expected)
    expect([etcd.count('watch'), news.filter(({ type }) => type === 'disconnected')]).toEqual([2, []])
  })

  test('whose server answers no read either has failed', async () => {
    const { clock, etcd, subnets } = await following()
    etcd.silent = true
    etcd.away = true
    await clock.advance(SILENCE_LIMIT_MS)
    expect(subnets()).toBe('disconnected')
  })

  test('that cannot be opened does not hold back the listings, and the outage continues', async () => {
    const { clock, etcd, news, subnets, put } = await following()
    etcd.mute = true
    etcd.breakStreams()
    await clock.advance(60_000)
    const { length } = news
    etcd.stallStreams()
    put('10.244.2.0/24')
    await clock.advance(120_000)
    expect(subnets()).toEqual(['10.244.1.0/24', '10.244.2.0/24'])
    expect(news.slice(length)).toMatchObject([
      { outage: { message: 'etcd: the watch of the leases did not start within 5 s' } },
    ])
    etcd.mute = false
    await clock.advance(OPEN_LIMIT_MS + MAX_FLAP_BACKOFF_MS)
    expect(news.slice(length + 1)).toEqual([expect.not.objectContaining({ outage: expect.anything() })])
  })

  test('that answers when it is asked stays', async () => {
    const { clock, etcd, news } = await following()
    await clock.advance(600_000)
    expect(news).toHaveLength(1)
    expect(etcd.asked).toEqual(['range', 'watch from 2'])
  })

  test('that is never confirmed has failed', async () => {
    const { clock, etcd, news, start } = follow()
    etcd.mute = true
    start()
    await clock.advance(OPEN_LIMIT_MS)
    expect(news.at(-1)).toMatchObject({
      type: 'disconnected',
      error: { message: expect.stringContaining('did not start within 5 s') },
    })
  })

  test('after a suspend has failed at the first check: its connection may be long gone', async () => {
    const { clock, etcd, news } = await following()
    etcd.silent = true
    clock.suspend(3_600_000)
    await clock.advance(PROGRESS_MS)
    expect(news.map(({ type }) => type)).toContain('disconnected')
  })
})

describe('many failures', () => {
  test('1,000 in a row: one is reported, pauses grow to 5 s, one stream at a time, nothing remains open', async () => {
    const { clock, etcd, news, log, subnets, put } = await following()
    etcd.away = true
    etcd.breakStreams()
    etcd.asked.length = 0
    collectGarbage()
    const heap = process.memoryUsage().heapUsed
    let ms = 0
    for (; etcd.asked.length < 1000; ms += 60_000) {
      await clock.advance(60_000)
      expect(clock.timers).toBeLessThanOrEqual(2)
    }
    collectGarbage()
    expect(process.memoryUsage().heapUsed - heap).toBeLessThan(50e6)
    expect(ms / etcd.asked.length).toBeGreaterThan(MAX_BACKOFF_MS / 2)
    expect(ms / etcd.asked.length).toBeLessThan(MAX_BACKOFF_MS)
    expect(news.filter(({ type }) => type === 'disconnected')).toHaveLength(1)
    expect(log.lines).toEqual([])
    put('10.244.2.0/24')
    etcd.away = false
    await clock.advance(MAX_BACKOFF_MS)
    expect(subnets()).toEqual(['10.244.1.0/24', '10.244.2.0/24'])
    expect(etcd.streams).toBe(1)
  })

  test('another reason is reported when it comes, and the same one no more', async () => {
    const { clock, etcd, news } = await following()
    etcd.away = true
    etcd.breakStreams()
    for (const why of ['the stub is away', 'wrong password', 'wrong password', 'the stub is away']) {
      etcd.why = why
      await clock.advance(60_000)
    }
    const reasons = news.flatMap((item) => (item.type === 'disconnected' ? [item.error.message] : []))
    expect(reasons).toEqual(['the stub is away', 'wrong password', 'the stub is away'])
  })

  test('streams that open and break at once are reported no more than every 20 s', async () => {
    const { clock, etcd, news } = await following()
    for (let second = 0; second < 1000; second++) {
      await clock.advance(1000)
      etcd.breakStreams()
    }
    const disconnects = news.filter(({ type }) => type === 'disconnected').length
    expect(disconnects).toBeLessThan(1_000_000 / (MAX_FLAP_BACKOFF_MS / 2))
    expect(disconnects).toBeGreaterThan(10)
  })

  test('in the first minute of an outage there are at most 20 calls, the first within 100 ms', async () => {
    const { clock, etcd } = await following()
    etcd.away = true
    etcd.breakStreams()
    etcd.asked.length = 0
    await clock.advance(100)
    expect(etcd.asked).toHaveLength(1)
    await clock.advance(59_900)
    expect(etcd.asked.length).toBeLessThanOrEqual(20 + 1)
  })

  test('a first listing that fails is reported, and tried until it works', async () => {
    const { clock, etcd, start, subnets, put } = follow()
    etcd.away = true
    start()
    await clock.advance(60_000)
    expect(subnets()).toBe('disconnected')
    put('10.244.1.0/24')
    etcd.away = false
    await clock.advance(MAX_BACKOFF_MS)
    expect(subnets()).toEqual(['10.244.1.0/24'])
  })
})

describe('keys that are not leases', () => {
  test.each([
    ['a name', `${PREFIX}/subnets/planted`, '{}'],
    ['a value', keyOf('10.244.5.0/24'), '{bad'],
    ['a public address', keyOf('10.244.5.0/24'), '{"PublicIP":"::1"}'],
  ])('%s: reported once, listed or written later, and other leases stay', async (_, key, value) => {
    const { clock, etcd, news, start, subnets, put } = follow()
    put('10.244.1.0/24')
    etcd.put(key, value)
    start()
    await clock.advance(0)
    expect(subnets()).toEqual(['10.244.1.0/24'])
    etcd.put(key, value)
    put('10.244.2.0/24')
    await clock.advance(0)
    expect(subnets()).toEqual(['10.244.1.0/24', '10.244.2.0/24'])
    expect(news.at(-1)).toMatchObject({ unreadable: [{ name: key }] })
  })

  test('a lease that was never readable is listed with its subnet', async () => {
    const { clock, news, put } = await following()
    put('10.244.7.0/24', '{bad')
    await clock.advance(0)
    expect(news.at(-1)).toMatchObject({ unreadable: [{ key: prefixes('10.244.7.0/24') }] })
  })

  test('a lease whose value breaks stays as it was, until its key is gone', async () => {
    const { clock, etcd, subnets, put } = await following()
    put('10.244.1.0/24', '{bad')
    await clock.advance(0)
    expect(subnets()).toEqual(['10.244.1.0/24'])
    etcd.delete(keyOf('10.244.1.0/24'))
    await clock.advance(0)
    expect(subnets()).toEqual([])
  })

  test('a key beside the folder is not looked at', async () => {
    const { clock, etcd, news, subnets } = await following()
    etcd.put(`${PREFIX}/subnetsX`, '{bad')
    await clock.advance(0)
    expect(subnets()).toEqual(['10.244.1.0/24'])
    expect(news.at(-1)).toMatchObject({ unreadable: [] })
  })
})

test('long listings are read page by page at one revision', async () => {
  const { clock, etcd, news, start, subnets, put } = follow()
  for (let node = 0; node < 2500; node++) put(`10.${node >> 8}.${node & 255}.0/24`)
  start()
  await clock.advance(0)
  expect(etcd.asked.slice(0, 3)).toEqual(['range', 'range at 2501', 'range at 2501'])
  expect(news.at(-1)).toMatchObject({ revision: 2501 })
  expect(subnets()).toHaveLength(2500)
})

test('a burst becomes few snapshots, the last of which has all', async () => {
  const { clock, news, subnets, put } = await following()
  for (let third = 2; third < 200; third++) put(`10.244.${third}.0/24`)
  await clock.advance(0)
  expect(news.length).toBeLessThan(4)
  expect(subnets()).toHaveLength(199)
})

test('a consumer that is still at work when the watch is ended holds no stream, and its iterator ends', async () => {
  const { clock, etcd, put, end, store } = follow()
  const watch = store.watch(end.signal)[Symbol.asyncIterator]()
  await watch.next()
  const second = watch.next()
  await clock.advance(1000)
  put('10.244.1.0/24')
  await clock.advance(1000)
  await second
  expect(etcd.streams).toBe(1)
  end.abort()
  expect([etcd.streams, clock.timers]).toEqual([0, 0])
  expect(await watch.next()).toMatchObject({ done: true })
})

test('after any events the table lists what collecting and sorting all keys gives', () => {
  const keys = ['10.0.2.0/24', '10.0.10.0/24', '10.0.2.0/23', '10.0.2.0/24&fd00::-64', 'planted'].map(keyOf)
  const values = fc.constantFrom(valueWith(1), valueWith(2), '{bad', null)
  const check = (writes: [string, string | null][]) => {
    const table = new LeaseTable(new LeaseKeys(PREFIX, new VirtualClock()))
    const events: WatchMessage['events'] = writes.map(([key, value], modRevision) => ({
      type: value === null ? 'delete' : 'put',
      pair: { key, value: value ?? '', version: 0, createRevision: 0, modRevision, leaseId: null },
    }))
    table.apply({ events } as WatchMessage)
    expect(table.leases).toEqual(sortedLeases(keys.flatMap((key) => table.known(key)?.lease ?? [])))
    expect(new Set(table.unreadable)).toEqual(new Set(keys.flatMap((key) => table.known(key)?.unreadable ?? [])))
  }
  fc.assert(fc.property(fc.array(fc.tuple(fc.constantFrom(...keys), values), { size: 'medium' }), check))
})
