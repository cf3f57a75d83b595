// The rate of a TCP stream through daemons that have just started with `--warm-up`, as a share of its later rate.
import { expect, test } from 'vitest'
import { LOAD_PORTS, startResponder } from '../../src/bench/responders.ts'
import { run } from '../../src/host/command.ts'
import { Lab } from '../../src/lab/lab.ts'

const STARTS = 5
const INTERVALS_PER_SECOND = 5

const mean = (values: number[]) => values.reduce((sum, value) => sum + value) / values.length
const median = (values: number[]) => values.toSorted((a, b) => a - b)[values.length >> 1]!

/** Bits per second of each interval of ten seconds. */
async function ratesAfterStart(): Promise<number[]> {
  const shape = { hosts: 2, pods: 1, kernel: [], direct: true, underlay: 'wire' } as const
  const lab = await Lab.up({ ...shape, name: 'warm', daemonArguments: ['--warm-up'] })
  try {
    const server = lab.endpoint('pod2.1')
    const end = await startResponder('iperf3-0', server)
    const words = [
      'iperf3',
      '-c',
      server.address,
      '-p',
      LOAD_PORTS.iperf3,
      '-t',
      10,
      '-i',
      1 / INTERVALS_PER_SECOND,
      '-J',
    ]
    const output = await run(words.map(String), { namespace: lab.namespace('pod1.1'), timeoutMs: 60_000 }).finally(end)
    const { intervals } = JSON.parse(output) as { intervals: { sum: { bits_per_second: number } }[] }
    return intervals.map(({ sum }) => sum.bits_per_second)
  } finally {
    await lab.down()
  }
}

// Without the flag the first 0.4 s have 0.6 of the later rate. Single seconds differ too much to show that.
test('a stream has its full rate from the first packet on', { retry: 1 }, async () => {
  const starts: number[][] = []
  while (starts.length < STARTS) starts.push(await ratesAfterStart())
  const second = (rates: number[], index: number) =>
    mean(rates.slice(index * INTERVALS_PER_SECOND).slice(0, INTERVALS_PER_SECOND))
  const ofTenth = median(starts.map((rates) => second(rates, 0) / second(rates, 9)))
  const ofAll = median(starts.map((rates) => mean(rates.slice(0, 2)) / median(rates)))
  console.log(`first ÷ tenth second: ${ofTenth.toFixed(2)}; first 0.4 s ÷ median: ${ofAll.toFixed(2)}`)
  expect(ofAll).toBeGreaterThanOrEqual(0.78)
})
