// `npm run bench:round-trip`: the parts of half a round trip between two pods. With pods and workers on one core, nothing
// overlaps and no core sleeps, so CPU times add up to the round trip. What it takes longer on all cores is their wake-up.

import { readdirSync, readFileSync } from 'node:fs'
import type { RequestsResult } from '../../dataplane/io/linux/load/requests.ts'
import { run } from '../../src/host/command.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { CONTESTANTS, type OpenContestant, openInLab } from '../../src/lab/bench/contestants.ts'
import { LOAD_PORTS, loadProgram } from '../../src/lab/responders.ts'
import { median } from '../median.ts'

const ROUNDS = 5
const SECONDS = 1.5
/** USER_HZ is 100 on every supported architecture (time(7)). */
const TICK_MICROSECONDS = 10_000
const ALL_CORES = /Cpus_allowed_list:\s*(\S+)/.exec(readFileSync('/proc/self/status', 'latin1'))![1]!
const ONE_CORE = String(Number.parseInt(ALL_CORES, 10))

/** Returns the worker threads, with their CPU time in user and kernel mode in ticks (proc_pid_stat(5)). */
function workersOf({ pids }: OpenContestant) {
  return pids
    .flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}/stat`))
    .map((path) => readFileSync(path, 'latin1').split(' '))
    .filter(([, name]) => name === '(dataplane)')
    .map((fields) => ({ id: fields[0]!, user: Number(fields[13]), kernel: Number(fields[14]) }))
}

/** Resolves with the mean microseconds of half a round trip, and those of both workers in it. */
async function halfRoundTrip(path: OpenContestant, cores: string) {
  const before = workersOf(path)
  // The programs in the pods inherit the cores of this process.
  for (const id of [String(process.pid), ...before.map(({ id }) => id)]) await run(['taskset', '-pc', cores, id])
  const end = await path.respond('requests')
  const argv = [process.execPath, loadProgram('requests'), 'ask', path.address, LOAD_PORTS.requests, SECONDS]
  const { perSecond } = JSON.parse(await run(argv.map(String), path).finally(end)) as RequestsResult
  const spent = (mode: 'user' | 'kernel') => {
    const ticks = workersOf(path).reduce((sum, worker, index) => sum + worker[mode] - before[index]![mode], 0)
    return (ticks * TICK_MICROSECONDS) / (2 * perSecond * SECONDS)
  }
  return { total: 1e6 / (2 * perSecond), code: spent('user'), calls: spent('kernel') }
}

async function partsOf(path: OpenContestant): Promise<number[]> {
  const { total: onOneCore, code, calls } = await halfRoundTrip(path, ONE_CORE)
  const { total } = await halfRoundTrip(path, ALL_CORES)
  return [total, total - onOneCore, calls, code, onOneCore - calls - code]
}

function medianAndRange(values: readonly number[]): string {
  const whole = values.map(Math.round)
  return `${median(whole)} (${Math.min(...whole)} to ${Math.max(...whole)})`
}

const interruption = new AbortController()
addSbinToPath()
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interruption.abort())
const rows: { readonly name: string; readonly path: OpenContestant; readonly rounds: number[][] }[] = []
try {
  for (const name of ['kernel', 'ours'] as const) {
    const setting = { underlay: 'wire', family: 'ipv4', mtuBytes: 1500 } as const
    rows.push({
      name,
      path: await openInLab(`parts${name}`, CONTESTANTS[name], setting, interruption.signal),
      rounds: [],
    })
  }
  for (const { path } of rows) await partsOf(path) // V8 compiles
  for (let round = 0; round < ROUNDS; round++) for (const { path, rounds } of rows) rounds.push(await partsOf(path))
} finally {
  for (const { path } of rows) await path.close()
}
console.log('| µs | half a round trip | waking cores | system calls of two workers | their code | pods |')
console.log('|---|---|---|---|---|---|')
for (const { name, rounds } of rows) {
  const cells = rounds[0]!.map((_, column) => medianAndRange(rounds.map((parts) => parts[column]!)))
  console.log(`| ${[name, ...cells].join(' | ')} |`)
}
