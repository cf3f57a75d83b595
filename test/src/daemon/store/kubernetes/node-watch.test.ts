// The watch of Nodes when the API server or the connection fails.
import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { WATCH_SILENCE_MS } from '../../../../../src/daemon/store/kubernetes/node-api.ts'
import { MAX_PAUSE_MS } from '../../../../../src/daemon/store/kubernetes/node-watch.ts'
import { collectNews, subnetsOf } from '../../../../support/etcd/store-harness.ts'
import { answerOf, MemoryCluster } from '../../../../support/kubernetes/memory-cluster.ts'
import { flannelNode, nodeObject, vxlanAnnotations } from '../../../../support/kubernetes/objects.ts'

const TWO = ['10.244.2.0/24']
const THREE = [...TWO, '10.244.3.0/24']
const isWatch = ({ path }: { readonly path: string }) => path.includes('watch=')

/** A watch that has lasted; the requests so far are forgotten. */
async function watching() {
  const cluster = new MemoryCluster()
  cluster.create(flannelNode(2))
  const { news } = collectNews(cluster.open('node1'))
  await cluster.clock.advance(20_000)
  cluster.requests.length = 0
  return { cluster, news, seen: () => news.map(subnetsOf) }
}

test('continues at the last bookmark after each timeout, without a listing', async () => {
  const { cluster, seen } = await watching()
  cluster.admin('POST', 'namespaces/default/pods', { metadata: { name: 'moves-the-version' } })
  await cluster.clock.advance(60_000)
  cluster.model.forgetEvents()
  await cluster.clock.advance(600_000)
  expect([new Set(cluster.verbs), seen()]).toEqual([new Set(['watch']), [TWO]])
  expect(cluster.verbs.length).toBeLessThanOrEqual(15)
})

test('continues after a reset with the events in between', async () => {
  const { cluster, seen } = await watching()
  cluster.cut()
  cluster.create(flannelNode(3))
  await cluster.clock.advance(1000)
  expect([cluster.verbs, seen()]).toEqual([['watch'], [TWO, THREE]])
})

test('lists once after a 410, without a resourceVersion, and removes no lease meanwhile', async () => {
  const { cluster, seen } = await watching()
  cluster.cut()
  cluster.create(flannelNode(3))
  cluster.model.forgetEvents()
  await cluster.clock.advance(2000)
  expect([cluster.verbs, seen()]).toEqual([
    ['watch', 'list', 'watch'],
    [TWO, THREE],
  ])
  expect(cluster.requests[1]!.path).not.toContain('resourceVersion')
})

test('lists when a stream is silent beyond its deadline', async () => {
  const { cluster, seen } = await watching()
  cluster.intercept = () => ({ status: 200, body: new PassThrough() })
  cluster.cut()
  await cluster.clock.advance(1000)
  cluster.intercept = () => undefined
  cluster.create(flannelNode(3))
  await cluster.clock.advance(WATCH_SILENCE_MS + 1000)
  expect(seen()).toEqual([TWO, 'disconnected', THREE])
})

test('reads events that arrive a character at a time', async () => {
  const { cluster, seen } = await watching()
  const body = new PassThrough()
  cluster.intercept = () => ({ status: 200, body })
  cluster.cut()
  const object = cluster.admin('POST', 'nodes', flannelNode(3))
  for (const character of `${JSON.stringify({ type: 'ADDED', object })}\n`) {
    body.write(character)
    await cluster.clock.advance(1000)
  }
  expect(seen()).toEqual([TWO, THREE])
})

test.each([0, 0.999])(
  'makes at most 12 requests in a minute of outage, then has one stream (random %d)',
  async (random) => {
    const { cluster, seen } = await watching()
    cluster.random = () => random
    cluster.setOutage(true)
    await cluster.clock.advance(60_000)
    expect(cluster.requests.length).toBeLessThanOrEqual(12)
    cluster.setOutage(false)
    await cluster.clock.advance(MAX_PAUSE_MS)
    expect([cluster.model.openWatches, seen()]).toEqual([1, [TWO, 'disconnected', TWO]])
  },
)

const status = (code: number) => JSON.stringify({ kind: 'Status', code, message: 'no' })

test.each([
  ['an end at once', 200, '', null],
  ['a 410 each time', 200, `{"type":"ERROR","object":${status(410)}}\n`, /failed to watch nodes \(410/],
  ['a 500 as an event', 200, `{"type":"ERROR","object":${status(500)}}\n`, /failed to watch nodes \(500/],
  ['a 429', 429, status(429), /too busy to watch nodes \(429/],
  ['a page of a proxy', 502, '<html>', /HTTP status 502/],
  ['text', 200, 'hello\n', /not an object of the Kubernetes API/],
  ['an event without a Node', 200, '{"type":"DELETED","object":null}\n', /not an object of the Kubernetes API/],
])('slows down and keeps its leases when every stream gets %s', async (_, code, text, reason) => {
  const { cluster, news } = await watching()
  cluster.intercept = (request) => (isWatch(request) ? answerOf(code, text) : undefined)
  cluster.cut()
  await cluster.clock.advance(60_000)
  expect(cluster.requests.filter(isWatch).length).toBeLessThanOrEqual(12)
  expect(news.map(subnetsOf).filter((seen) => seen !== 'disconnected')).not.toContainEqual([])
  const errors = news.flatMap((one) => (one.type === 'disconnected' ? one.error.message : []))
  expect(errors.slice(0, 1)).toEqual(reason === null ? [] : [expect.stringMatching(reason)])
})

const busy = (retryAfter: string, code = 429) => ({
  ...answerOf(code, 'Too many requests, please try again later.\n'),
  retryAfter,
})

test.each([
  [429, '20'],
  [503, '20'],
  [429, 'Thu, 01 Jan 2026 00:00:41 GMT'],
])('waits as a %i with Retry-After: %s tells, and continues its watch without a listing', async (code, retryAfter) => {
  const { cluster, news, seen } = await watching()
  cluster.intercept = () => (cluster.requests.length === 1 ? busy(retryAfter, code) : undefined)
  cluster.cut()
  cluster.create(flannelNode(3))
  await cluster.clock.advance(19_900)
  expect(cluster.verbs).toEqual(['watch'])
  expect(news.at(-1)).toMatchObject({
    error: { message: expect.stringContaining(`nodes (${code}: Too many requests`) },
  })
  await cluster.clock.advance(5000)
  expect([cluster.verbs, seen().at(-1)]).toEqual([['watch', 'watch'], THREE])
})

test('a short wait is no outage, and a long series of them causes no listing', async () => {
  const { cluster, seen } = await watching()
  cluster.intercept = () => busy('1')
  cluster.cut()
  await cluster.clock.advance(3000)
  expect(seen()).toEqual([TWO])
  await cluster.clock.advance(60_000)
  expect([new Set(cluster.verbs), seen()]).toEqual([new Set(['watch']), [TWO, 'disconnected']])
})

test('lists when the server has not reached its resourceVersion', async () => {
  const { cluster } = await watching()
  cluster.intercept = () => (cluster.requests.length === 1 ? busy('1', 504) : undefined)
  cluster.cut()
  await cluster.clock.advance(2000)
  expect(cluster.verbs).toEqual(['watch', 'list', 'watch'])
})

test('a call is repeated after a short wait, and none is sent before a long wait is over', async () => {
  const cluster = new MemoryCluster()
  cluster.create(flannelNode(1))
  const answers = [busy('1'), undefined, busy('30')]
  cluster.intercept = () => answers.shift()
  const store = cluster.open('node1')
  const read = async (waitMs: number) => {
    const result = store.readAssignment().then(({ nodeName }) => nodeName, String)
    await cluster.clock.advance(waitMs)
    return [await result, cluster.requests.length]
  }
  const tooBusy = expect.stringContaining('is too busy to get nodes')
  expect([await read(1000), await read(10_000), await read(20_000), await read(0)]).toEqual([
    ['node1', 2],
    [tooBusy, 3],
    [tooBusy, 3],
    ['node1', 4],
  ])
})

test("the first listing comes from the server's cache, and may be longer than any object", async () => {
  const cluster = new MemoryCluster()
  const images = [{ names: ['x'.repeat(1_000_000)] }]
  cluster.create(...Array.from({ length: 20 }, (_, index) => ({ ...flannelNode(index + 1), status: { images } })))
  const body = new PassThrough()
  cluster.intercept = () => (cluster.requests.length === 1 ? { status: 200, body } : undefined)
  const { news } = collectNews(cluster.open('node1'))
  for (const part of JSON.stringify(cluster.admin('GET', 'nodes')).split(/(?="images")/)) {
    body.write(part)
    await cluster.clock.advance(0)
  }
  body.end()
  await cluster.clock.advance(0)
  expect([cluster.requests[0]!.path, subnetsOf(news[0])?.length]).toEqual([
    expect.stringMatching(/resourceVersion=0$/),
    20,
  ])
})

test('reports a listing of several pages only when it is complete', async () => {
  const { cluster, news } = await watching()
  cluster.cut()
  for (let index = 0; index < 600; index++) {
    const bytes = `${index >> 8}.${index & 255}`
    cluster.create(
      nodeObject(`n${index}`, [`10.${bytes}.0/24`], vxlanAnnotations(`198.18.${bytes}`, '0a:00:00:00:00:01')),
    )
  }
  cluster.model.forgetEvents()
  cluster.intercept = () => (cluster.requests.length === 3 ? answerOf(410, status(410)) : undefined)
  await cluster.clock.advance(5000)
  expect(cluster.verbs).toEqual(['watch', ...Array(5).fill('list'), 'watch'])
  expect(news.map((one) => subnetsOf(one)?.length)).toEqual([1, 601])
})

test('a 404 of a proxy does not mean that the Node is gone', async () => {
  const cluster = new MemoryCluster()
  cluster.intercept = () => answerOf(404, 'not found')
  await expect(cluster.open('node1').readAssignment()).rejects.toMatchObject({ code: 'store-unreadable' })
})

test('names the scheme when the server expects TLS', async () => {
  const cluster = new MemoryCluster()
  cluster.intercept = () => answerOf(400, 'Client sent an HTTP request to an HTTPS server.\n')
  await expect(cluster.open('node1').readAssignment()).rejects.toMatchObject({
    remedy: expect.stringContaining('https://'),
  })
})
