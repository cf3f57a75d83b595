// A node's copy of the trust, with an etcd in memory: when it is read, replaced, and handed to the first host.
import { EventEmitter } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { delay } from '../../../../../src/base/clock.ts'
import { FlanneletteError } from '../../../../../src/base/errors.ts'
import { learningMembers } from '../../../../../src/daemon/store/etcd/member-list.ts'
import type { LeaseNews } from '../../../../../src/model/lease/lease-store.ts'
import { KnownMembers, TRUST_KEY } from '../../../../../src/model/state/store-members.ts'
import { type Trust, writtenTrust } from '../../../../../src/model/state/store-trust.ts'
import { stubStore } from '../../../../support/etcd/stub-etcd.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

const OLD: Trust = {
  authorities: '',
  tokenEpoch: '',
  sharedCertificate: null,
  revoked: ['71'],
  expiries: {},
  isInviteOnly: false,
  seal: 'old',
}
const NEW: Trust = { ...OLD, revoked: ['71', '72'], seal: 'new' }

async function nodeWith(copy: Trust, stored: Trust) {
  const { etcd, clock, log } = stubStore()
  const known = new KnownMembers(temporaryDirectory())
  const store = (trust: Trust) => etcd.put(TRUST_KEY, JSON.stringify(writtenTrust(trust)))
  const offerTrust = vi.fn(async (body: string) => etcd.put(TRUST_KEY, body))
  const revisions = new EventEmitter<{ read: [number] }>()
  const ended = new AbortController()
  async function* news(): AsyncGenerator<LeaseNews> {
    yield { type: 'snapshot', leases: [], unreadable: [], revision: 1 } as LeaseNews
    await delay(clock, 86_400_000, ended.signal)
  }
  known.write({ trust: copy })
  store(stored)
  const watch = async () => {
    for await (const _ of learningMembers(news(), etcd, known, { clock, log, offerTrust }, revisions));
  }
  const watching = watch()
  onTestFinished(() => {
    ended.abort()
    return watching
  })
  return { clock, etcd, revisions, offerTrust, store, copy: () => known.read().trust }
}

test('a node takes each new trust over, and offers nothing', async () => {
  const { clock, offerTrust, store, copy } = await nodeWith(OLD, OLD)
  await clock.advance(20_000)
  store(NEW)
  await clock.advance(10_000)
  expect(copy()).toEqual(NEW)
  expect(offerTrust).not.toHaveBeenCalled()
})

test('a node reads an idle store once a minute, and a changed one as soon as another read shows the change', async () => {
  const { clock, etcd, revisions, store, copy } = await nodeWith(OLD, OLD)
  await clock.advance(100)
  const readConfig = etcd.range.bind(etcd)
  const reads = vi.spyOn(etcd, 'range')
  const pass = async (seconds: number) => {
    for (let passed = 0; passed < seconds; passed += 5) {
      revisions.emit('read', (await readConfig({ from: '/config', to: null })).revision)
      await clock.advance(5000)
    }
  }
  await pass(140)
  expect(reads).toHaveBeenCalledTimes(4)
  store(NEW)
  await pass(5)
  expect(copy()).toEqual(NEW)
})

test('a node keeps its copy until the first host has taken the lost revocations', async () => {
  const { clock, offerTrust, copy } = await nodeWith(NEW, OLD)
  offerTrust.mockRejectedValueOnce(new FlanneletteError('store-unreadable', 'no answer', { retryable: true }))
  await clock.advance(100)
  expect(copy()).toEqual(NEW)
  await clock.advance(60_000)
  expect(offerTrust.mock.calls).toEqual(Array(2).fill([JSON.stringify(writtenTrust(NEW))]))
  expect(copy()).toEqual(NEW)
})

test('the copy of another store is replaced, once the first host has refused it', async () => {
  const { clock, offerTrust, copy } = await nodeWith(NEW, OLD)
  offerTrust.mockRejectedValue(new FlanneletteError('store-refused', 'it is not valid'))
  await clock.advance(60_000)
  expect(offerTrust).toHaveBeenCalledOnce()
  expect(copy()).toEqual(OLD)
})
