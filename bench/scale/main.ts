// `npm run bench:part -- scale`: what a large cluster costs one daemon, with both dataplanes. The store is real, and the peers
// are only its entries. `--build DIRECTORY` adds another build, which is measured in turns with this one.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { mainProgram } from '../../src/base/own-program.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { ROUNDS, summary } from '../rounds.ts'
import { measureDaemon } from './daemon.ts'
import { type BenchStore, startEtcd, startKubernetes } from './stores.ts'

const WRITERS = 8
const NETWORK = `mount -t tmpfs tmpfs /run
  ip link set lo up
  ip link add eth0 up type veth peer name far
  ip link set far up
  ip address add 192.0.2.1/24 dev eth0
  ip route add default via 192.0.2.2
  echo 1 >/proc/sys/net/ipv4/ip_forward`

const { values: flags } = parseArgs({
  options: {
    kubernetes: { type: 'boolean', default: false },
    peers: { type: 'string', default: '5000' },
    joins: { type: 'string', default: '20' },
    'interval-ms': { type: 'string', default: '500' },
    rounds: { type: 'string', default: String(ROUNDS) },
    build: { type: 'string', multiple: true, default: [] },
  },
})

async function compare(store: BenchStore, directory: string): Promise<void> {
  let peers = 0
  const addPeer = () => store.addPeer(++peers)
  const fill = async () => {
    while (peers < Number(flags.peers)) await addPeer()
  }
  await Promise.all(Array.from({ length: WRITERS }, fill))

  const joins = { count: Number(flags.joins), intervalMs: Number(flags['interval-ms']), addPeer }
  const programs = [mainProgram(), ...flags.build.map((build) => `${build}/dist/src/main.js`)]
  const contestants = ['userspace', 'kernel'].flatMap((dataplane) =>
    programs.map((program) => ({ program, dataplane, runs: [] as Record<string, number>[] })),
  )
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (const { program, dataplane, runs } of contestants) {
      const state = mkdtempSync(`${directory}/state-`)
      const files = [`--state-dir=${state}`, `--subnet-file=${state}/subnet.env`]
      runs.push(await measureDaemon([program, 'run', `--dataplane=${dataplane}`, ...files, ...store.flags], joins))
    }
  }
  for (const { program, dataplane, runs } of contestants) {
    console.log(`${program}, ${dataplane}, ${flags.peers} peers`)
    for (const heading of Object.keys(runs[0]!))
      console.log(`  ${heading}: ${summary(runs.map((run) => run[heading]!))}`)
  }
}

async function measure(): Promise<void> {
  execFileSync('sh', ['-ec', NETWORK])
  // /tmp may be in memory, where the daemon writes its status more often.
  const directory = mkdtempSync('/var/tmp/flannelette-bench-')
  try {
    const store = flags.kubernetes ? await startKubernetes(directory) : await startEtcd()
    await compare(store, directory).finally(() => store.close())
  } finally {
    rmSync(directory, { recursive: true })
  }
}

addSbinToPath()
if (process.env.BENCH_IS_ISOLATED === undefined) {
  const isolation = ['--net', '--mount', '--pid', '--mount-proc', '--kill-child']
  const env = { ...process.env, BENCH_IS_ISOLATED: '1' }
  process.exitCode = spawnSync('unshare', [...isolation, ...process.argv], { env, stdio: 'inherit' }).status ?? 1
} else {
  await measure()
}
