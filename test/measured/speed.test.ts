// Speed that must be reached: medians as a share of another kind of forwarding in the same run, on this machine. These
// floors hold on any machine; the targets of src/bench/targets.ts are higher.
import { expect, test } from 'vitest'
import { MEASURES } from '../../src/bench/measures.ts'
import { planBench } from '../../src/bench/plan.ts'
import { entryRatio } from '../../src/bench/result.ts'
import { runBench } from '../../src/bench/run.ts'

const variant = { 'two-workers': { about: 'flannelette', daemonArguments: ['--workers=2'] } }

test.each([
  ['tcp', 'wire', 0.6, { contestant: ['kernel', 'ours'] }],
  ['tcp', 'uso', 0.7, { contestant: ['kernel', 'ours'] }],
  ['tcp', 'veth', 0.35, { contestant: ['kernel', 'ours'] }],
  ['udp-64', 'veth', 1.5, { contestant: ['kernel', 'ours'] }],
  ['tcp', 'veth', 4, { contestant: ['plain', 'ours'] }],
  ['tcp', 'veth', 0.8, { contestant: ['ours'], variant }],
] as const)('%s over %s: the second reaches %d of the first of %j', async (measure, underlay, atLeast, pair) => {
  const measureRatio = async () => {
    const plan = planBench({ ...pair, measure: [measure], underlay: [underlay] })
    const { signal } = new AbortController()
    const { entries, failures } = await runBench(plan, {
      rounds: 5,
      seconds: 3,
      command: '',
      signal,
      progress() {},
      warn: console.log,
    })
    expect(failures).toEqual([])
    const ratio = entryRatio(entries[1], entries[0], measure, MEASURES[measure].figure)
    console.log(measure, underlay, ratio)
    return typeof ratio === 'string' ? 0 : ratio.median
  }
  // A shared machine may have one slow run, but not two in a row.
  const first = await measureRatio()
  expect(first >= atLeast ? first : await measureRatio()).toBeGreaterThanOrEqual(atLeast)
})
