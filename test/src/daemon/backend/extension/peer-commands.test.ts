// Which command runs next for a peer, after each outcome of the previous one.
import { beforeEach, expect, test } from 'vitest'
import { PeerCommands, type PeerEvent } from '../../../../../src/daemon/backend/extension/peer-commands.ts'
import { settle, VirtualClock } from '../../../../support/host/virtual-clock.ts'

let clock: VirtualClock
let commands: PeerCommands<string>
let started: string[]
let events: PeerEvent[]
/** Commands that run, such as `add a1`: a peer is a word here, and its command waits for `end`. */
const running = new Map<string, (failure: string | null) => void>()

beforeEach(() => {
  clock = new VirtualClock()
  started = []
  events = []
  running.clear()
  const run = (what: string) => (peer: string) => {
    started.push(`${what} ${peer}`)
    return new Promise<string | null>((resolve) => running.set(`${what} ${peer}`, resolve))
  }
  const work = { add: run('add'), remove: run('remove'), report: (event: PeerEvent) => void events.push(event) }
  commands = new PeerCommands<string>(work, clock, (a, b) => a === b)
})

async function want(peers: Record<string, string>) {
  commands.want(new Map(Object.entries(peers)))
  await settle()
}

async function end(command: string, failure: string | null = null) {
  running.get(command)?.(failure)
  expect(running.delete(command), `${command} runs`).toBe(true)
  await settle()
}

test('peers of the start are added, and are pending until that has succeeded', async () => {
  await want({ a: 'a1', b: 'b1' })
  expect(started).toEqual(['add a1', 'add b1'])
  expect(commands.pending.size).toBe(2)
  await end('add b1')
  expect(commands.pending.size).toBe(1)
  await end('add a1')
  expect(commands.pending.size).toBe(0)
})

test('the same set again runs nothing; a peer that has left is removed', async () => {
  await want({ a: 'a1', b: 'b1' })
  await end('add a1')
  await end('add b1')
  await want({ a: 'a1', b: 'b1' })
  await want({ b: 'b1' })
  expect(started).toEqual(['add a1', 'add b1', 'remove a1'])
  await end('remove a1')
  expect(commands.pending.size).toBe(0)
})

test('a peer that changed is removed with its previous data and added with the new data', async () => {
  await want({ a: 'a1' })
  await end('add a1')
  await want({ a: 'a2' })
  expect(started.slice(1)).toEqual(['remove a1'])
  await end('remove a1')
  expect(started.slice(1)).toEqual(['remove a1', 'add a2'])
})

test('a failure is reported and tried again with back-off, and delays no other peer', async () => {
  await want({ a: 'a1', b: 'b1' })
  await end('add b1')
  await end('add a1', 'exit code 1')
  expect(events).toEqual([{ peer: 'a', what: 'add', failure: 'exit code 1', failures: 1, givenUp: false }])
  expect(commands.pending.size).toBe(1)
  await clock.advance(499)
  expect(started.filter((one) => one === 'add a1')).toHaveLength(1)
  await clock.advance(1)
  await end('add a1', 'exit code 1')
  await clock.advance(999)
  expect(started.filter((one) => one === 'add a1')).toHaveLength(2)
  await clock.advance(1)
  await end('add a1')
  expect(events.at(-1)).toEqual({ peer: 'a', what: 'add', failure: null, failures: 2, givenUp: false })
  expect(commands.pending.size).toBe(0)
})

test('a pending peer is reported with its last command and its outcome', async () => {
  const pendingA = () => commands.pending.get('a')
  await want({ a: 'a1', b: 'b1' })
  await end('add b1')
  expect([...commands.pending.keys()]).toEqual(['a'])
  expect(pendingA()).toEqual({ peer: 'a1', what: 'add', failure: null, failures: 0 })
  await end('add a1', 'exit code 1')
  await clock.advance(500)
  await end('add a1', 'exit code 3')
  expect(pendingA()).toEqual({ peer: 'a1', what: 'add', failure: 'exit code 3', failures: 2 })
  await want({ a: 'a2', b: 'b1' })
  expect(pendingA()).toEqual({ peer: 'a2', what: 'remove', failure: null, failures: 0 })
  await end('remove a1')
  await end('add a2')
  expect(commands.pending.size).toBe(0)
})

test('the longest pause is a minute', async () => {
  await want({ a: 'a1' })
  for (let failures = 1; failures <= 10; failures++) {
    await end('add a1', 'no')
    await clock.advance(60_000)
    expect(started).toHaveLength(failures + 1)
  }
})

test('a change during a command takes effect when the command has ended', async () => {
  await want({ a: 'a1' })
  await want({ a: 'a2' })
  await want({})
  await want({ a: 'a3' })
  expect(started).toEqual(['add a1'])
  await end('add a1')
  await end('remove a1')
  await end('add a3')
  expect(started).toEqual(['add a1', 'remove a1', 'add a3'])
  expect(commands.pending.size).toBe(0)
})

test('a change of a peer ends the delay after an earlier failure', async () => {
  await want({ a: 'a1' })
  await end('add a1', 'no')
  await want({ a: 'a2' })
  await end('remove a1')
  expect(started.at(-1)).toBe('add a2')
})

test('a removal that keeps failing is given up, and the changed peer is added', async () => {
  await want({ a: 'a1' })
  await end('add a1')
  await want({ a: 'a2' })
  for (let attempt = 1; attempt <= 4; attempt++) {
    await end('remove a1', 'no such route')
    await clock.advance(60_000)
  }
  expect(events.map(({ failures }) => failures)).toEqual([1, 2, 3, 4])
  expect(events.map(({ givenUp }) => givenUp)).toEqual([false, false, false, true])
  expect(started.at(-1)).toBe('add a2')
})

test('at most sixteen commands run at the same time', async () => {
  await want(Object.fromEntries(Array.from({ length: 40 }, (_, index) => [`p${index}`, `p${index}`])))
  expect(started).toHaveLength(16)
  await end('add p3')
  await end('add p7', 'no')
  expect(started).toHaveLength(18)
})

test('of the peers of an earlier run, those that left are removed, those that stay are added, and those that changed are both', async () => {
  commands.recall(new Map(Object.entries({ stays: 's1', leaves: 'l1', changes: 'c1' })))
  await settle()
  expect(started).toEqual([])
  await want({ stays: 's1', changes: 'c2', comes: 'n1' })
  expect([...started].sort()).toEqual(['add n1', 'add s1', 'remove c1', 'remove l1'])
  expect(commands.pending.size).toBe(3)
  await end('remove c1')
  await end('remove l1')
  for (const add of ['add s1', 'add c2', 'add n1']) await end(add)
  await want({ stays: 's1', changes: 'c2', comes: 'n1' })
  expect([started.length, commands.pending.size]).toEqual([5, 0])
})

test('a removal of a peer of an earlier run that runs, or waits for a retry, is not started twice', async () => {
  commands.recall(new Map([['leaves', 'l1']]))
  await want({})
  await want({ comes: 'n1' })
  await end('remove l1', 'exit code 2')
  await want({})
  expect(started.filter((one) => one === 'remove l1')).toHaveLength(1)
  await clock.advance(500)
  await end('remove l1')
  await clock.advance(120_000)
  expect(started.filter((one) => one === 'remove l1')).toHaveLength(2)
})

test('a peer of an earlier run that is back before its removal has ended is added after it', async () => {
  commands.recall(new Map([['a', 'a1']]))
  await want({})
  await want({ a: 'a1' })
  await end('remove a1')
  await end('add a1')
  expect(started).toEqual(['remove a1', 'add a1'])
})

test('removeAll removes the peers of an earlier run as well', async () => {
  commands.recall(new Map([['a', 'a1']]))
  const failures = commands.removeAll()
  await settle()
  await end('remove a1')
  expect([await failures, started]).toEqual([new Map(), ['remove a1']])
})

test('removeAll removes all peers, also those whose add has failed, and runs nothing afterwards', async () => {
  await want({ a: 'a1', b: 'b1' })
  await end('add a1')
  await end('add b1', 'no')
  const failures = commands.removeAll()
  await settle()
  expect(started.slice(2)).toEqual(['remove a1', 'remove b1'])
  await end('remove a1')
  await end('remove b1', 'gone')
  expect(await failures).toEqual(new Map([['b', 'gone']]))
  await clock.advance(120_000)
  expect(started).toHaveLength(4)
})

test('removeAll waits for a command that runs, and removes its peer afterwards', async () => {
  await want({ a: 'a1', b: 'b1' })
  await end('add b1')
  await want({ a: 'a1' })
  const failures = commands.removeAll()
  await settle()
  expect(started).toEqual(['add a1', 'add b1', 'remove b1'])
  await end('remove b1')
  await end('add a1')
  expect(started.slice(3)).toEqual(['remove a1'])
  await end('remove a1')
  expect([await failures, started.length]).toEqual([new Map(), 4])
})

test('removeAll starts no command that was waiting, and removes no peer that was never added', async () => {
  await want(Object.fromEntries(Array.from({ length: 20 }, (_, index) => [`p${index}`, `p${index}`])))
  const failures = commands.removeAll()
  await settle()
  for (let index = 0; index < 16; index++) await end(`add p${index}`)
  for (let index = 0; index < 16; index++) await end(`remove p${index}`)
  expect([await failures, started.length]).toEqual([new Map(), 32])
})
