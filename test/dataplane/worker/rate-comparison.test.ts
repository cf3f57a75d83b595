// A worker polls or pauses only where that is measured to help. The traffic and the CPU are simulated.
import { describe, expect, test } from 'vitest'
import { pacerFor } from '../../../dataplane/worker/pacer.ts'

const POLL_MS = 0.02
const TURN_MS = 0.02
const DEFAULTS = { adaptivePolling: true, interruptModeration: true }

/** With `isClosedLoop` the next packet follows `gapMs` after the worker has moved the last one, else after that has arrived. */
const ONE_CLIENT = { isTransfer: false, bytes: 1000, gapMs: 0.1, isClosedLoop: true }
const VIDEO_WITH_ACKS = { isTransfer: false, bytes: 1200, gapMs: 0.6, isClosedLoop: false }
const transferAt = (mbit) => ({ isTransfer: true, bytes: 1500, gapMs: 12 / mbit, isClosedLoop: false })

function simulated(settings = DEFAULTS) {
  const cpu = { wakeUpMs: 0.005, yieldMs: 0, tickMs: 0 }
  const meter = { nowMs: 1000, bytes: 0, hasOnlyTransfers: false, lastLossMs: 0 }
  const traffic = { isInteractive: false, meter }
  let { nowMs } = meter
  let arrivalMs = 0
  let counts = {}
  const scheduler = {
    nowMs: () => nowMs,
    yieldCpu: () => {
      nowMs += cpu.yieldMs
    },
    sleep: (microseconds) => {
      nowMs += Math.max(microseconds / 1000, cpu.tickMs)
      counts.pauses += 1
    },
  }
  const wait = (timeoutMs) => {
    if (timeoutMs === 0) {
      nowMs += POLL_MS
      counts.polledMs += POLL_MS
    } else if (nowMs < arrivalMs) nowMs = arrivalMs + cpu.wakeUpMs
    return Number(nowMs >= arrivalMs)
  }
  const pacer = pacerFor(settings, scheduler, traffic, () => undefined)
  const serve = ({ isTransfer, bytes, gapMs, isClosedLoop, isLossy }, durationMs = 2000) => {
    counts = { packets: 0, turns: 0, pauses: 0, polledMs: 0 }
    arrivalMs = nowMs
    for (const endMs = nowMs + durationMs; nowMs < endMs; pacer.wait({ wait }, 1000)) {
      const packets = isClosedLoop ? 1 : Math.floor((nowMs - arrivalMs) / gapMs) + 1
      traffic.isInteractive = !isTransfer
      Object.assign(meter, { nowMs, hasOnlyTransfers: isTransfer, bytes: meter.bytes + packets * bytes })
      if (isLossy) meter.lastLossMs = nowMs - 50
      counts.packets += packets
      counts.turns += 1
      nowMs += TURN_MS
      arrivalMs = isClosedLoop ? nowMs + gapMs : arrivalMs + packets * gapMs
    }
    return counts
  }
  /** Returns the counts of 2 s, after the worker has adapted. */
  const adaptTo = (load) => {
    serve(load, 1200)
    return serve(load)
  }
  return { cpu, serve, adaptTo }
}

describe('polling', () => {
  /** A comparison polls for 10 ms, at most seven times in 2 s. */
  const COMPARISONS_MS = 80

  test('goes on while CPUs wake slowly, and ends when they wake fast', () => {
    const { cpu, adaptTo } = simulated()
    const fast = adaptTo(ONE_CLIENT)
    expect(fast.polledMs).toBeLessThan(COMPARISONS_MS)
    cpu.wakeUpMs = 0.2
    expect(adaptTo(ONE_CLIENT).packets).toBeGreaterThan(0.8 * fast.packets)
    cpu.wakeUpMs = 0.005
    expect(adaptTo(ONE_CLIENT).polledMs).toBeLessThan(COMPARISONS_MS)
  })

  test('ends on a busy host, where each yield loses the CPU', () => {
    const { cpu, adaptTo } = simulated()
    cpu.wakeUpMs = 0.2
    adaptTo(ONE_CLIENT)
    cpu.yieldMs = 4
    const whileSleeping = 2000 / (ONE_CLIENT.gapMs + cpu.wakeUpMs + TURN_MS)
    expect(adaptTo(ONE_CLIENT).packets).toBeGreaterThan(0.9 * whileSleeping)
  })

  test.for([
    ['a video with acknowledgments', VIDEO_WITH_ACKS, COMPARISONS_MS, DEFAULTS],
    ['rare requests', { ...ONE_CLIENT, gapMs: 20 }, 0, DEFAULTS],
    ['a transfer', transferAt(100), 0, DEFAULTS],
    ['one client with --busy-poll 0', ONE_CLIENT, 0, { interruptModeration: true }],
  ])('does not begin for %s, however slowly CPUs wake', ([, load, maxPolledMs, settings]) => {
    const { cpu, adaptTo } = simulated(settings)
    cpu.wakeUpMs = 0.2
    expect(adaptTo(load).polledMs).toBeLessThanOrEqual(maxPolledMs)
  })
})

describe('interrupt moderation', () => {
  test.for([
    [100, 8, false],
    [100, 4, true],
    [300, 25, false],
    [1000, 32, false],
  ])('moves a transfer of %i Mbit/s in batches of about %i packets (losses: %s)', ([mbit, batch, isLossy]) => {
    const { packets, pauses } = simulated().adaptTo({ ...transferAt(mbit), isLossy })
    expect(packets / pauses).toBeGreaterThan(batch)
    expect(packets / pauses).toBeLessThan(1.2 * batch)
  })

  test.for([10, 5000])('leaves a transfer of %i Mbit/s alone', (mbit) => {
    expect(simulated().adaptTo(transferAt(mbit)).pauses).toBe(0)
  })

  test('leaves a transfer alone that arrives in large batches, as on a busy host', () => {
    expect(simulated().adaptTo({ isTransfer: true, bytes: 200_000, gapMs: 4 }).pauses).toBe(0)
  })

  test('delays no request, not even directly after a transfer', () => {
    const { adaptTo, serve } = simulated()
    adaptTo(transferAt(100))
    expect(serve({ ...ONE_CLIENT, bytes: 10_000 }).pauses).toBe(0)
  })

  test('ends where a timer tick of 4 ms leaves a window of 64 kB few turns', () => {
    const window = { isTransfer: true, bytes: 64_000, gapMs: 0.6, isClosedLoop: true }
    const { cpu, adaptTo } = simulated()
    cpu.tickMs = 4
    expect(adaptTo(window).packets).toBeGreaterThan(0.95 * simulated({}).serve(window).packets)
  })

  test('ends for a transfer that its window limits', () => {
    const smallWindow = { isTransfer: true, bytes: 16_000, gapMs: 0.2, isClosedLoop: true }
    const { adaptTo } = simulated()
    adaptTo(transferAt(100))
    expect(adaptTo(smallWindow).packets).toBeGreaterThan(0.95 * simulated({}).serve(smallWindow).packets)
  })
})
