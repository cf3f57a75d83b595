// `npm run bench:part -- cluster`: how long pods on two nodes cannot reach each other when the daemon of one node is killed, hangs
// or is replaced. The cluster has real kubelets, and the manifests of docs/deploy/kubernetes.
import { setTimeout as pause } from 'node:timers/promises'
import { EXIT } from '../../src/base/errors.ts'
import { addSbinToPath } from '../../src/host/search-path.ts'
import { NODES } from '../../test/support/cluster/addresses.ts'
import { Cluster } from '../../test/support/cluster/cluster.ts'
import { flannelObjects, installFlanneld, manifestOf } from '../../test/support/cluster/flannel-imitation.ts'
import { GapMeter } from '../../test/support/cluster/gap-meter.ts'
import { clusterBlocker } from '../../test/support/cluster/images.ts'
import { applyKustomization, DAEMON_SET, NAMESPACE, rolledOut } from '../../test/support/cluster/install.ts'
import { until } from '../../test/support/cluster/until.ts'
import { startWorkloads, type Workloads } from '../../test/support/cluster/workloads.ts'

const KILLS = 5
/** The time for which a new daemon runs before the next disturbance. */
const SETTLE_MS = 2000

/** Returns the process of node2 that forwards. A parent may hold the socket of the tunnel too, so it is the youngest holder. */
async function forwardingProcess(cluster: Cluster): Promise<string | undefined> {
  const sockets = await cluster.on('node2', ['ss', '--udp', '--all', '--processes', 'sport = :8472'])
  const pids = [...sockets.matchAll(/pid=(\d+)/g)].map(([, pid]) => Number(pid))
  return pids.length === 0 ? undefined : String(Math.max(...pids))
}

async function signalDaemon(cluster: Cluster, signal: NodeJS.Signals): Promise<void> {
  const pid = await until('the daemon of node2', () => forwardingProcess(cluster))
  await cluster.on('node2', ['kill', `-${signal}`, pid])
}

/** Prints a row of the table. The meter waits until packets flow again. */
async function measure(event: string, { web1, web2 }: Workloads, disturb: () => Promise<void>): Promise<void> {
  const meter = await GapMeter.start(web1, web2)
  await pause(SETTLE_MS)
  await disturb()
  const { pingGapMs, pingsLost, pingsSent, tcpStallMs } = await meter.stop()
  console.log(`| ${event} | ${pingGapMs} ms | ${pingsLost} of ${pingsSent} | ${tcpStallMs} ms |`)
}

/** Gives the nodes to the kernel's VXLAN, set up by an imitation of flanneld. */
async function changeToFlannel(cluster: Cluster): Promise<void> {
  await cluster.kubectl([`--namespace=${NAMESPACE}`, 'delete', DAEMON_SET, '--cascade=foreground'])
  for (const node of NODES) await cluster.on(node, ['rm', '-r', '/var/lib/flannelette'])
  await installFlanneld(cluster)
  await cluster.kubectl(['apply', '--filename=-'], manifestOf(flannelObjects('repository')))
  await rolledOut(cluster)
}

async function measureAll(cluster: Cluster): Promise<void> {
  await applyKustomization(cluster)
  await rolledOut(cluster)
  const pods = await startWorkloads(cluster)
  console.log('| event | longest gap of a ping every 10 ms | pings lost | longest TCP stall |\n|---|---|---|---|')
  await measure('none', pods, () => pause(SETTLE_MS))
  await measure('rollout', pods, async () => {
    await cluster.kubectl([`--namespace=${NAMESPACE}`, 'rollout', 'restart', DAEMON_SET])
    await rolledOut(cluster)
  })
  for (let kill = 1; kill <= KILLS; kill++) {
    await measure(`SIGKILL, ${kill} of ${KILLS}`, pods, () => signalDaemon(cluster, 'SIGKILL'))
  }
  await measure('SIGSTOP', pods, () => signalDaemon(cluster, 'SIGSTOP'))
  await changeToFlannel(cluster)
  await measure('replacing flannel', pods, async () => {
    await cluster.kubectl(['replace', '--filename=docs/deploy/kubernetes/daemonset.yaml'])
    await rolledOut(cluster)
  })
  // A stopped API server accepts connections, and answers nothing.
  await measure('SIGKILL while the API server is silent', pods, async () => {
    await cluster.signal('control', 'kube-apiserver', 'SIGSTOP')
    await signalDaemon(cluster, 'SIGKILL')
  })
}

async function main(): Promise<void> {
  const blocker = clusterBlocker()
  if (blocker !== undefined) {
    console.error(`cannot start a cluster: ${blocker}`)
    process.exit(EXIT.failed)
  }
  const cluster = await Cluster.up()
  for (const signal of ['SIGINT', 'SIGTERM']) {
    process.once(signal, () => void cluster.down().finally(() => process.exit(EXIT.interrupted)))
  }
  try {
    await measureAll(cluster)
  } finally {
    await cluster.down()
  }
}

addSbinToPath()
await main()
