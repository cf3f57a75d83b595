// The unpacked tarball beside the real flanneld on etcd, which must be in PATH. All faults share one cluster.
import { expect, test } from 'vitest'
import { isInstalled, run } from '../../../src/host/command.ts'
import { printedSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { Underlay } from '../../support/etcd/etcd-network.ts'
import { FlanneldHost, NO_FLANNELD } from '../../support/flanneld/flanneld-host.ts'
import { type FaultyCluster, REPORTED_FAULTS } from '../../support/flanneld/reported-faults.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { expectPing } from '../../support/kubernetes/cluster-network.ts'
import { packageObstacle, packTarball } from '../../support/package/release.ts'

async function startCluster(): Promise<FaultyCluster> {
  const underlay = new Underlay()
  const etcd = await underlay.etcd()
  const node = new FlanneldHost(underlay.host(1))
  const peer = new FlanneldHost(underlay.host(2))
  const restart: FaultyCluster['restart'] = (host, flags = ['--iface=eth0']) =>
    host.start(['flanneld', '-ip-masq', '-etcd-endpoints', etcd.url, `--subnet-file=${host.subnetFile}`, ...flags])
  for (const [index, host] of [node, peer].entries()) {
    host.shell('ip route add default via 192.0.2.101')
    host.writeSubnetFile(index + 1)
    await restart(host)
    host.addPod(index + 1)
  }
  return { node, peer, etcd, restart, switchNamespace: underlay.namespace }
}

async function followRemedy({ node, restart }: FaultyCluster, report: string): Promise<void> {
  // The advice of the verdict ends at the first empty line.
  const advice = report.slice(report.indexOf('next: ')).split('\n\n')[0]!
  if (advice.startsWith('next: Restart flanneld')) await restart(node)
  else await runSteps(printedSteps(advice), (line) => node.shell(line))
}

test("the first sentence of doctor names the cause of faults that flannel's users have reported", async (context) => {
  const obstacle = isInstalled('flanneld') ? packageObstacle() : NO_FLANNELD
  if (obstacle !== null) context.skip(obstacle)
  const unpacked = temporaryDirectory()
  await run(['tar', '-xzf', await packTarball(), '-C', unpacked, '--strip-components=1'], { timeoutMs: 120_000 })
  const cluster = await startCluster()
  const { node } = cluster
  node.program = [`${unpacked}/bin/flannelette`]
  await expectPing(node.pod, '10.244.2.2')
  await node.expectHealthy()

  for (const { title, source, cause, apply, undo } of REPORTED_FAULTS) {
    await apply(cluster)
    const { verdict, stdout, output, exitCode } = await node.run('doctor --flanneld')
    console.log(`${title} (${source})\n${stdout}`)
    expect.soft(verdict, title).toMatch(cause)
    expect.soft(exitCode, title).toBe(1)
    expect
      .soft(output, title)
      .not.toMatch(/flannelette (run|status|network|init|join)|--state-dir|--dataplane|link delete/)
    if (undo === 'remedy') await followRemedy(cluster, stdout)
    else await undo(cluster)
    await expectPing(node.pod, '10.244.2.2')
    await node.expectHealthy()
  }
})
