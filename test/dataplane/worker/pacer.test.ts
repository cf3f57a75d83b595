// Real-time priority and busy polling stay within their budget, on a scripted scheduler.
import { describe, expect, test, vi } from 'vitest'
import { EPERM } from '../../../dataplane/driver/errno.ts'
import { BUDGET_MS, DISPLACED_MS, POLL_REST_MS, pacerFor, WINDOW_MS } from '../../../dataplane/worker/pacer.ts'

/** CPU time of a poll that does not block. Times are powers of two, so that their sums are exact. */
const POLL_MS = 1 / 128

function scripted(settings: Parameters<typeof pacerFor>[0]) {
  const thread = {
    nowMs: 1000,
    cpuMs: 0,
    realtimeMs: 0,
    isRealtime: false,
    refusal: 0,
    yieldMs: 0,
    polls: 0,
  }
  const compute = (ms: number) => {
    thread.nowMs += ms
    thread.cpuMs += ms
    if (thread.isRealtime) thread.realtimeMs += ms
  }
  const onPriority = vi.fn()
  const scheduler = {
    nowMs: () => thread.nowMs,
    cpuMs: () => thread.cpuMs,
    setRealtime: (isRealtime: boolean) => {
      if (thread.refusal === 0) thread.isRealtime = isRealtime
      return -thread.refusal
    },
    yieldCpu: () => {
      thread.nowMs += thread.yieldMs
    },
  }
  const pacer = pacerFor(settings, scheduler, { isInteractive: true }, onPriority)
  /** Waits for a packet that arrives after `gapMs`. Returns whether the thread has slept. */
  const awaitPacket = (gapMs: number): boolean => {
    const arrivalMs = thread.nowMs + gapMs
    let hasSlept = false
    const wait = (timeoutMs: number) => {
      hasSlept = timeoutMs > 0 && thread.nowMs < arrivalMs
      if (hasSlept) thread.nowMs = Math.min(arrivalMs, thread.nowMs + timeoutMs)
      if (timeoutMs === 0) {
        thread.polls += 1
        compute(POLL_MS)
      }
      return Number(thread.nowMs >= arrivalMs)
    }
    while (pacer.wait({ wait }, 1000) === 0);
    return hasSlept
  }
  /** Serves packets for a second; each takes `workMs`. */
  const serve = (gapMs: number, workMs: number) => {
    for (const endMs = thread.nowMs + 1000; thread.nowMs < endMs; compute(workMs)) awaitPacket(gapMs)
  }
  return { thread, onPriority, awaitPacket, serve }
}

const BUDGET_PER_SECOND_MS = (1000 * BUDGET_MS) / WINDOW_MS

test('by default a worker neither polls nor asks for a priority', () => {
  const { thread, onPriority, serve } = scripted({})
  serve(0.125, 0.125)
  expect([thread.polls, thread.realtimeMs, onPriority.mock.calls]).toEqual([0, 0, []])
})

describe('a real-time worker', () => {
  test('keeps its priority within its budget', () => {
    const { thread, onPriority, serve } = scripted({ realtime: true })
    serve(0.125, 0.375)
    expect([thread.realtimeMs, onPriority.mock.calls]).toEqual([750, [[0]]])
  })

  test('continues at normal priority for a fifth of a flood, and has its priority again after it', () => {
    const { thread, onPriority, awaitPacket, serve } = scripted({ realtime: true })
    serve(0, 0.25)
    expect([thread.cpuMs, thread.realtimeMs]).toEqual([1000, BUDGET_PER_SECOND_MS])
    awaitPacket(2000)
    expect([thread.isRealtime, onPriority.mock.calls]).toEqual([true, [[0]]])
  })

  test.for([8, 16, 26, 32, 48, 64, 128])('gives way also if each turn of a flood takes %i ms', (turnMs) => {
    const { thread, serve } = scripted({ realtime: true })
    for (let second = 0; second < 10; second++) serve(0, turnMs)
    expect(thread.realtimeMs / thread.cpuMs).toBeGreaterThanOrEqual(0.5)
    expect(thread.realtimeMs / thread.cpuMs).toBeLessThanOrEqual(BUDGET_MS / WINDOW_MS + 0.01)
  })

  test('reports a refusal once, and its end', () => {
    const { thread, onPriority, serve } = scripted({ realtime: true })
    thread.refusal = EPERM
    serve(0, 0.25)
    thread.refusal = 0
    serve(0, 0.25)
    expect(onPriority.mock.calls).toEqual([[EPERM], [0]])
  })

  test('ends if it cannot give way', () => {
    const { thread, awaitPacket, serve } = scripted({ realtime: true })
    awaitPacket(1)
    thread.refusal = EPERM
    expect(() => serve(0, 0.25)).toThrow('cannot return to normal priority')
  })
})

describe('a polling worker', () => {
  test('stays awake for a packet within its time, and polls once for that time before a long sleep', () => {
    const { thread, awaitPacket } = scripted({ busyPollUs: 250 })
    expect([awaitPacket(0.125), awaitPacket(0.125)]).toEqual([true, false])
    const { cpuMs } = thread
    expect([awaitPacket(60_000), thread.cpuMs - cpuMs]).toEqual([true, 0.25])
  })

  test('stays within its budget while packets keep coming', () => {
    const { thread, serve } = scripted({ busyPollUs: 250 })
    serve(0.125, 0)
    expect(thread.cpuMs).toBeCloseTo(BUDGET_PER_SECOND_MS, -1)
  })

  test('rests after another process has taken the CPU', () => {
    const { thread, awaitPacket } = scripted({ busyPollUs: 250 })
    awaitPacket(1)
    thread.yieldMs = DISPLACED_MS
    awaitPacket(0.125)
    thread.yieldMs = 0
    expect([awaitPacket(0.125), awaitPacket(POLL_REST_MS), awaitPacket(0.125)]).toEqual([true, true, false])
  })
})
