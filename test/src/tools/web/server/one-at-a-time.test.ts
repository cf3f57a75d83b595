// How viewers share the runs of doctor.
import { expect, test, vi } from 'vitest'
import { oneAtATime } from '../../../../../src/tools/web/server/one-at-a-time.ts'

test('callers share a run, and a later caller gets a new one, also after a failure', async () => {
  const run = vi.fn().mockRejectedValueOnce(new Error('no report')).mockResolvedValue('report')
  const ask = oneAtATime(run, 0)
  await expect(ask()).rejects.toThrow('no report')
  expect(await Promise.all([ask(), ask(), ask()])).toEqual(['report', 'report', 'report'])
  expect(run).toHaveBeenCalledTimes(2)
})
