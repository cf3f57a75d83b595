// `npm run bench:nodes`: the time that `flannelette nodes` takes for 250 nodes, of which 200 are silent. It runs in a network
// namespace of its own, with the etcd of `init`. The silent nodes are on a link, so their packets wait for ARP.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { parseIpv4 } from '../../dataplane/index.ts'
import { systemClock } from '../../src/base/clock.ts'
import { silentLog } from '../../src/base/log.ts'
import { mainProgram } from '../../src/base/own-program.ts'
import { parseNetworkConfig } from '../../src/config/network-config.ts'
import { openEtcdStore } from '../../src/daemon/store/etcd/etcd-store.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { vxlanData } from '../../src/model/lease/flannel-json.ts'
import type { NodeRow } from '../../src/setup/hosts/node-table.ts'
import { clientOptions, type NodeAccess } from '../../src/setup/store/etcd/client.ts'
import { DEFAULT_STORE_PORT, storePaths } from '../../src/setup/store/etcd/layout.ts'
import { etcdArguments } from '../../src/setup/store/etcd/member-config.ts'
import { findEtcd, prepareStore } from '../../src/setup/store/first-host/prepare.ts'
import { provisionStore } from '../../src/setup/store/first-host/provision.ts'
import { ROUNDS, summary } from '../daemon/rounds.ts'
import { childTicks } from '../daemon/status-start.ts'

const SILENT = 200
const ANSWERING = 50
const CONFIG = '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}'
const IN_NAMESPACE = '--in-namespace'

function buildNetwork(): void {
  const commands = [
    'link set lo up',
    'link add near type veth peer name far',
    'address add 192.0.2.254/24 dev near',
    'link set near up',
    'link set far up',
  ]
  execFileSync('ip', ['-batch', '-'], { input: `${commands.join('\n')}\n` })
}

/** The addresses of loopback answer. */
async function addNodes(access: NodeAccess): Promise<void> {
  const silent = Array.from({ length: SILENT }, (_, index) => parseIpv4('192.0.2.1')! + index)
  const answering = Array.from({ length: ANSWERING }, (_, index) => parseIpv4('127.0.1.1')! + index)
  const network = parseNetworkConfig(CONFIG)
  const tools = { clock: systemClock(), log: silentLog, random: Math.random, hostName: 'bench' }
  const store = openEtcdStore(clientOptions(access), tools)
  try {
    for (const publicIp of [...silent, ...answering]) {
      const attributes = { publicIp, publicIpv6: null, backendType: 'vxlan', backendData: vxlanData(1, publicIp) }
      await store.acquire({ network, publicIp, previousSubnets: [], attributes: () => attributes })
    }
  } finally {
    await store.close()
  }
}

function secondsOfListing(directory: string, { endpoints, username, password }: NodeAccess): number {
  const { ca, clientCertificate, clientKey } = storePaths(directory)
  const flags = [
    ...['--etcd-endpoints', endpoints.join(','), '--etcd-username', username, '--state-dir', `${directory}/state`],
    ...['--etcd-cafile', ca, '--etcd-certfile', clientCertificate, '--etcd-keyfile', clientKey],
  ]
  const env = { FLANNELETTE_ETCD_PASSWORD: password }
  const startMs = performance.now()
  const text = execFileSync(process.execPath, [mainProgram(), 'nodes', '--json', ...flags], { env, encoding: 'utf8' })
  const seconds = (performance.now() - startMs) / 1000
  const { nodes } = JSON.parse(text) as { nodes: NodeRow[] }
  const answered = nodes.filter(({ answers }) => answers).length
  if (nodes.length === SILENT + ANSWERING && answered === ANSWERING) return seconds
  throw new Error(`the command has listed ${nodes.length} nodes, of which ${answered} answer`)
}

async function measure(): Promise<void> {
  buildNetwork()
  const directory = mkdtempSync(`${tmpdir()}/flannelette-bench-`)
  await prepareStore({
    directory,
    etcd: findEtcd(),
    addresses: ['127.0.0.1'],
    port: DEFAULT_STORE_PORT,
  })
  const [program, ...args] = etcdArguments(findEtcd(), storePaths(directory).config)
  const etcd = spawn(program, args, { stdio: 'ignore' })
  const ended = once(etcd, 'close')
  try {
    const { access } = await provisionStore({ directory, networkConfig: CONFIG })
    await addNodes(access)
    const ticksBefore = childTicks()
    const seconds = Array.from({ length: ROUNDS }, () => secondsOfListing(directory, access))
    console.log(`seconds of nodes, with ${ANSWERING} answering and ${SILENT} silent nodes: ${summary(seconds)}`)
    console.log(`CPU seconds of one run: ${((childTicks() - ticksBefore) / 100 / ROUNDS).toFixed(2)}`)
  } finally {
    etcd.kill('SIGKILL')
    await ended
    rmSync(directory, { recursive: true })
  }
}

addSbinToPath()
if (process.argv.includes(IN_NAMESPACE)) {
  await measure()
} else {
  const { status } = spawnSync('unshare', ['--net', ...process.argv, IN_NAMESPACE], { stdio: 'inherit' })
  process.exitCode = status ?? 1
}
