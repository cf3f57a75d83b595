// `trace --connections` on the client's node, beside wrk and beside a download.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { withOwnProgram } from '../../src/base/own-program.ts'
import { attempt, inNamespace, run } from '../../src/host/command.ts'
import { LOAD_PORTS, startResponder } from '../../src/learn/lab/responders.ts'
import { type BusyLab, countOpenedConnections, ROUNDS, ratioText, runWrk } from './busy-lab.ts'

const SECONDS = 5
const HANG_SECONDS = 5
const DROPPED_PORT = 81

export async function measureLiveTrace(lab: BusyLab): Promise<Record<string, string>> {
  const { server, client, signal } = lab
  const rates: number[] = []
  const shares: number[] = []
  const peaks: number[] = []
  await runWrk(lab, SECONDS) // V8 compiles
  for (let round = 0; round < ROUNDS; round++) {
    const untraced = await runWrk(lab, SECONDS)
    const trace = await startTrace(lab)
    const before = await countOpenedConnections(lab)
    rates.push((await runWrk(lab, SECONDS)) / untraced)
    const opened = (await countOpenedConnections(lab)) - before
    const { connections, peakMib } = await trace.end()
    shares.push(connections / opened)
    peaks.push(peakMib)
  }
  await run(['iptables', '-A', 'INPUT', '-p', 'tcp', '--dport', `${DROPPED_PORT}`, '-j', 'DROP'], server)
  const besideWrk = await timeToNameHang(lab, (seconds) => runWrk(lab, seconds))
  const endIperf = await startResponder('iperf3-0', server)
  const download = (seconds: number) =>
    run(['iperf3', '-Rc', server.address, `-p${LOAD_PORTS.iperf3}`, '-b300M', `-t${seconds}`], { ...client, signal })
  const besideDownload = await timeToNameHang(lab, download).finally(endIperf)
  return {
    'rate of wrk, traced ÷ untraced': ratioText(rates),
    "connections counted ÷ those of the client's kernel, worst round": Math.min(...shares).toFixed(3),
    'peak memory': `${Math.max(...peaks).toFixed(0)} MiB`,
    'a hanging connection is named beside wrk': besideWrk,
    'the same beside 300 Mbit/s': besideDownload,
  }
}

async function timeToNameHang(lab: BusyLab, load: (seconds: number) => Promise<unknown>): Promise<string> {
  const trace = await startTrace(lab)
  const hang = async (): Promise<number> => {
    await pause(1000)
    const startMs = performance.now()
    await attempt(
      ['timeout', `${HANG_SECONDS}`, 'bash', '-c', `</dev/tcp/${lab.server.address}/${DROPPED_PORT}`],
      lab.client,
    )
    return startMs
  }
  const [startMs] = await Promise.all([hang(), load(HANG_SECONDS + 1)])
  const { namedMs } = await trace.end()
  return namedMs === null ? 'never' : `after ${((namedMs - startMs) / 1000).toFixed(1)} s`
}

/** Resolves when the trace captures. */
async function startTrace({ clientHost }: BusyLab) {
  const argv = withOwnProgram(['flannelette', 'trace', '--connections', '--json', '--for=1m'])
  const [program, ...words] = inNamespace(clientHost.namespace, argv)
  const child = spawn(program!, words)
  const closed = once(child, 'close')
  const ids = new Set<number>()
  let namedMs: number | null = null
  createInterface(child.stdout).on('line', (line) => {
    const { id, protocol, server, outcome } = JSON.parse(line)
    if (protocol === 'tcp') ids.add(id)
    if (server.port === DROPPED_PORT && outcome === 'no-response') namedMs ??= performance.now()
  })
  const [greeting] = await once(child.stderr, 'data')
  if (!`${greeting}`.startsWith('tracing')) throw new Error(`the trace does not capture: ${greeting}`)
  child.stderr.pipe(process.stderr)
  return {
    async end() {
      const peakMib = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1]) / 1024
      child.kill('SIGINT')
      await closed
      return { connections: ids.size, namedMs, peakMib }
    },
  }
}
