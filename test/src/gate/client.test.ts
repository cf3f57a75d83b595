// The limits of one certificate.
import { Socket } from 'node:net'
import { expect, test } from 'vitest'
import { Client, type ClientKind, newCommons } from '../../../src/gate/client.ts'
import { settle, VirtualClock } from '../../support/host/virtual-clock.ts'

const KIB = 1024
const EXHAUSTED = expect.objectContaining({ kind: 'exhausted' })

function newGate() {
  const clock = new VirtualClock()
  const commons = newCommons(clock)
  return { clock, newClient: (kind: ClientKind = 'host') => new Client(kind, '7', commons, clock) }
}

test('closes the oldest of 33 connections of a host, and does not count a closed one', async () => {
  const client = newGate().newClient()
  const sockets = Array.from({ length: 34 }, () => new Socket())
  for (const socket of sockets.slice(0, 32)) client.addConnection(socket)
  sockets[5]!.destroy()
  await settle()
  for (const socket of sockets.slice(32)) client.addConnection(socket)
  expect(sockets.flatMap(({ destroyed }, index) => (destroyed ? [index] : []))).toEqual([0, 5])
  client.closeConnections()
  expect(sockets.filter(({ destroyed }) => !destroyed)).toEqual([])
})

test.each([
  ['host', 64],
  ['token', 1024],
] as const)('gives a %s %i open calls, and frees the place of one that fails', async (kind, limit) => {
  const client = newGate().newClient(kind)
  for (let call = 1; call < limit; call++) void client.serve(() => new Promise(() => {}))
  const last = client.serve(() => Promise.reject(new Error('reset')))
  await expect(client.serve(async () => {})).rejects.toEqual(EXHAUSTED)
  await expect(last).rejects.toThrow('reset')
  await expect(client.serve(async () => {})).resolves.toBeUndefined()
})

test('limits the open calls of all hosts together, and leaves each of them eight', async () => {
  const { newClient } = newGate()
  let end = (): void => {}
  const ended = new Promise<void>((resolve) => {
    end = resolve
  })
  const open = (client: Client, count: number) => Array.from({ length: count }, () => client.serve(() => ended))
  const calls = Array.from({ length: 64 }, () => open(newClient(), 8 + 32)).flat()
  const late = newClient()
  calls.push(...open(late, 8), ...open(newClient('root'), 10))
  await expect(late.serve(async () => {})).rejects.toEqual(EXHAUSTED)
  end()
  await Promise.all(calls)
  await expect(Promise.all(open(late, 64))).resolves.toHaveLength(64)
})

test('lets a daemon answer while others use all open calls, and delay its reads of the network', async () => {
  const { newClient } = newGate()
  const endless = () => new Promise<void>(() => {})
  const others = Array.from({ length: 64 }, () => newClient())
  for (const other of others) for (let call = 0; call < 64; call++) other.serve(endless).catch(() => {})
  const daemon = newClient()
  daemon.countTraffic(70 * KIB * KIB, 'network')
  for (let watch = 0; watch < 2; watch++) void daemon.serve(endless)
  for (let read = 0; read < 3; read++) void daemon.serve(() => daemon.sendInTurn(endless, 'network'))
  await expect(daemon.serve(() => daemon.sendInTurn(async () => {}))).resolves.toBeUndefined()
})

test('delays the call of a client in debt until that is paid, and no call of another', async () => {
  const { clock, newClient } = newGate()
  const [greedy, modest] = [newClient(), newClient()]
  const served: string[] = []
  greedy.countTraffic(65 * KIB * KIB)
  void greedy.serve(async () => void served.push('greedy'))
  void modest.serve(async () => void served.push('modest'))
  await clock.advance(2000)
  expect(served).toEqual(['modest'])
  await clock.advance(10)
  expect(served).toEqual(['modest', 'greedy'])
})

test('lets flanneld make a call for each of 5,000 leases without a delay', async () => {
  const { clock, newClient } = newGate()
  const client = newClient()
  await clock.finish(Promise.all(Array.from({ length: 5000 }, () => client.awaitTurn())))
  expect(clock.bootMs()).toBe(new VirtualClock().bootMs())
})

test('refuses the writes of a host past its budget, and charges nothing for a refused one', async () => {
  const { clock, newClient } = newGate()
  const client = newClient()
  client.countWrite(256 * KIB)
  await clock.advance(3000)
  expect(() => client.countWrite(KIB)).toThrow(EXHAUSTED)
  newClient().countWrite(KIB)
  await clock.advance(1000)
  client.countWrite(KIB)
  expect(() => client.countWrite(1)).toThrow(EXHAUSTED)
})

test('limits the writes of all hosts together, but leaves each a reserve', async () => {
  const { clock, newClient } = newGate()
  for (let host = 0; host < 256; host++) newClient().countWrite(256 * KIB)
  const late = newClient()
  late.countWrite(8 * KIB)
  expect(() => late.countWrite(KIB)).toThrow(EXHAUSTED)
  await clock.advance(1000)
  expect(() => late.countWrite(KIB)).not.toThrow()
})

test('gives a host 20 requests to the keeper and then one a minute, and root any number', async () => {
  const { clock, newClient } = newGate()
  const [host, root] = [newClient(), newClient('root')]
  for (let request = 0; request < 20; request++) host.countKeeperRequest()
  expect(() => host.countKeeperRequest()).toThrow(EXHAUSTED)
  await clock.advance(60_001)
  host.countKeeperRequest()
  expect(() => host.countKeeperRequest()).toThrow(EXHAUSTED)
  for (let request = 0; request < 5000; request++) root.countKeeperRequest()
})

test('refuses the 33rd watch until a stream has ended', () => {
  const client = newGate().newClient()
  for (let watch = 0; watch < 32; watch++) client.addWatch()
  expect(() => client.addWatch()).toThrow(expect.objectContaining({ kind: 'unavailable' }))
  client.removeWatches(1)
  expect(() => client.addWatch()).not.toThrow()
})

test('sends the calls of a client one after the other, also past one to which etcd does not respond', async () => {
  const { clock, newClient } = newGate()
  const client = newClient()
  const sent: string[] = []
  void client.sendInTurn(() => new Promise(() => sent.push('silent')))
  void client.sendInTurn(async () => client.countTraffic(65 * KIB * KIB))
  void client.sendInTurn(async () => sent.push('after a large response'))
  await clock.advance(3900)
  expect(sent).toEqual(['silent'])
  await clock.advance(200)
  expect(sent).toEqual(['silent', 'after a large response'])
})

test('slows a client down that invents tokens, and not one that uses those of its logins', async () => {
  const { clock, newClient } = newGate()
  const [inventing, honest] = [newClient(), newClient()]
  for (let index = 0; index < 100; index++) {
    inventing.countToken(`a.${index}`)
    honest.noteToken(`b.${index}`)
    honest.countToken(`b.${index}`)
  }
  const served: string[] = []
  void inventing.serve(async () => void served.push('inventing'))
  void honest.serve(async () => void served.push('honest'))
  await clock.advance(60_000)
  expect(served).toEqual(['honest'])
})
