// Whom `bench serve` admits, and what it takes from a client.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { inOneLine } from '../../../../src/base/errors.ts'
import { TunnelClient } from '../../../../src/bench/two-machines/client.ts'
import { greeting, newBenchSecret, proofOfSecret } from '../../../../src/bench/two-machines/protocol.ts'
import { TunnelServer } from '../../../../src/bench/two-machines/server.ts'

const HOST = '127.0.0.1'
const BUILD = { verb: 'build', path: 'ours', linkMtuBytes: 1500 }

async function startServer() {
  const stop = new AbortController()
  const { signal } = stop
  const secret = newBenchSecret()
  const tunnels = { build: vi.fn(), removeAll: vi.fn() }
  const { port } = await new Promise((onListening) => {
    const serving = new TunnelServer({ secret, tunnels, signal, onListening, report() {} }).serve({
      host: HOST,
      port: 0,
    })
    onTestFinished(() => {
      stop.abort()
      return serving
    })
  })
  return {
    secret,
    tunnels,
    join: (typed = secret) => TunnelClient.connect({ host: HOST, port }, { secret: typed, roundSeconds: 1, signal }),
    send: (...lines) => text(connect(port, HOST).end(lines.map((line) => `${line}\n`).join(''))),
  }
}

test('a client with the secret gets a tunnel to its own address, which ends with its connection', async () => {
  const { join, secret, tunnels } = await startServer()
  const client = await join(secret.toUpperCase().replaceAll('-', ''))
  await client.ask({ ...BUILD, peer: '127.0.0.9' })
  expect(tunnels.build).toHaveBeenCalledExactlyOnceWith('ours', { role: 'server', local: HOST, peer: HOST }, 1500)
  expect(tunnels.removeAll).not.toHaveBeenCalled()
  await client.close()
  expect(tunnels.removeAll).toHaveBeenCalledOnce()
})

test('a wrong secret, an old proof, another version and another protocol are refused, and change nothing', async () => {
  const { join, send, secret, tunnels } = await startServer()
  const build = JSON.stringify(BUILD)
  await expect(join(newBenchSecret())).rejects.toThrow('127.0.0.1: the secret is wrong')
  const [first] = (await send(greeting())).split('\n')
  const begin = JSON.stringify({
    verb: 'begin',
    proof: proofOfSecret(secret, JSON.parse(first).value),
    roundSeconds: 1,
  })
  expect(await send(greeting(), begin, build)).toContain('the secret is wrong')
  expect(await send(greeting(), build, build)).toContain('the secret is wrong')
  expect(await send('tunnels 9.9.9', build)).toContain('and the client 9.9.9. Install the same version')
  expect(await send('iperf3-0')).toContain('only clients that use --to')
  expect(await send('x'.repeat(200_000))).toContain('more than 16384 characters')
  expect(tunnels.build).not.toHaveBeenCalled()
  expect(tunnels.removeAll).not.toHaveBeenCalled()
})

test('a second client is refused until the first has ended', async () => {
  const { join, tunnels } = await startServer()
  const first = await join()
  await expect(join()).rejects.toThrow('the server is busy with a benchmark for 127.0.0.1')
  await expect(join()).rejects.toThrow('the server is busy')
  await first.ask(BUILD)
  expect(tunnels.removeAll).not.toHaveBeenCalled()
  await first.close()
  await (await join()).close()
})

test('an admitted client can name nothing outside the tables', async () => {
  const { join, tunnels } = await startServer()
  const client = await join()
  const requests = [
    { verb: 'constructor' },
    { ...BUILD, path: '../other' },
    { ...BUILD, linkMtuBytes: '1500 up' },
    { verb: 'start', path: 'bare', responder: 'true' },
    { verb: 'start', path: 'toString', responder: 'iperf3-0' },
  ]
  for (const request of requests)
    await expect(client.ask(request)).rejects.toThrow(/not a valid request|MTU of the link/)
  expect(tunnels.build).not.toHaveBeenCalled()
  await client.close()
})

test('another program on the port is named as such', async () => {
  const server = createServer((socket) => socket.on('data', () => socket.write('hello\n')))
  onTestFinished(() => void server.close())
  await once(server.listen(0, HOST), 'listening')
  const options = { secret: 'any', roundSeconds: 1, signal: new AbortController().signal }
  const error = await TunnelClient.connect({ host: HOST, port: server.address().port }, options).catch(inOneLine)
  expect(error).toMatch(/is not a benchmark server.*`flannelette bench serve`/)
})
