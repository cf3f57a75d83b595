// The rate of a TCP stream through daemons that have just started, as a share of its later rate; with and without
// `--warm-up` in turns.

import { run } from '../../src/host/command.ts'
import { Lab } from '../../src/lab/lab.ts'
import { LOAD_PORTS, startResponder } from '../../src/lab/responders.ts'
import { median } from '../median.ts'
import { LAB_NAME, ROUNDS, summary } from './rounds.ts'

const SECONDS = 10
/** Whole seconds differ too much to show the start. */
const FIRST_SECONDS = 0.4

interface IperfReport {
  readonly intervals: readonly { readonly sum: { readonly bits_per_second: number } }[]
}

async function firstShare(daemonArguments: readonly string[]): Promise<number> {
  const lab = await Lab.up({ name: LAB_NAME, hosts: 2, pods: 1, direct: true, underlay: 'wire', daemonArguments })
  try {
    const server = lab.endpoint('pod2.1')
    const end = await startResponder('iperf3-0', server)
    const words = ['iperf3', '-c', server.address, '-p', LOAD_PORTS.iperf3, '-t', SECONDS, '-i', FIRST_SECONDS, '-J']
    const output = await run(words.map(String), { namespace: lab.namespace('pod1.1'), timeoutMs: 60_000 }).finally(end)
    const rates = (JSON.parse(output) as IperfReport).intervals.map(({ sum }) => sum.bits_per_second)
    return rates[0]! / median(rates)
  } finally {
    await lab.down()
  }
}

export async function measureWarmStart(): Promise<string> {
  const cold: number[] = []
  const warm: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    cold.push(await firstShare([]))
    warm.push(await firstShare(['--warm-up']))
  }
  return `rate of the first ${FIRST_SECONDS} s ÷ median rate: ${summary(cold)}; with --warm-up ${summary(warm)}`
}
