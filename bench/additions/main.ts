// `npm run bench:part -- additions`: what each addition of the engine gains over the tunnel in one file. It saves the result from
// which docs/packet-walk.md gets its table. ROUNDS in the environment shortens a trial run.
import { writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { checkCount } from '../../src/base/check-count.ts'
import { jsonText } from '../../src/base/text.ts'
import { type Contestant, type OpenContestant, openInLab } from '../../src/bench/contestants.ts'
import type { PlannedEntry } from '../../src/bench/plan.ts'
import { runBench } from '../../src/bench/run.ts'
import { interruption } from '../../src/command/interruption.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { Lab } from '../../src/learn/lab/lab.ts'
import { compileTunnel, exampleTunnelFile } from '../../src/learn/lab/tunnel/program.ts'

const RESULT = new URL('../../../bench/results/additions.json', import.meta.url)
const SETTING = { underlay: 'wire', family: 'ipv4', mtuBytes: 1500, congestion: 'cubic' } as const
const MEASURES = ['tcp', 'udp-64', 'rtt'] as const
const START_PINGS = 20

const daemonWith = (...daemonArguments: string[]): Contestant => ({ about: 'flannelette', daemonArguments })

/** Each daemon adds to the one before it. The last one adds offloads and polling, and has the defaults. */
const CONTESTANTS: Readonly<Record<string, Contestant>> = {
  engine: daemonWith('--busy-poll=0', '--driver=plain'),
  batches: daemonWith('--busy-poll=0', '--tun-offload=off'),
  polling: daemonWith(),
  kernel: { about: 'kernel VXLAN', kernel: ['host1', 'host2'] },
}

async function openExample(signal: AbortSignal): Promise<OpenContestant> {
  const path = await openInLab('benchexample', { about: 'docs/tunnel.ts' }, SETTING, signal)
  try {
    const lab = Lab.open('benchexample')
    const program = await compileTunnel(exampleTunnelFile())
    const pids: number[] = []
    for (const { name } of lab.hosts) {
      const tunnel = await lab.startTunnel(name, program)
      pids.push(tunnel.process.pid)
    }
    for (let attempt = 0; attempt < START_PINGS; attempt++) {
      const { received } = await lab.ping('pod1.1', 'pod2.1', { waitMs: 1000 })
      if (received > 0) return { ...path, pids, stateDirectories: [], features: async () => [] }
      await pause(250)
    }
    throw new Error('the example carries no ping')
  } catch (error) {
    await path.close()
    throw error
  }
}

const entries: PlannedEntry[] = [{ contestant: 'example', measures: MEASURES, open: openExample }]
for (const [name, contestant] of Object.entries(CONTESTANTS)) {
  const open = (signal: AbortSignal) => openInLab(`bench${name}`, contestant, SETTING, signal)
  entries.push({ contestant: name, measures: MEASURES, open })
}

const rounds = Number(process.env.ROUNDS ?? 5)
checkCount('ROUNDS', rounds, 1, 100)
addSbinToPath()
const result = await runBench(new Map([[SETTING.underlay, entries]]), {
  command: 'npm run bench:part -- additions',
  rounds,
  seconds: 1,
  congestion: SETTING.congestion,
  signal: interruption(),
  progress: console.error,
  warn: console.error,
})
if (result.failures.length > 0) throw new Error(`the result is not saved: ${result.failures.join('; ')}`)
writeFileSync(RESULT, jsonText(result))
