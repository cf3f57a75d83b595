// Daemons that share one watch at etcd get what each would get from its own.
// @module-tag debian-etcd
import { once } from 'node:events'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import { keysUnder, type WatchMessage } from '../../../src/daemon/store/etcd/calls.ts'
import { EtcdConnection } from '../../../src/daemon/store/etcd/connection.ts'
import { clientOptions, withCalls } from '../../../src/setup/etcd/client.ts'
import { rootOptions } from '../../../src/setup/logins/root-login.ts'
import { PREFIX } from '../../support/etcd/etcd-network.ts'
import { etcdFolder } from '../../support/etcd/etcd-versions.ts'
import { admit } from '../../support/etcd/first-host.ts'
import { createOwnStore } from '../../support/etcd/own-store.ts'
import { method } from '../../support/gate/etcd-api.ts'
import { RawClient } from '../../support/gate/raw-client.ts'

const RANGE = keysUnder(`${PREFIX}/subnets/`)
const KEY = `${RANGE.from}key`

test.each(['3.4', '3.5'] as const)('with etcd %s, no daemon misses an event', async (version) => {
  const store = await createOwnStore('127.0.0.1', `${etcdFolder(version)}/etcd`)
  const login = clientOptions(await admit(store, 'db1'))
  const put = (value: string): Promise<number> =>
    withCalls(rootOptions(store.directory), async (calls) => {
      return (await calls.commit({ when: [], puts: [{ key: KEY, value, leaseId: null }], readOtherwise: RANGE }))
        .revision
    })
  const watchFrom = async (revision: number) => {
    const connection = new EtcdConnection(login, silentLog)
    onTestFinished(() => connection.close())
    const messages: WatchMessage[] = []
    const ends: Error[] = []
    const listener = {
      onMessage: (message: WatchMessage) => messages.push(message),
      onEnd: (end: Error) => ends.push(end),
    }
    const stream = await connection.watch(RANGE, revision, listener)
    await expect.poll(() => messages[0]?.created).toBe(true)
    return {
      stream,
      messages,
      ends,
      values: () =>
        messages.flatMap(({ events }) => events.flatMap(({ pair }) => (pair.modRevision > revision ? pair.value : []))),
    }
  }
  const watchersAtEtcd = async (): Promise<number> => {
    const request = get(`https://${store.address}/metrics`, { ...rootOptions(store.directory).pem, agent: false })
    const [response] = await once(request, 'response')
    return Number(/^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec(await text(response))![1])
  }

  const a = await put('a')
  const first = await watchFrom(a)
  const watchers = await watchersAtEtcd()
  const b = await put('b')
  await expect.poll(first.values).toEqual(['b'])
  const second = await watchFrom(b)
  expect(await watchersAtEtcd()).toBe(watchers)
  const late = await watchFrom(a)
  expect(await watchersAtEtcd()).toBe(watchers + 1)

  // The watch outlasts the daemon that has opened it.
  first.stream.cancel()
  const c = await put('c')
  await expect.poll(() => [second.values(), late.values()]).toEqual([['c'], ['b', 'c']])
  second.stream.requestProgress()
  await expect
    .poll(() => second.messages.at(-1))
    .toMatchObject({ events: [], revision: expect.toSatisfy((at) => at >= c) })

  await store.member.stop('SIGKILL')
  await expect.poll(() => [second.ends.length, late.ends.length]).toEqual([1, 1])
})

test('a watch from a future revision holds no other back', async () => {
  const store = await createOwnStore('127.0.0.1', `${etcdFolder('3.5')}/etcd`)
  const login = clientOptions(await admit(store, 'db1'))
  await withCalls(login, async (calls) => {
    const messages: WatchMessage[] = []
    await calls.watch(RANGE, 1_000_000, { onMessage() {}, onEnd() {} })
    const { revision } = await calls.range(RANGE)
    await calls.watch(RANGE, revision, { onMessage: (message) => messages.push(message), onEnd() {} })
    await expect.poll(() => messages[0]?.created).toBe(true)
  })
})

test('a client whose login makes etcd wait holds no daemon back', async () => {
  const store = await createOwnStore()
  const access = await admit(store, 'db1')
  const waiting = new RawClient(access)
  waiting.headers = { token: 'a.99999999999', hasleader: 'true', 'user-agent': 'flannelette/test' }
  const keys = { key: Buffer.from(RANGE.from), range_end: Buffer.from(RANGE.to!) }
  waiting.open(method('Watch')).send({ create_request: { ...keys, start_revision: 1 } })
  await withCalls(clientOptions(access), async (calls) => {
    const messages: WatchMessage[] = []
    const { revision } = await calls.range(RANGE)
    await calls.watch(RANGE, revision, { onMessage: (message) => messages.push(message), onEnd() {} })
    await expect.poll(() => messages[0]?.created).toBe(true)
  })
})
