// `npm run bench:part -- names`: how soon `flannelette names` serves 1,250 containers, and what it needs while nothing changes.
// With the argument `lookups`: what its rules cost other lookups. With `many`: what many names and hosts cost.
// It runs in network and mount namespaces of its own, beside a real daemon. The engine is the stand-in of the tests.

import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { mainProgram } from '../../src/base/own-program.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { NAMES_DIRECTORY, NAMES_RUN_DIRECTORY } from '../../src/names/name-files.ts'
import { replicaOf } from '../../test/support/names/inspected.ts'
import { StandInEngine } from '../../test/support/names/stand-in-engine.ts'
import { until } from '../../test/support/until.ts'
import { ROUNDS, summary } from '../rounds.ts'
import { measureLookups } from './lookups.ts'
import { measureManyNames } from './many-names.ts'

const CONTAINERS = 1250
const REPLICAS = 10
const SERVER = '10.244.16.0'
const CONFIG = {
  Network: '10.244.0.0/16',
  SubnetLen: 20,
  SubnetMin: SERVER,
  SubnetMax: SERVER,
  Backend: { Type: 'vxlan' },
}
/** V8 compacts the heap of the start within this time. */
const SETTLE_MS = 20_000
const ROUND_MS = 10_000
const IN_NAMESPACE = '--in-namespace'
const PREPARE = `
for directory in /run /var/lib; do mount -t tmpfs -o mode=755 tmpfs $directory; done
mkdir /run/store /run/engine
ip link set lo up; ip link add eth0 up type veth peer name far; ip link set far up; ip address add 192.0.2.1/24 dev eth0`

function start(...words: string[]): ChildProcess {
  return spawn(process.execPath, [mainProgram(), ...words], { stdio: 'ignore' })
}

async function stop(child: ChildProcess): Promise<void> {
  if (child.kill()) await once(child, 'exit')
}

/** Resolves with the seconds until the container has its name. */
async function secondsUntilServed(container: string): Promise<number> {
  const resolver = new Resolver({ timeout: 200, tries: 1 })
  resolver.setServers([SERVER])
  const startMs = performance.now()
  await until(() => resolver.resolve4(`${container}.bench.internal`), { limitMs: 60_000, intervalMs: 20 })
  return (performance.now() - startMs) / 1000
}

/** Includes the programs that the process has run and waited for. */
function cpuSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ')
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / 100
}

async function measureIdle(pid: number): Promise<void> {
  await pause(SETTLE_MS)
  const percents: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const before = cpuSeconds(pid)
    await pause(ROUND_MS)
    percents.push((100 * (cpuSeconds(pid) - before)) / (ROUND_MS / 1000))
  }
  const residentKib = Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1])
  console.log(`idle, % of a core: ${summary(percents)}; resident: ${(residentKib / 1024).toFixed(1)} MiB`)
}

async function measure(): Promise<void> {
  writeFileSync('/run/store/config', JSON.stringify(CONFIG))
  const daemon = start('run', '--store', 'file:/run/store', '--iface', 'eth0', '--host-name', 'bench')
  const engine = new StandInEngine('/run/engine')
  process.env.PATH = `/run/engine:${process.env.PATH}`
  execFileSync('sh', ['-c', engine.socketCommand])
  let service: ChildProcess | undefined
  try {
    await once(start('status', '--wait'), 'exit')
    mkdirSync('/var/lib/flannelette', { recursive: true })
    writeFileSync('/var/lib/flannelette/docker-network', '')
    const run = (index: number): string => {
      const replica = replicaOf('shop', `service${Math.floor(index / REPLICAS)}`, index % REPLICAS)
      return engine.run({ ...replica, address: `10.244.${17 + (index >> 8)}.${index & 255}` }).plan.name
    }
    const names = Array.from({ length: CONTAINERS }, (_, index) => run(index))
    const starts: number[] = []
    const additions: number[] = []
    for (let round = 0; round < ROUNDS; round++) {
      if (service !== undefined) await stop(service)
      for (const directory of [NAMES_DIRECTORY, NAMES_RUN_DIRECTORY])
        rmSync(directory, { recursive: true, force: true })
      service = start('names')
      starts.push(await secondsUntilServed(names.at(-1)!))
      await pause(2000)
      additions.push(await secondsUntilServed(run(CONTAINERS + round)))
    }
    console.log(`seconds from the first start until ${CONTAINERS} containers are served: ${summary(starts)}`)
    console.log(`seconds until one more is served: ${summary(additions)}`)
    await measureIdle(service!.pid!)
  } finally {
    await Promise.all([service && stop(service), stop(daemon), engine.close()])
  }
}

addSbinToPath()
if (process.argv.includes(IN_NAMESPACE)) {
  execFileSync('sh', ['-ec', PREPARE])
  if (process.argv.includes('lookups')) await measureLookups()
  else if (process.argv.includes('many')) await measureManyNames()
  else await measure()
} else {
  const { status } = spawnSync('unshare', ['--net', '--mount', ...process.argv, IN_NAMESPACE], { stdio: 'inherit' })
  process.exitCode = status ?? 1
}
