// The number of workers for `--workers auto`.
import { expect, test } from 'vitest'
import { runOptions } from '../../../src/config/options.ts'
import { withAutoWorkers } from '../../../src/daemon/auto-workers.ts'
import { flagValues } from '../../support/commands/operator-input.ts'
import { RecordingLog } from '../../support/host/recording-log.ts'

function workersFor(count: number, readLimits: () => { millicores: number }[], workers = 'auto') {
  const log = new RecordingLog()
  const { userspace } = withAutoWorkers(runOptions(flagValues({ workers })), log, { count: () => count, readLimits })
  return { workers: userspace.workers, log }
}

test.each([
  [1, [], 1],
  [3, [], 1],
  [4, [], 2],
  [128, [], 8],
  [64, [250], 1],
  [64, [16_000, 6500], 3],
  [4, [32_000], 2],
])('%i CPUs with the quotas %j have %i', (count, quotas, expected) => {
  expect(workersFor(count, () => quotas.map((millicores) => ({ millicores }))).workers).toBe(expected)
})

test('a number stays as it is', () => {
  expect(workersFor(64, () => [], '3').workers).toBe(3)
})

test('limits that cannot be read cause a warning, and the CPUs decide', () => {
  const { workers, log } = workersFor(8, () => expect.unreachable())
  expect([workers, log.of('cpu-limit-unreadable').length]).toEqual([4, 1])
})
