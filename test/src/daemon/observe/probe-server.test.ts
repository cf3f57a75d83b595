// /healthz, /readyz and /metrics: status codes and bodies, on the configured listeners.
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { SharedDescriptors } from '../../../../src/base/shared-descriptors.ts'
import { type Listener, listenersOf, ProbeServer } from '../../../../src/daemon/observe/probe-server.ts'
import type { Health } from '../../../../src/model/status/daemon-status.ts'

const HERE = '127.0.0.1'
const GOOD: Health = { live: true, ready: true, checks: [{ name: 'lease', ok: true, about: 'held' }], notes: [] }
const STARTING: Health = {
  live: true,
  ready: false,
  notes: ['the store is away'],
  checks: [
    { name: 'event-loop', ok: true, about: 'in time' },
    { name: 'lease', ok: false, about: 'none yet' },
  ],
}

async function listen(health: Health, listener: Partial<Listener> = {}) {
  const server = new ProbeServer({
    listeners: [{ host: HERE, port: 0, metrics: true, ...listener }],
    health: () => health,
    metrics: async () => ({ type: 'text/plain; version=0.0.4', text: 'a 1\n' }),
  })
  await server.start()
  onTestFinished(() => server.stop())
  return server.ports[0]!
}

async function serve(health: Health, listener: Partial<Listener> = {}) {
  const port = await listen(health, listener)
  return async (path: string, method = 'GET') => {
    const response = await fetch(`http://${HERE}:${port}${path}`, { method })
    return { status: response.status, body: await response.text(), type: response.headers.get('content-type') }
  }
}

test('a ready node answers 200 with the text of flannel, to any method', async () => {
  const ask = await serve(GOOD)
  expect(await ask('/healthz')).toMatchObject({ status: 200, body: 'flanneld is running\n' })
  expect(await ask('/readyz')).toMatchObject({ status: 200, body: 'flanneld is ready\n' })
  expect(await ask('/healthz', 'POST')).toMatchObject({ status: 200 })
  expect(await ask('/healthz', 'HEAD')).toMatchObject({ status: 200, body: '' })
})

test('a node that is not ready answers 503 with the failed check', async () => {
  const ask = await serve(STARTING)
  expect(await ask('/readyz')).toMatchObject({
    status: 503,
    body: 'flanneld is not ready yet\n[-] lease: none yet\n[!] the store is away\n',
  })
  expect(await ask('/healthz')).toMatchObject({ status: 200, body: 'flanneld is running\n' })
})

test('?verbose lists all checks, ?format=json as JSON', async () => {
  const ask = await serve(STARTING)
  expect((await ask('/readyz?verbose')).body).toContain('[+] event-loop: in time\n[-] lease: none yet\n')
  const { body, status } = await ask('/readyz?format=json')
  expect(status).toBe(503)
  expect(JSON.parse(body)).toMatchObject({ status: 'flanneld is not ready yet', ready: false, checks: STARTING.checks })
})

test('a main thread that hangs fails /healthz and /readyz', async () => {
  const ask = await serve({ ...STARTING, live: false })
  expect((await ask('/healthz')).status).toBe(503)
  expect((await ask('/readyz')).status).toBe(503)
})

test('metrics are served by their listener only', async () => {
  expect(await (await serve(GOOD))('/metrics')).toEqual({
    status: 200,
    body: 'a 1\n',
    type: 'text/plain; version=0.0.4',
  })
  expect(await (await serve(GOOD, { metrics: false }))('/metrics')).toMatchObject({ status: 404 })
  expect(await (await serve(GOOD))('/')).toMatchObject({ status: 404 })
})

test('health and metrics share a listener if they have the same address', () => {
  const health = { host: '0.0.0.0', port: 8081 }
  const metrics = { host: HERE, port: 9401 }
  expect(listenersOf(null, null)).toEqual([])
  expect(listenersOf(health, null)).toEqual([{ ...health, metrics: false }])
  expect(listenersOf(null, metrics)).toEqual([{ ...metrics, metrics: true }])
  expect(listenersOf(health, metrics)).toEqual([
    { ...health, metrics: false },
    { ...metrics, metrics: true },
  ])
  expect(listenersOf(metrics, metrics)).toEqual([{ ...metrics, metrics: true }])
})

test('a port in use fails the start, with a remedy', async () => {
  const other = createServer()
  await new Promise<void>((resolve) => other.listen(0, HERE, resolve))
  onTestFinished(() => void other.close())
  const { port } = other.address() as { port: number }
  await expect(serve(GOOD, { port })).rejects.toMatchObject({
    code: 'port-busy',
    remedy: expect.stringContaining('--healthz-port'),
  })
})

test.each([null, 'node1.example.org:9401', 'flannelette.kube-flannel.svc.', '192.0.2.1:8081', '[::1]'])(
  'probes and metrics answer under the Host header %s',
  async (host) => {
    const port = await listen(GOOD)
    for (const path of ['/healthz', '/readyz', '/metrics']) {
      const socket = connect(port, HERE)
      socket.write(`GET ${path} HTTP/1.0\r\n${host === null ? '' : `Host: ${host}\r\n`}\r\n`)
      expect(await text(socket), path).toContain('HTTP/1.1 200 ')
    }
  },
)

test.for(['0.0.0.0', '::'])('the wildcard address %s serves both families, as in flanneld', async (host, context) => {
  if (!networkInterfaces().lo?.some(({ address }) => address === '::1')) context.skip('loopback has no IPv6 address')
  const port = await listen(GOOD, { host })
  for (const address of [HERE, '[::1]']) expect((await fetch(`http://${address}:${port}/healthz`)).status).toBe(200)
})

test('the wildcard address serves IPv4 where the IPv6 socket is refused', async (context) => {
  if (!networkInterfaces().lo?.some(({ address }) => address === '::1')) context.skip('loopback has no IPv6 address')
  const other = createServer()
  await new Promise<void>((resolve) => other.listen(0, '::1', resolve))
  onTestFinished(() => void other.close())
  const { port } = other.address() as { port: number }
  expect((await (await serve(GOOD, { host: '0.0.0.0', port }))('/healthz')).status).toBe(200)
})

test('a port that may be awaited is reported once, is not offered to a successor, and serves when it is free', async () => {
  const other = createServer()
  await new Promise<void>((resolve) => other.listen(0, HERE, resolve))
  onTestFinished(() => void other.close())
  const { port } = other.address() as { port: number }
  const codes: string[] = []
  const server = new ProbeServer({
    listeners: [{ host: HERE, port, metrics: false }],
    health: () => GOOD,
    metrics: () => expect.unreachable(),
    onBusy: ({ code }) => void codes.push(code),
  })
  const shared = new SharedDescriptors()
  const offered = () => [...shared.offered().values()].flat()
  await server.start(shared)
  onTestFinished(() => server.stop())
  expect(offered()).toEqual([])
  other.close()
  await expect.poll(offered).toHaveLength(1)
  expect([(await fetch(`http://${HERE}:${port}/readyz`)).status, codes]).toEqual([200, ['port-busy']])
})
