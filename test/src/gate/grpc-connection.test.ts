// What a host pays for its calls. Both connections of the gate are in memory.
import { once } from 'node:events'
import { connect, performServerHandshake, type ServerHttp2Stream } from 'node:http2'
import { duplexPair } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Client, newCommons } from '../../../src/gate/client.ts'
import { encode, Refusal, withPrefix } from '../../../src/gate/grpc.ts'
import { type GateParts, GrpcConnection } from '../../../src/gate/grpc-connection.ts'
import { WATCH } from '../../../src/gate/rights.ts'
import { HOST, OTHER_LEASE, OWN_NAME } from '../../support/gate/rights.ts'
import { settle, VirtualClock } from '../../support/host/virtual-clock.ts'

const MIB = 2 ** 20

function sessionTo(serve: (socket: TLSSocket) => void) {
  const [near, far] = duplexPair()
  serve(far as TLSSocket)
  const session = connect('http://localhost', { createConnection: () => near })
  onTestFinished(() => session.destroy())
  return session
}

function newGate() {
  const clock = new VirtualClock()
  const client = new Client('host', '7', newCommons(clock), clock)
  const atEtcd: ServerHttp2Stream[] = []
  const toEtcd = sessionTo((socket) =>
    performServerHandshake(socket).on('stream', (stream) => atEtcd.push(stream.resume() as ServerHttp2Stream)),
  )
  const parts = {
    keeper: { hosts: new Map([['7', HOST.host]]) },
    etcd: { request: (_, headers) => toEtcd.request(headers) } as Pick<GateParts['etcd'], 'request'>,
    readable: HOST.readable,
  } as unknown as GateParts
  const toGate = sessionTo((socket) => new GrpcConnection(socket, client, parts))
  const open = (path: string, message: Buffer) => {
    const stream = toGate.request({ ':method': 'POST', ':path': path }).on('error', () => {})
    stream.resume().write(message)
    return stream
  }
  return {
    clock,
    client,
    atEtcd,
    toGate,
    open,
    read: (key: string) => open('/etcdserverpb.KV/Range', encode('RangeRequest', { key: Buffer.from(key) })),
    watch: (key: string) => open(WATCH, encode('WatchRequest', { create_request: { key: Buffer.from(key) } })),
  }
}

/** Resolves with how many of its 64 open calls the client has left. */
async function freeCalls(client: Client): Promise<number> {
  await settle()
  const calls = await Promise.allSettled(
    Array.from({ length: 64 }, () => client.serve(async () => {}, AbortSignal.abort())),
  )
  return calls.filter((call) => call.status === 'rejected' && !(call.reason instanceof Refusal)).length
}

test('a refused watch whose status is not read counts as an open call, and is ended after a minute', async () => {
  const { clock, client, atEtcd, toGate, watch } = newGate()
  await new Promise((resolve) => toGate.settings({ initialWindowSize: 0 }, resolve))
  const call = watch(OTHER_LEASE)
  await expect.poll(() => atEtcd.length).toBe(1)
  atEtcd[0]!.respond()
  atEtcd[0]!.write(withPrefix(Buffer.alloc(10)))
  await once(call, 'response')
  const compressed = Buffer.of(1, 0, 0, 0, 0)
  call.write(compressed)
  await expect.poll(() => atEtcd[0]!.closed).toBe(true)
  expect(await freeCalls(client)).toBe(63)
  await clock.advance(60_000)
  await expect.poll(() => call.closed).toBe(true)
  expect(await freeCalls(client)).toBe(64)
})

test.each([
  ['no message', Buffer.alloc(0)],
  ['a part of its message', withPrefix(Buffer.alloc(10)).subarray(0, 7)],
])('a call that sends %s is ended after a minute', async (_, sent) => {
  const { clock, client, open } = newGate()
  const call = open('/etcdserverpb.KV/Range', sent)
  const response = once(call, 'response')
  await expect.poll(() => freeCalls(client)).toBe(63)
  await clock.advance(59_000)
  expect(await freeCalls(client)).toBe(63)
  await clock.advance(1000)
  await expect.poll(() => freeCalls(client)).toBe(64)
  expect((await response)[0]).toMatchObject({ 'grpc-status': '14' })
})

test.each([
  ['read', 'network'],
  ['watch', 'network'],
  ['read', 'own'],
] as const)('a cancelled %s that waits for the account %s frees its open call at once', async (verb, account) => {
  const gate = newGate()
  const { clock, client, atEtcd } = gate
  client.countTraffic(128 * MIB, account)
  const [first, second] = [gate[verb](OTHER_LEASE), gate[verb](OTHER_LEASE), gate[verb](OTHER_LEASE)]
  await expect.poll(() => freeCalls(client)).toBe(61)
  second.destroy()
  await expect.poll(() => freeCalls(client)).toBe(62)
  first.destroy()
  await expect.poll(() => freeCalls(client)).toBe(63)
  expect(atEtcd).toEqual([])
  await clock.advance(130_000)
  await expect.poll(() => atEtcd.length).toBe(1)
})

test('a call that is cancelled before its response is still charged', async () => {
  const { client, atEtcd, read } = newGate()
  const charges = vi.spyOn(client, 'countTraffic')
  const call = read(OTHER_LEASE)
  await expect.poll(() => atEtcd.length).toBe(1)
  call.destroy()
  await expect.poll(() => charges.mock.lastCall).toEqual([MIB / 4, 'network'])
})

test.each(['read', 'watch'] as const)('what others make a host %s delays no call on its own keys', async (verb) => {
  const gate = newGate()
  const { clock, client, atEtcd } = gate
  client.countTraffic(64 * MIB, 'network')
  const first = gate[verb](OTHER_LEASE)
  await expect.poll(() => atEtcd.length).toBe(1)
  atEtcd[0]!.respond()
  atEtcd[0]!.write(withPrefix(Buffer.alloc(1000)))
  await once(first, 'data')

  for (const key of [OTHER_LEASE, OWN_NAME]) {
    gate.read(key)
    gate.watch(key)
  }
  await expect.poll(() => atEtcd.length).toBe(3)
  await clock.advance(1)
  expect(atEtcd).toHaveLength(3)
  await clock.advance(1)
  await expect.poll(() => atEtcd.length).toBe(5)
})

test('watches of the history begin in turn, pay for responses that are not read, and then end', async () => {
  const { clock, atEtcd, toGate, open } = newGate()
  await new Promise((resolve) => toGate.settings({ initialWindowSize: 0 }, resolve))
  const replay = encode('WatchRequest', { create_request: { key: Buffer.from(OTHER_LEASE), start_revision: '1' } })
  const calls = Array.from({ length: 30 }, () => open(WATCH, replay))
  // The beginning of a response of 40 MiB, whose prefix arrives in two parts.
  const prefix = Buffer.of(0, 0x02, 0x80, 0, 0)
  for (const index of [0, 1]) {
    await expect.poll(() => atEtcd.length).toBeGreaterThan(index)
    atEtcd[index]!.respond()
    for (const part of [
      withPrefix(Buffer.alloc(3)),
      prefix.subarray(0, 2),
      prefix.subarray(2),
      Buffer.alloc(200_000),
    ]) {
      atEtcd[index]!.write(part)
      for (let turn = 0; turn < 5; turn++) await settle()
    }
    await clock.advance(250)
  }
  await clock.advance(20_000)
  expect(atEtcd, 'the client is 16 MiB in debt').toHaveLength(2)
  await clock.advance(40_000)
  await expect.poll(() => atEtcd[0]!.closed).toBe(true)
  for (const call of calls) call.destroy()
})
