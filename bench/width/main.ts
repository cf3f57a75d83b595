// `npm run bench:part -- width`: what the daemon's start, the commands and the CNI plugin cost on hosts with many pods, peers,
// rules, routes and connections. This build and the oldest peer take turns on the same host.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { mainProgram } from '../../src/base/own-program.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { buildOf, OLDEST_PEER, outputOfBuild } from '../../test/support/compat/releases.ts'
import { median } from '../median.ts'
import { ROUNDS, summary } from '../rounds.ts'
import { COMMANDS, measureCommand, measureStart, TRACE_START } from './commands.ts'
import { STATE_DIRECTORY, startDaemon } from './daemon.ts'
import { announceVtep, buildHost, HOSTS, type HostSize } from './host.ts'

const { values: flags } = parseArgs({
  options: {
    host: { type: 'string', multiple: true, default: Object.keys(HOSTS) },
    /** `daemon` selects no command. */
    command: { type: 'string', multiple: true, default: Object.keys(COMMANDS) },
    legacy: { type: 'boolean', default: false },
    rounds: { type: 'string', default: String(ROUNDS) },
  },
})

const BUILDS = [join(dirname(mainProgram()), '../..'), buildOf(OLDEST_PEER)]
/** The other hosts only show how the daemon's start grows. */
const HOSTS_WITH_COMMANDS = ['usual', 'large']

type Figures = Map<string, number>

async function measureBuild(build: string, size: HostSize, commands: readonly string[]): Promise<Figures> {
  const daemon = await startDaemon(build)
  const figures: Figures = new Map()
  figures.set("the daemon's start, CPU s", daemon.cpuSeconds)
  figures.set("the daemon's start, peak MiB", daemon.peakMiB)
  try {
    const { node } = JSON.parse(readFileSync(`${STATE_DIRECTORY}/status.json`, 'utf8'))
    if (commands.length > 0) announceVtep(node.mac, size)
    for (const name of commands) {
      const measure = name === TRACE_START ? measureStart : measureCommand
      const { cpuSeconds, seconds } = await measure(COMMANDS[name]!(build))
      figures.set(`${name}, CPU s`, cpuSeconds)
      if (name.startsWith('doctor')) figures.set(`${name}, elapsed s`, seconds)
    }
  } finally {
    await daemon.stop()
  }
  await outputOfBuild(build, 'cleanup', '--yes', `--state-dir=${STATE_DIRECTORY}`)
  rmSync(STATE_DIRECTORY, { recursive: true, force: true })
  return figures
}

async function compareOn(host: string): Promise<void> {
  const size = HOSTS[host]!
  await buildHost(size, 'iptables-restore')
  const commands = HOSTS_WITH_COMMANDS.includes(host) ? flags.command.filter((name) => name in COMMANDS) : []
  const runs: Figures[][] = BUILDS.map(() => [])
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (const [index, build] of BUILDS.entries()) runs[index]!.push(await measureBuild(build, size, commands))
  }
  console.log(`\n| ${host} host | this build | ${OLDEST_PEER.version} | ratio |\n|---|---|---|---|`)
  for (const heading of runs[0]![0]!.keys()) {
    const [now = [], before = []] = runs.map((ofBuild) => ofBuild.map((figures) => figures.get(heading)!))
    console.log(`| ${heading} | ${summary(now)} | ${summary(before)} | ${(median(now) / median(before)).toFixed(2)} |`)
  }
}

/** Measures each host in namespaces of its own, in which `iptables` is the wanted variant. */
function isolateHosts(): void {
  const programs = mkdtempSync(join(tmpdir(), 'flannelette-bench-'))
  const multi = `/usr/sbin/xtables-${flags.legacy ? 'legacy' : 'nft'}-multi`
  for (const name of ['iptables', 'ip6tables'])
    for (const suffix of ['', '-save', '-restore']) symlinkSync(multi, join(programs, name + suffix))
  const isolation = ['--net', '--mount', '--pid', '--mount-proc', '--kill-child']
  for (const host of flags.host) {
    const env = { ...process.env, BENCH_HOST: host, PATH: `${programs}:${process.env.PATH}` }
    process.exitCode ||= spawnSync('unshare', [...isolation, ...process.argv], { env, stdio: 'inherit' }).status ?? 1
  }
  rmSync(programs, { recursive: true })
}

addSbinToPath()
if (process.env.BENCH_HOST === undefined) isolateHosts()
else await compareOn(process.env.BENCH_HOST)
