// The wait for a config in etcd: one read and one stream, however both end, and nothing remains open.
import { expect, onTestFinished, test, vi } from 'vitest'
import { type StubEtcd, stubStore } from '../../../support/etcd/stub-etcd.ts'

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

const PAIR = { key: '/net/config', value: '', createRevision: 0, modRevision: 0, leaseId: null }

test.each([
  ['a stream that breaks', (etcd: StubEtcd) => etcd.breakStreams()],
  ['a history that was compacted', (etcd: StubEtcd) => etcd.send({ canceled: true, compactRevision: 9 })],
])('asks nothing more after %s, and ends with its signal', async (_, trouble) => {
  const { clock, etcd, resolved, end } = await waiting()
  const { length } = etcd.asked
  trouble(etcd)
  etcd.put('/net/config', '{}')
  await clock.advance(60_000)
  expect([etcd.asked.length, resolved.mock.calls.length]).toEqual([length, 0])
  end.abort()
  await clock.advance(0)
  expect(resolved).toHaveBeenCalled()
})

test('a server that is unreachable is asked once', async () => {
  const { etcd, clock } = await waiting((stub) => {
    stub.away = true
  })
  await clock.advance(60_000)
  expect(etcd.asked).toEqual(['range'])
})
