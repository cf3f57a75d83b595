// The wait for a config in etcd: it survives the end of its stream, and nothing remains open.
import { expect, onTestFinished, test, vi } from 'vitest'
import { type StubEtcd, stubStore } from '../../../../support/etcd/stub-etcd.ts'

/** A wait that has begun. */
async function waiting(prepare: (etcd: StubEtcd) => void = () => {}) {
  const { clock, etcd, store } = stubStore()
  prepare(etcd)
  const end = new AbortController()
  const resolved = vi.fn()
  const done = store.awaitNetworkConfig(end.signal).then(resolved)
  onTestFinished(async () => {
    end.abort()
    await done
    expect([clock.timers, etcd.streams]).toEqual([0, 0])
  })
  await clock.advance(1000)
  return { clock, etcd, resolved, end }
}

test('ends when the config is written, and for no other key', async () => {
  const { clock, etcd, resolved } = await waiting()
  etcd.put('/net/config2', 'x')
  etcd.put('/net/subnets/10.244.1.0-24', 'x')
  await clock.advance(60_000)
  expect(resolved).not.toHaveBeenCalled()
  etcd.put('/net/config', '{}')
  await clock.advance(0)
  expect(resolved).toHaveBeenCalled()
})

test('does not miss what was written between the read and the stream', async () => {
  const { resolved } = await waiting((etcd) => {
    const ask = etcd.range.bind(etcd)
    etcd.range = async (request) => {
      const answer = await ask(request)
      etcd.put('/net/config', '{}')
      return answer
    }
  })
  expect(resolved).toHaveBeenCalled()
})

test('does not end at a deletion', async () => {
  const { clock, etcd, resolved } = await waiting()
  etcd.put('/net/other', 'x')
  etcd.delete('/net/other')
  etcd.send({ events: [{ type: 'delete', pair: { ...PAIR, modRevision: etcd.revision } }] })
  await clock.advance(1000)
  expect(resolved).not.toHaveBeenCalled()
})

const PAIR = { key: '/net/config', value: '', version: 0, createRevision: 0, modRevision: 0, leaseId: null }

test.each([
  ['a stream that breaks', (etcd: StubEtcd) => etcd.breakStreams()],
  ['a history that was compacted', (etcd: StubEtcd) => etcd.send({ canceled: true, compactRevision: 9 })],
  ['a restore from a backup', (etcd: StubEtcd) => etcd.restore(1)],
])('sees the config within 5 s after %s', async (_, trouble) => {
  const { clock, etcd, resolved } = await waiting((stub) => stub.put('/elsewhere', 'x'))
  trouble(etcd)
  etcd.put('/net/config', '{}')
  await clock.advance(5000)
  expect(resolved).toHaveBeenCalled()
})

test('a server that is unreachable is asked every few seconds', async () => {
  const { etcd, clock } = await waiting((stub) => {
    stub.away = true
  })
  await clock.advance(60_000)
  expect(etcd.asked).toEqual(Array(21).fill('range'))
})
