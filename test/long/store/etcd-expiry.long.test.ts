// A lease in a real etcd that is not renewed expires, and the watch reports it.
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../../src/base/clock.ts'
import { silentLog } from '../../../src/base/log.ts'
import { openEtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import type { LeaseNews } from '../../../src/model/lease/lease-store.ts'
import { etcdOptionsFor } from '../../support/etcd/etcd-harness.ts'
import { flannelValue, PREFIX } from '../../support/etcd/etcd-network.ts'
import { EtcdServer } from '../../support/etcd/etcd-server.ts'
import { subnetsOf } from '../../support/etcd/store-harness.ts'

test('a key with an etcd lease of 3 s is reported, and then its expiry', async () => {
  const server = await EtcdServer.inTest()
  const store = openEtcdStore(etcdOptionsFor([server.url], PREFIX), {
    clock: systemClock(),
    log: silentLog,
    random: Math.random,
  })
  onTestFinished(() => store.close())
  const watch = store.watch(AbortSignal.timeout(30_000))[Symbol.asyncIterator]()
  const next = async () => {
    const { value } = (await watch.next()) as IteratorResult<LeaseNews, undefined>
    return subnetsOf(value)
  }
  expect(await next()).toEqual([])
  const id = /lease (\w+) granted/.exec(server.ctl('lease', 'grant', '3'))![1]!
  server.ctl('put', '--lease', id, `${PREFIX}/subnets/10.1.5.0-24`, flannelValue('1.2.3.4', '02:00:00:00:00:01'))
  const start = performance.now()
  let seen = await next()
  if (Array.isArray(seen) && seen.length === 0) seen = await next() // the stream was opened meanwhile
  expect(seen).toEqual(['10.1.5.0/24'])
  expect(await next()).toEqual([])
  expect(performance.now() - start).toBeGreaterThan(2000)
  await watch.return?.()
})
