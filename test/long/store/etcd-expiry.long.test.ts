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

/** Calls etcd's JSON gateway: on a busy machine a short lease could end before another etcdctl has started. */
async function call({ url }: EtcdServer, path: string, request: object) {
  const response = await fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) })
  const text = await response.text()
  expect(response.status, text).toBe(200)
  return JSON.parse(text)
}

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
  const key = btoa(`${PREFIX}/subnets/10.1.5.0-24`)
  const start = performance.now()
  const { ID } = await call(server, 'lease/grant', { TTL: 3 })
  await call(server, 'kv/put', { key, value: btoa(flannelValue('1.2.3.4', '02:00:00:00:00:01')), lease: ID })
  let seen = await next()
  if (Array.isArray(seen) && seen.length === 0) seen = await next() // the stream was opened meanwhile
  expect(seen).toEqual(['10.1.5.0/24'])
  expect(await next()).toEqual([])
  expect(performance.now() - start).toBeGreaterThan(3000)
  await watch.return?.()
})
