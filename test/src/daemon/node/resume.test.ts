// Which stalls make the daemon validate its lease before workers resume.
import { expect, test } from 'vitest'
import { STALL_MS } from '../../../../dataplane/internal.ts'
import { ResumeCheck } from '../../../../src/daemon/node/resume.ts'

function suspendable() {
  const now = { boot: 50_000, monotonic: 20_000 }
  const asked: ((ours: boolean) => void)[] = []
  const check = new ResumeCheck({
    clock: { bootMs: () => now.boot },
    monotonicMs: () => now.monotonic,
    validate: () => new Promise((resolve) => void asked.push(resolve)),
  })
  /** The machine runs, then is suspended. */
  const pass = (runsMs: number, suspendedMs: number) => {
    now.monotonic += runsMs
    now.boot += runsMs + suspendedMs
  }
  return { check, asked, pass }
}

test('a wall clock that was set, or a thread that was late for a moment, need no check of the lease', async () => {
  const { check, asked, pass } = suspendable()
  pass(3_600_000, 0)
  expect(await check.mayResume(3)).toBe(true)
  expect(await check.mayResume(STALL_MS - 1)).toBe(true)
  expect(asked).toEqual([])
})

test.each([
  ['a stopped process', 60_000, 0],
  ['a suspended machine', 3, 7_200_000],
  ['both', STALL_MS / 2, STALL_MS / 2],
])('%s validates the lease first', async (_, stallMs, suspendedMs) => {
  for (const ours of [true, false]) {
    const { check, asked, pass } = suspendable()
    pass(stallMs, suspendedMs)
    const go = check.mayResume(stallMs)
    expect(asked).toHaveLength(1)
    asked[0]?.(ours)
    expect(await go).toBe(ours)
  }
})

test('workers that resume at the same time share one check', async () => {
  const { check, asked, pass } = suspendable()
  pass(3, 7_200_000)
  const all = Promise.all([check.mayResume(3), check.mayResume(2), check.mayResume(5)])
  asked[0]?.(false)
  expect([await all, asked.length]).toEqual([[false, false, false], 1])
})

test('a suspension counts once', async () => {
  const { check, asked, pass } = suspendable()
  pass(3, 7_200_000)
  const first = check.mayResume(3)
  asked[0]?.(true)
  await first
  expect(await check.mayResume(3)).toBe(true)
  expect(asked).toHaveLength(1)
})
