// Processes as /proc shows them: identity, network namespace, and the right to change the network.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { expect, test } from 'vitest'
import {
  endProcesses,
  hasEnded,
  identify,
  isAlive,
  mayConfigureNetwork,
  sharesNetwork,
  signal,
} from '../../../src/host/process.ts'

/** Starts a process that sleeps, after the shell has run `setup`. */
async function sleeper(setup = ':') {
  const child = spawn('bash', ['-c', `${setup}; echo ready; exec sleep 60`])
  await once(child.stdout, 'data')
  return identify(child.pid!)!
}

test('a process is alive until it ends', async () => {
  const process = await sleeper()
  expect(isAlive(process)).toBe(true)
  await endProcesses([process], 2_000)
  expect(isAlive(process)).toBe(false)
})

test('another process with the same pid gets no signal', async () => {
  const process = await sleeper()
  const earlier = { ...process, startTicks: process.startTicks - 1 }
  expect(isAlive(earlier)).toBe(false)
  expect(signal(earlier, 'SIGKILL')).toBe(false)
  expect(isAlive(process)).toBe(true)
  await endProcesses([process], 2_000)
})

test('a process that ignores SIGTERM is killed', async () => {
  const process = await sleeper('trap "" TERM')
  await endProcesses([process], 100)
  expect(isAlive(process)).toBe(false)
})

test('a pid that no process has is no process', () => {
  expect(identify(2 ** 30)).toBeNull()
})

test('a process that lives shares this network and has not ended', () => {
  expect([sharesNetwork(process.ppid), hasEnded(process.ppid)]).toEqual([true, false])
})

test('a process that has ended is not reported in another network', () => {
  const { pid } = spawnSync('true')
  expect([sharesNetwork(pid), hasEnded(pid)]).toEqual([true, true])
})

const ALL = '000001ffffffffff'
const ALL_BUT = '000001ffffffefff'
const NONE = '0000000000000000'
const ONLY = '0000000000001000'
const status = (uid: number, effective: string, ambient = NONE) =>
  `Name:\tnode\nUid:\t1000\t${uid}\t0\t0\nCapInh:\t${ALL}\nCapEff:\t${effective}\nCapBnd:\t${ALL}\nCapAmb:\t${ambient}\n`

test.each([
  ['by root', status(0, ALL), true],
  ['by root with this capability alone', status(0, ONLY), true],
  ['by root without it', status(0, ALL_BUT), false],
  ['by another user that passes it on', status(1000, ONLY, ONLY), true],
  ['by another user whose programs do not get it', status(1000, ONLY), false],
  ['by another user without it', status(1000, NONE), false],
  ['where the text does not say', 'Name:\tnode\n', true],
])('the network may be changed %s', (_, text, expected) => {
  expect(mayConfigureNetwork(text)).toBe(expected)
})
