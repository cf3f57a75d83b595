// The own key after a compaction, a restore, a suspend, or an invalid write of another program; on an etcd in memory.
import { describe, expect, test, vi } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { formatLeaseValue, vxlanData } from '../../../../src/model/lease/flannel-json.ts'
import { nameOf } from '../../../../src/model/lease/lease.ts'
import { A, request, startManager } from '../../../support/etcd/store-harness.ts'
import { type StubEtcd, stubStore } from '../../../support/etcd/stub-etcd.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'

const SUBNET = '10.244.1.0/24'
const KEY = '/net/subnets/10.244.1.0-24'
const OWN = hostLease(1, SUBNET).attributes
const THEIRS = formatLeaseValue(hostLease(9, SUBNET).attributes)

/** A node that holds its lease and watches. */
async function holding() {
  const { clock, etcd, log, store } = stubStore()
  const lease = await store.acquire(request(A, SUBNET))
  const { manager, snapshots, losses, reachable } = startManager(lease, { store, clock, log })
  await clock.advance(1000)
  expect(snapshots).toHaveLength(1)
  const stored = async () => (await etcd.range({ from: KEY, to: null })).pairs[0]
  /** The watch breaks; what happens then is compacted before it is back. */
  const whileCompacted = async (what: () => void) => {
    etcd.breakStreams()
    what()
    etcd.put('/elsewhere', 'x')
    etcd.compact()
    await clock.advance(10_000)
  }
  return { clock, etcd, log, store, manager, losses, reachable, snapshots, stored, whileCompacted }
}

test('the first snapshot after an outage is used at the next tick if the read of the own key fails once', async () => {
  const { clock, etcd, store, snapshots, reachable } = await holding()
  etcd.away = true
  etcd.breakStreams()
  await clock.advance(10_000)
  etcd.put('/net/subnets/10.244.2.0-24', THEIRS, '7')
  vi.spyOn(store, 'read').mockRejectedValueOnce(new FlanneletteError('store-unreadable', 'no leader'))
  etcd.away = false
  await clock.advance(40_000)
  expect(snapshots.at(-1)?.map(nameOf)).toEqual([SUBNET, '10.244.2.0/24'])
  expect(reachable.at(-1)).toBe(true)
})

describe('in compacted history', () => {
  test('a deletion is reported once, and the lease written again; the watch continues', async () => {
    const { clock, etcd, log, manager, losses, snapshots, stored, whileCompacted } = await holding()
    await whileCompacted(() => etcd.delete(KEY))
    expect(log.of('lease-gone')).toMatchObject([
      { level: 'error', message: expect.stringContaining('deleted by another program') },
    ])
    expect([manager.report().state, losses, (await stored())?.value]).toEqual(['held', [], formatLeaseValue(OWN)])
    etcd.put('/net/subnets/10.244.2.0-24', THEIRS, '7')
    await clock.advance(1000)
    expect(snapshots.at(-1)?.map(nameOf)).toEqual([SUBNET, '10.244.2.0/24'])
    await clock.advance(60_000)
    expect(log.of('lease-gone')).toHaveLength(1)
  })

  test('another owner is a loss, reported once, and its key is not written', async () => {
    const { etcd, manager, losses, stored, whileCompacted } = await holding()
    await whileCompacted(() => {
      etcd.delete(KEY)
      etcd.put(KEY, THEIRS, '7')
    })
    expect(manager.report().state).toEqual('lost')
    expect(losses.map(({ message }) => message)).toEqual([expect.stringContaining('192.0.2.9')])
    expect(await stored()).toMatchObject({ value: THEIRS, leaseId: '7' })
  })
})

describe('an invalid value on the own key', () => {
  test.each(['', 'rubbish', '{"PublicIP":', '{"PublicIP":"999.1.1.1"}', '[]', '\u0000\u00ff'])(
    'is reported once and overwritten within a second: %j',
    async (rubbish) => {
      const { clock, etcd, log, manager, losses, snapshots, stored } = await holding()
      etcd.put(KEY, rubbish, null)
      await clock.advance(1000)
      expect(log.of('lease-overwritten').map(({ level }) => level)).toEqual(['warn'])
      const pair = await stored()
      expect([pair?.value, pair?.leaseId]).toEqual([formatLeaseValue(OWN), expect.stringMatching(/^1\d+$/)])
      expect([manager.report().state, losses, manager.lease.revision]).toEqual(['held', [], pair?.modRevision])
      const { length } = etcd.asked
      await clock.advance(60_000)
      expect(etcd.asked.slice(length).filter((call) => call === 'commit')).toEqual([])
      expect(snapshots.at(-1)?.map(nameOf)).toEqual([SUBNET])
    },
  )

  test('that comes again each second is answered at most twice in half a minute, and in the end overwritten', async () => {
    const { clock, etcd, losses, stored } = await holding()
    const before = etcd.count('commit')
    for (let second = 0; second < 120; second++) {
      etcd.put(KEY, `rubbish ${second}`)
      await clock.advance(1000)
    }
    expect(etcd.count('commit') - before).toBeLessThanOrEqual(2 * 2 * (120 / 30 + 1)) // each renewal is tried as such first
    await clock.advance(30_000)
    expect([losses, (await stored())?.value]).toEqual([[], formatLeaseValue(OWN)])
  })

  test('in compacted history is overwritten as well', async () => {
    const { log, stored, whileCompacted, etcd } = await holding()
    await whileCompacted(() => etcd.put(KEY, 'rubbish'))
    expect([log.of('lease-overwritten').length, log.of('lease-gone')]).toEqual([1, []])
    expect((await stored())?.value).toBe(formatLeaseValue(OWN))
  })

  test('over another node’s claim does not give the subnet back to us', async () => {
    const { clock, etcd, manager, losses, stored } = await holding()
    etcd.put(KEY, THEIRS, '7')
    etcd.put(KEY, 'rubbish')
    await clock.advance(10_000)
    expect([manager.report().state, losses.length, (await stored())?.value]).toEqual(['lost', 1, 'rubbish'])
  })

  test('while the subnet went to another node under another key is a loss', async () => {
    const { clock, etcd, manager, losses, stored } = await holding()
    etcd.breakStreams()
    etcd.put(KEY, 'rubbish')
    etcd.put(`${KEY}&fd00:1::-64`, THEIRS, '7')
    await clock.advance(10_000)
    expect([manager.report().state, losses.length, (await stored())?.value]).toEqual(['lost', 1, 'rubbish'])
  })

  test('is overwritten once the store accepts writes; peers are reported meanwhile', async () => {
    const { clock, etcd, log, snapshots, stored } = await holding()
    const failure = new FlanneletteError('store-unreadable', 'no leader', { retryable: true })
    const commit = vi.spyOn(etcd, 'commit').mockRejectedValue(failure)
    etcd.put(KEY, 'rubbish')
    etcd.put('/net/subnets/10.244.2.0-24', THEIRS, '7')
    await clock.advance(5000)
    expect(snapshots.at(-1)?.map(nameOf)).toEqual([SUBNET, '10.244.2.0/24'])
    expect(log.of('store-call-failed').length).toBeGreaterThan(0)
    commit.mockRestore()
    await clock.advance(60_000)
    expect((await stored())?.value).toBe(formatLeaseValue(OWN))
  })

  test('does not end a reservation', async () => {
    const { clock, etcd, manager, stored } = await holding()
    etcd.put(KEY, formatLeaseValue(OWN), null)
    await clock.advance(1000)
    expect(manager.lease.expiresAtMs).toBeNull()
    etcd.put(KEY, 'rubbish', null)
    await clock.advance(1000)
    expect([manager.lease.expiresAtMs, await stored()]).toMatchObject([
      null,
      { value: formatLeaseValue(OWN), leaseId: null },
    ])
  })

  test('on a key that only looks like ours is left alone', async () => {
    const { clock, etcd, log, stored } = await holding()
    etcd.put(`${KEY}&fd00:1::-64`, 'rubbish')
    await clock.advance(60_000)
    expect([log.of('lease-overwritten'), (await stored())?.value]).toEqual([[], formatLeaseValue(OWN)])
    expect((await etcd.range({ from: `${KEY}&fd00:1::-64`, to: null })).pairs[0]?.value).toBe('rubbish')
  })
})

describe('a worker noticed that the machine was suspended', () => {
  test('the own key is read at once; as it was it is still ours', async () => {
    const { etcd, manager } = await holding()
    const before = etcd.count('range')
    expect([await manager.wake(), etcd.count('range')]).toEqual([true, before + 1])
  })

  test('another owner is a loss before anything else is done', async () => {
    const { etcd, manager, losses, stored } = await holding()
    etcd.breakStreams() // a suspended machine receives no event
    etcd.put(KEY, THEIRS, '7')
    expect([await manager.wake(), manager.report().state, losses.length]).toEqual([false, 'lost', 1])
    expect(await stored()).toMatchObject({ value: THEIRS })
  })

  test('an unreachable store is not a loss', async () => {
    const { etcd, manager } = await holding()
    etcd.away = true
    expect([await manager.wake(), manager.report().state]).toEqual([true, 'held'])
  })
})

describe('during a pause for a successor', () => {
  test.each([true, false])('a renewal (%s) is not a second host, but the first write afterwards is', async (renews) => {
    const { clock, etcd, manager, losses, snapshots, stored } = await holding()
    const write = async () => etcd.put(KEY, formatLeaseValue(OWN), (await stored())!.leaseId)
    await manager.pause()
    if (renews) await write()
    etcd.put('/net/subnets/10.244.2.0-24', THEIRS, '7')
    await clock.advance(5000)
    expect(snapshots).toHaveLength(1)
    manager.resume()
    await clock.advance(1000)
    expect([manager.report().state, losses, snapshots.at(-1)?.length]).toEqual(['held', [], 2])
    await write()
    await clock.advance(1000)
    expect(manager.report().state).toBe('lost')
  })
})

describe('a store that was restored', () => {
  const peerKey = (third: number) => `/net/subnets/10.244.${third}.0-24`
  const overtake = (etcd: StubEtcd) => {
    for (let write = 0; write < 20; write++) etcd.put('/elsewhere', 'x')
  }

  test.each<[string, number, (etcd: StubEtcd) => void, string[]]>([
    ['from a backup with the own lease', 2, () => {}, []],
    ['empty', 1, () => {}, []],
    ['and has overtaken the known revision', 1, overtake, []],
    ['and has another lease at the known revision', 2, (etcd) => etcd.put(peerKey(3), THEIRS), ['10.244.3.0/24']],
    ['with another cluster id', 3, (etcd) => Object.assign(etcd, { clusterId: '2' }), ['10.244.2.0/24']],
  ])('%s is listed again and gets the own lease back, with one warning', async (_, revision, then, peers) => {
    const { clock, etcd, log, snapshots } = await holding()
    etcd.put(peerKey(2), THEIRS)
    await clock.advance(1000)
    etcd.restore(revision)
    then(etcd)
    await clock.advance(5000)
    etcd.put(peerKey(9), THEIRS)
    await clock.advance(0)
    expect(snapshots.at(-1)?.map(nameOf)).toEqual([SUBNET, ...peers, '10.244.9.0/24'])
    expect(log.lines.filter(({ level }) => level !== 'info')).toMatchObject([{ event: 'store-restored' }])
  })

  test('behind a stream that stays open is noticed by its revision', async () => {
    const { clock, etcd, stored } = await holding()
    vi.spyOn(etcd, 'breakStreams').mockImplementationOnce(() => {})
    etcd.restore(1)
    etcd.send({})
    await clock.advance(5000)
    expect((await stored())?.value).toBe(formatLeaseValue(OWN))
  })

  test.each([
    ['address', { publicIp: 0xc0000263 }],
    ['MAC', { backendData: vxlanData(1, 0x0200_0000_0099) }],
  ])('with an earlier %s of this node gets the present one', async (_, change) => {
    const { clock, etcd, manager, losses, stored } = await holding()
    await manager.rewrite({ ...OWN, ...change })
    await clock.advance(1000)
    etcd.restore(2)
    await clock.advance(5000)
    expect([losses, (await stored())?.value]).toEqual([[], formatLeaseValue({ ...OWN, ...change })])
  })

  test.each([
    ['the same revision', 1],
    ['a later revision, as a dump that was loaded has it', 2],
  ])('with an earlier MAC of this node at %s gets the present one', async (_, revision) => {
    const { clock, etcd, log, losses, stored } = await holding()
    etcd.restore(revision)
    etcd.put(KEY, formatLeaseValue({ ...OWN, backendData: vxlanData(1, 0x0200_0000_0099) }), '7')
    await clock.advance(5000)
    expect([losses, (await stored())?.value]).toEqual([[], formatLeaseValue(OWN)])
    expect(log.of('lease-outdated')).toHaveLength(1)
  })

  test('is no excuse for a host that writes its own MAC with our address afterwards', async () => {
    const { clock, etcd, manager } = await holding()
    etcd.breakStreams()
    for (const state of ['held', 'lost']) {
      etcd.put(KEY, formatLeaseValue({ ...OWN, backendData: vxlanData(1, 0x0200_0000_0099) }), '7')
      await clock.advance(5000)
      expect(manager.report().state).toBe(state)
    }
  })

  test('with another node at the own key and revision is a loss', async () => {
    const { clock, etcd, manager, stored } = await holding()
    etcd.restore(1)
    etcd.put(KEY, THEIRS)
    await clock.advance(5000)
    expect([manager.report().state, (await stored())?.value]).toEqual(['lost', THEIRS])
  })

  test('with an earlier lease under another spelling of the key is a loss, not a loop of writes', async () => {
    const { clock, etcd, manager } = await holding()
    await manager.rewrite({ ...OWN, publicIp: 0xc0000263 })
    etcd.restore(1)
    etcd.put(`${KEY}/10.244.1.0-24`, formatLeaseValue(OWN))
    await clock.advance(5000)
    expect([manager.report().state, etcd.count('commit')]).toEqual(['lost', 3])
  })

  test('and refuses the first write gets the lease at the next tick', async () => {
    const { clock, etcd, manager, stored } = await holding()
    vi.spyOn(etcd, 'grant').mockRejectedValueOnce(new FlanneletteError('store-unreadable', 'no leader'))
    etcd.restore(1)
    await clock.advance(5000)
    expect(manager.report().state).toBe('suspect')
    await clock.advance(30_000)
    expect([manager.report().state, (await stored())?.value]).toEqual(['held', formatLeaseValue(OWN)])
  })
})
