// When a daemon without a heartbeat counts as hung.
import { spawn } from 'node:child_process'
import { expect, onTestFinished, test } from 'vitest'
import { CHECK_MS, HangDetector } from '../../../../src/daemon/supervisor/hang-detector.ts'
import { activityOf } from '../../../../src/host/process.ts'

/** Returns the seconds until a silent daemon is killed, whose threads have these states and this share of a CPU. */
function secondsToKill(threadStates: string[], cpuShare: number): number {
  let elapsedMs = 0
  const detector = new HangDetector(() => ({ threadStates, cpuMs: elapsedMs * cpuShare }))
  do elapsedMs += CHECK_MS
  while (!detector.check())
  return elapsedMs / 1000
}

test.each([
  ['is stopped', ['T', 'T'], 0, 4],
  ['sleeps', ['S', 'S'], 0, 4],
  ['spins', ['S', 'R'], 1, 4.5],
  ['spins in several threads', ['R', 'R'], 2, 4.5],
  ['gets a tenth of a CPU', ['R', 'S'], 0.1, 31.5],
  ['gets no CPU', ['R', 'S'], 0, 120],
  ['waits for a disk while its worker forwards', ['D', 'R'], 1, 120],
])('a daemon that %s is killed after its time', (_, threadStates, cpuShare, seconds) => {
  expect(secondsToKill(threadStates, cpuShare)).toBe(seconds)
})

test('a daemon whose heartbeats are late, but keep coming, is never killed', () => {
  const detector = new HangDetector(() => ({ threadStates: ['S'], cpuMs: 0 }))
  for (let check = 1; check <= 1000; check++) {
    expect(detector.check()).toBe(false)
    if (check % 7 === 0) detector.onHeartbeat()
  }
})

test('the kernel tells a process that spins from one that is stopped or gone', async () => {
  const child = spawn('sh', ['-c', 'while :; do :; done'])
  onTestFinished(() => void child.kill('SIGKILL'))
  await expect.poll(() => activityOf(child.pid!)?.cpuMs).toBeGreaterThan(0)
  await expect.poll(() => activityOf(child.pid!)?.threadStates).toEqual(['R'])
  child.kill('SIGSTOP')
  await expect.poll(() => activityOf(child.pid!)?.threadStates).toEqual(['T'])
  child.kill('SIGKILL')
  await expect.poll(() => activityOf(child.pid!)).toBeNull()
})
