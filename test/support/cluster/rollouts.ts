// Steps that the tests of rollouts share.
import { readFile } from 'node:fs/promises'
import { onTestFinished } from 'vitest'
import type { NodeName } from './addresses.ts'
import type { Cluster } from './cluster.ts'
import { GapMeter } from './gap-meter.ts'
import { DAEMON_SET, daemonPods, NAMESPACE } from './install.ts'
import { startWorkloads } from './workloads.ts'

/** Runs kubectl in the namespace of the DaemonSet. */
export function inNamespace(cluster: Cluster, ...words: string[]): Promise<string> {
  return cluster.kubectl([`--namespace=${NAMESPACE}`, ...words])
}

/** Lets both nodes roll at once and without a pause, which takes a third of the time. */
export async function hurry(cluster: Cluster, minReadySeconds = 0): Promise<void> {
  const spec = { minReadySeconds, updateStrategy: { rollingUpdate: { maxSurge: 2 } } }
  await inNamespace(cluster, 'patch', DAEMON_SET, '--patch', JSON.stringify({ spec }))
}

/** Runs `work` under a ping and a TCP stream in each family, and prints the gaps. Resolves with the number of lost pings. */
export async function pingsLostDuring(cluster: Cluster, what: string, work: () => Promise<unknown>): Promise<number> {
  const { web1, web2 } = await startWorkloads(cluster)
  const meters: GapMeter[] = []
  for (const family of cluster.families) {
    const meter = await GapMeter.start(web1, web2, family)
    onTestFinished(() => meter.abort())
    meters.push(meter)
  }
  await work()
  const results = await Promise.all(meters.map((meter) => meter.stop()))
  for (const [index, { pingsLost, pingsSent, pingsOverflowed, pingGapMs, tcpStallMs }] of results.entries()) {
    const pings = `${pingsLost} of ${pingsSent} pings lost, ${pingsOverflowed} beyond the socket of ping, longest gap ${pingGapMs} ms`
    console.log(`${what}, ${cluster.families[index]}: ${pings}; longest TCP stall ${tcpStallMs} ms`)
  }
  return results.reduce((sum, { pingsLost }) => sum + pingsLost, 0)
}

/** The status file of a node, whichever pod has written it. */
export async function statusOn(cluster: Cluster, node: NodeName) {
  return JSON.parse(await readFile(`${cluster.folder}/${node}/var/lib/flannelette/status.json`, 'utf8'))
}

/** Returns the pods of the DaemonSet that are ready, each with the number of its restarts. */
export async function readyPods(cluster: Cluster, node?: NodeName): Promise<Record<string, number>> {
  const pods = await daemonPods(cluster, node)
  return Object.fromEntries(
    pods.flatMap(({ metadata, status }) => {
      const [container] = status.containerStatuses ?? []
      return container?.ready ? [[metadata.name, container.restartCount]] : []
    }),
  )
}
