// The HTTP servers of the daemon answer or disconnect a hostile client, and serve the next one.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, Socket } from 'node:net'
import fc from 'fast-check'
import { expect, onTestFinished, test } from 'vitest'
import { createHttpServer, HTTP_LIMITS, type HttpLimits, type RequestHandler } from '../../../src/base/http-server.ts'
import { rounds } from '../../support/seed.ts'

const HELLO: RequestHandler = (url, response) => void response.end(`hello ${url.pathname}`)

async function serve(answer: RequestHandler, limits: Partial<HttpLimits> = {}) {
  const server = createHttpServer(answer, { ...HTTP_LIMITS, ...limits })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  const { port } = server.address() as { port: number }
  /** Sends bytes, half-closes, and resolves with the response once the server has closed. */
  const send = async (bytes: Buffer | string): Promise<string> => {
    const socket = connect({ port, host: '127.0.0.1' })
    socket.end(bytes)
    return read(socket)
  }
  const clients = () => new Promise((resolve) => server.getConnections((_, count) => resolve(count)))
  return { port, send, clients }
}

async function read(socket: ReturnType<typeof connect>): Promise<string> {
  let text = ''
  socket.on('data', (more) => {
    text += more.toString('latin1')
  })
  socket.on('error', () => {})
  await new Promise((resolve) => socket.on('close', resolve))
  return text
}

const request = (target: string) => `GET ${target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`

test('an invalid path is refused, and the server continues', async () => {
  const { send } = await serve(HELLO)
  for (const target of ['//', 'http://[', '///////', 'http://a:b:c/']) {
    expect(await send(request(target)), target).toContain('400 Bad Request')
  }
  expect(await send(request('*'))).toContain('200 OK')
  expect(await send(request('/x'))).toContain('hello /x')
})

test('the server survives arbitrary bytes', async () => {
  const { send } = await serve(HELLO)
  const target = fc.string({ unit: 'binary-ascii', maxLength: 40 })
  const bytes = fc.oneof(
    target.map((text) => Buffer.from(request(text), 'latin1')),
    fc.uint8Array({ maxLength: 200 }).map((array) => Buffer.from(array)),
  )
  await fc.assert(
    fc.asyncProperty(bytes, async (sent) => void (await send(sent))),
    { numRuns: rounds(200) },
  )
  expect(await send(request('/x'))).toContain('hello /x')
})

test('an answer that fails, at once or later, is a 500 that says why', async () => {
  const failing = await serve((url) => {
    if (url.pathname === '/now') throw new Error('not now')
    return Promise.reject(new Error('not later'))
  })
  expect(await failing.send(request('/now'))).toMatch(/500[\s\S]*not now/)
  expect(await failing.send(request('/later'))).toMatch(/500[\s\S]*not later/)
})

test('a request that does not end is refused', async () => {
  const { port } = await serve(HELLO, { requestMs: 100 })
  const slow = connect({ port, host: '127.0.0.1' })
  slow.write('GET / HTTP/1.1\r\nHost:')
  expect(await read(slow)).toContain('408 Request Timeout')
})

test('a client that does not read its answer is disconnected', async () => {
  const large = Buffer.alloc(32 * 1024 * 1024)
  let asked = 0
  const answer: RequestHandler = (_, response) => {
    asked++
    response.end(large)
  }
  const listener = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void listener.close())
  await once(listener, 'listening')
  const stalled = connect({ port: (listener.address() as AddressInfo).port, host: '127.0.0.1' })
  stalled.on('error', () => {})
  stalled.pause()
  stalled.write(request('/'))
  // The server gets the connection only when the request has arrived, so the limit cannot expire before it.
  const [accepted] = await once(listener, 'connection')
  await expect.poll(() => accepted.readableLength).toBeGreaterThan(0)
  createHttpServer(answer, { ...HTTP_LIMITS, silenceMs: 100 }).emit('connection', accepted)
  await expect.poll(() => asked).toBe(1)
  await expect.poll(() => accepted.destroyed).toBe(true)
  stalled.destroy()
})

/** Opens connections one after another that begin a request and do not end it. */
async function halfOpen(port: number, count: number, localAddress = '127.0.0.1') {
  const sockets = []
  while (sockets.length < count) {
    const socket = connect({ port, host: '127.0.0.1', localAddress }).on('error', () => {})
    await once(socket, 'connect')
    socket.resume().write('GET /held HTTP/1.1\r\n')
    sockets.push(socket)
  }
  return sockets
}

const closed = (sockets: readonly Socket[]) => sockets.map(({ destroyed }) => destroyed)

test('every probe is answered while a client at the same address holds 500 half-open connections', async () => {
  const { port, send, clients } = await serve(HELLO)
  await halfOpen(port, 500)
  for (let probe = 0; probe < 20; probe++) expect(await send(request('/x'))).toContain('hello /x')
  expect(await clients()).toBeLessThanOrEqual(HTTP_LIMITS.connections)
})

test('the client with the most connections loses its oldest ones', async () => {
  const { port } = await serve(HELLO, { connections: 3 })
  const modest = await halfOpen(port, 1)
  const greedy = await halfOpen(port, 4, '127.0.0.2')
  await expect.poll(() => closed([...modest, ...greedy])).toEqual([false, true, true, false, false])
})

test('an idle connection is closed before an older one that is being answered', async () => {
  const { port } = await serve((_, response) => response.flushHeaders(), { connections: 2 })
  const [reader] = await halfOpen(port, 1)
  reader!.write('Host: x\r\n\r\n')
  await once(reader!, 'data')
  const idle = await halfOpen(port, 2)
  await expect.poll(() => closed([reader!, ...idle])).toEqual([false, true, false])
})

test.each(['127.0.0.1', '::1', '::ffff:127.0.0.1'])('remote clients never displace a client at %s', (loopback) => {
  const server = createHttpServer(HELLO, { ...HTTP_LIMITS, connections: 2 })
  const sockets = [loopback, loopback, '192.0.2.7', '2001:db8::1', '192.0.2.9'].map((value) => {
    return Object.defineProperty(new Socket(), 'remoteAddress', { value })
  })
  for (const socket of sockets) server.emit('connection', socket)
  expect(closed(sockets)).toEqual([false, false, true, false, false])
  for (const socket of sockets) socket.destroy()
})
