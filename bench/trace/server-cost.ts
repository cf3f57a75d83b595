// `trace --connections` on the server's node, beside wrk, with each kind of output.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { withOwnProgram } from '../../src/base/own-program.ts'
import { shellCommand } from '../../src/base/shell-command.ts'
import { inNamespace } from '../../src/host/command.ts'
import { median } from '../median.ts'
import { type BusyLab, countOpenedConnections, ROUNDS, ratioText, runWrk } from './busy-lab.ts'

/** `table` is that of a terminal; the other two are written to a file. */
type Output = 'table' | 'text' | 'json'

const SECONDS = 5
const START_LIMIT_MS = 60_000
/** The unit of the times in /proc/PID/stat. */
const TICK_US = 10_000

export async function measureAtServer(lab: BusyLab, outputs: readonly Output[]): Promise<Record<string, string>> {
  const results = outputs.map((output) => ({ output, rates: [] as number[], costsUs: [] as number[] }))
  await runWrk(lab, 1)
  for (let round = 0; round < ROUNDS; round++) {
    const untraced = await runWrk(lab, SECONDS)
    for (const { output, rates, costsUs } of results) {
      const { rate, costUs } = await runTraced(lab, output)
      rates.push(rate / untraced)
      costsUs.push(costUs)
    }
  }
  return Object.fromEntries(
    results.flatMap(({ output, rates, costsUs }) => [
      [`rate of wrk, traced ÷ untraced, output ${output}`, ratioText(rates)],
      [`CPU time of the trace per connection, output ${output}`, `${median(costsUs).toFixed(0)} µs`],
    ]),
  )
}

async function runTraced(lab: BusyLab, output: Output): Promise<{ rate: number; costUs: number }> {
  const trace = withOwnProgram(['flannelette', 'trace', '--connections', '--for=1m'])
  const [program, ...words] = inNamespace(lab.serverHost.namespace, output === 'json' ? [...trace, '--json'] : trace)
  // script(1) provides the terminal.
  const line = `exec ${shellCommand(program!, ...words)}${output === 'table' ? '' : ' > /dev/null'}`
  const child = spawn('script', ['-qec', line, '/dev/null'], { env: { ...process.env, TERM: 'xterm' } })
  const closed = once(child, 'close')
  let said = ''
  child.stdout.on('data', (text) => {
    said += text
  })
  try {
    const limitMs = performance.now() + START_LIMIT_MS
    while (!said.includes('tracing the connections')) {
      if (child.exitCode !== null || performance.now() > limitMs) throw new Error(`the trace does not capture: ${said}`)
      await pause(100)
    }
    const pid = Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'))
    const openedBefore = await countOpenedConnections(lab)
    const usedBeforeUs = cpuTimeUs(pid)
    const rate = await runWrk(lab, SECONDS)
    const usedUs = cpuTimeUs(pid) - usedBeforeUs
    if (said.includes('does not keep up')) console.error(`with the output ${output}, the trace has not kept up`)
    return { rate, costUs: usedUs / ((await countOpenedConnections(lab)) - openedBefore) }
  } finally {
    child.stdin.end('\u0003')
    await closed
  }
}

/** Of all threads. `utime` and `stime` are the fields 14 and 15 (proc_pid_stat(5)), and the name before them may have spaces. */
function cpuTimeUs(pid: number): number {
  const fromThird = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)!.split(' ')
  return TICK_US * (Number(fromThird[11]) + Number(fromThird[12]))
}
