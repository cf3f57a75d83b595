// Fails when the engine has become slower than baseline.json says. Each measurement runs in a separate process, because a
// worker has one packet memory in its life.
//
//   npm run bench:part -- guard            exit code 1 if a scenario is too slow twice in a row
//   npm run bench:part -- guard record     writes the speeds of this machine to baseline.json
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { SCENARIOS } from '../engine/scenario.ts'
import { speedOf, type Timing, timeScenario } from './speed.ts'
import { type Baseline, evaluate } from './verdict.ts'

const GUARDED = ['64-byte UDP', '64-byte UDP of 32 flows in turns', 'TCP super-packets', 'UDPv6 super-packets']
const BASELINE = new URL('../../../bench/guard/baseline.json', import.meta.url)
const CPU_MS = 1000
/** Longer, to outlast a disturbance. */
const RERUN_CPU_MS = 10_000
const RECORDED_ROUNDS = 5

const [verb, scenarioName, cpuMs] = process.argv.slice(2)
const baseline: Baseline = JSON.parse(readFileSync(BASELINE, 'utf8'))
const scenario = SCENARIOS.find(({ name }) => name === scenarioName)
if (verb === undefined) check()
else if (verb === 'record') record()
else if (verb === 'measure' && scenario !== undefined)
  console.log(JSON.stringify(timeScenario(scenario, Number(cpuMs))))
else {
  console.error('usage: npm run bench:part -- guard [record]')
  process.exitCode = 2
}

function check(): void {
  const machine = machineName()
  console.log(`speed of the engine as a share of the recorded one; ${machine}`)
  if (!(machine in baseline)) console.log('no record of this machine, so the limit is wide; add one with `-- record`')
  for (const name of GUARDED) {
    const { share, leastShare, passed } = evaluate(baseline, machine, name, (isRerun) => measure(name, isRerun))
    console.log(`${passed ? 'ok      ' : 'too slow'} ${share.toFixed(2)} (at least ${leastShare})  ${name}`)
    if (!passed) process.exitCode = 1
  }
}

function record(): void {
  const speeds = GUARDED.map((name) => {
    const rounds = Array.from({ length: RECORDED_ROUNDS }, () => measure(name, false))
    console.log(
      `${name}: ${rounds.map((round) => `${speedOf(round).toPrecision(3)} (loop ${round.loopNs} ns)`).join(', ')}`,
    )
    // The second fastest round is neither disturbed nor an outlier.
    return [name, rounds.sort((a, b) => a.engineNs - b.engineNs)[1]]
  })
  writeFileSync(BASELINE, `${JSON.stringify({ ...baseline, [machineName()]: Object.fromEntries(speeds) }, null, 2)}\n`)
}

/** The compiler runs on the main thread: what it optimises then does not depend on the load of the machine. */
function measure(name: string, isRerun: boolean): Timing {
  const argv = [fileURLToPath(import.meta.url), 'measure', name, String(isRerun ? RERUN_CPU_MS : CPU_MS)]
  return JSON.parse(execFileSync(process.execPath, ['--no-concurrent-recompilation', ...argv], { encoding: 'utf8' }))
}

/** Processor and Node version. Hypervisors give many processors one name, so the numbers of the model are used. */
function machineName(): string {
  const [processor = ''] = readFileSync('/proc/cpuinfo', 'utf8').split('\n\n')
  const fields = processor.matchAll(/^(?:vendor_id|cpu family|model|CPU implementer|CPU part)\s*: (.*)$/gm)
  return `${[...fields].map(([, value]) => value).join('-')}, Node ${Number.parseInt(process.versions.node, 10)}`
}
