// Takeovers between this build and the last release.
import { expect, type TestContext, test } from 'vitest'
import { programOf, requireRelease } from '../support/compat/releases.ts'
import { expectPing } from '../support/kubernetes/cluster-network.ts'
import {
  daemonArguments,
  type Host,
  RunningDaemon,
  readyDaemon,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../support/lab/daemon-under-test.ts'
import { NumberedFlows } from '../support/scenarios/numbered-flows.ts'
import { pingedNode, replace } from '../support/scenarios/takeover.ts'

function released(context: TestContext) {
  const program = programOf(requireRelease(context))
  return (host: Host, ...flags: string[]) => new RunningDaemon(host, daemonArguments(host, flags).with(1, program))
}

const flowQueuesOf = (daemon: RunningDaemon) => daemon.status?.features['flow-queues']

test('the last release takes over from this build and hands the node back, and every flow continues', async (context) => {
  const start = released(context)
  const { host, peer, first, successor, lost } = await pingedNode()
  const own = { namespace: host.namespace, address: first.overlayAddress }
  const other = { namespace: peer.namespace, address: first.status!.peers[0]!.subnet.replace(/\/\d+$/, '') }
  const old = await replace(first, start(host, '--take-over'))
  const last = await replace(old, successor())
  expect(await lost()).toEqual([])
  expect(flowQueuesOf(last)?.on).toBe(true)
  expect(last.status?.entropy).toBe('128 source ports')
  await new NumberedFlows(own, other).settle()
  await new NumberedFlows(other, own).settle()
})

test('this build reads all queues and sockets that the last release has opened, and hands them back', async (context) => {
  const start = released(context)
  const [host, peer] = twoHosts()
  const old = start(host)
  const far = await readyDaemon(peer, 1, ['--source-ports=16'])
  await old.ready(1)
  const own = { namespace: host.namespace, address: old.overlayAddress }
  const other = { namespace: peer.namespace, address: far.overlayAddress }
  const outbound = new NumberedFlows(own, other)
  const inbound = new NumberedFlows(other, own)
  let running = old
  for (const successor of [() => startDaemon(host, ['--take-over']), () => start(host, '--take-over')]) {
    running = await inbound.during(replace(running, successor()))
    await outbound.settle()
    await inbound.settle()
  }
  expect(inbound.overtaken).toBe(0)
})

test('a network of the last release without Backend in its config stays on udp, host by host', async (context) => {
  const start = released(context)
  const hosts = twoHosts()
  writeConfig(hosts[0].store, { Network: '10.244.0.0/16' })
  const [first, second] = [start(hosts[0]), start(hosts[1])]
  await Promise.all([first.ready(1), second.ready(1)])
  const subnets = [first, second].map(({ status }) => status?.lease?.subnet)
  const takenOver = await replace(first, startDaemon(hosts[0], ['--take-over']))
  await second.end('SIGTERM')
  const restarted = await readyDaemon(hosts[1], 1)
  await takenOver.ready(1)
  expect([takenOver, restarted].map(({ status }) => [status?.node?.backend, status?.lease?.subnet])).toEqual(
    subnets.map((subnet) => ['udp', subnet]),
  )
  await expectPing(hosts[0], restarted.overlayAddress)
})
