// Takeovers and restarts between this build and the releases. Version 0.1.0 has no takeover.
import { expect, type TestContext, test } from 'vitest'
import {
  programOf,
  RELEASE_0_1_0,
  RELEASE_0_2_0,
  RELEASE_0_3_0,
  type Release,
  requireBuild,
  withLastRelease,
} from '../support/compat/releases.ts'
import { untilAnswered } from '../support/lab/answered.ts'
import {
  daemonArguments,
  type Host,
  RunningDaemon,
  readyDaemon,
  startDaemon,
  twoHosts,
} from '../support/lab/daemon-under-test.ts'
import { FULL_RATE, SteadyPing } from '../support/lab/steady-ping.ts'
import { NumberedFlows } from '../support/scenarios/numbered-flows.ts'
import { pingedNode, replace } from '../support/scenarios/takeover.ts'

/** Far fewer than the pings of a trial. */
const MAX_LOST_PINGS = 8

function released(context: TestContext, release: Release) {
  const program = programOf(requireBuild(release, context))
  return (host: Host, ...flags: string[]) => new RunningDaemon(host, daemonArguments(host, flags).with(1, program))
}

const flowQueuesOf = (daemon: RunningDaemon) => daemon.status?.features['flow-queues']

test.for([1, 2])(
  'this build continues on the queues of version 0.2.0 without a loss: %i workers',
  async (count, context) => {
    const workers = `--workers=${count}`
    const [host, peer] = twoHosts()
    const old = released(context, RELEASE_0_2_0)(host, workers)
    await readyDaemon(peer, 1)
    await old.ready(1)
    await untilAnswered(peer.namespace, old.overlayAddress, 10_000)
    const ping = new SteadyPing(peer.namespace, old.overlayAddress, 56, FULL_RATE)
    await ping.nextAnswer()
    const next = await replace(old, startDaemon(host, [workers, '--take-over']))
    await ping.nextAnswer()
    expect((await ping.end()).lost).toEqual([])
    expect(flowQueuesOf(next)?.on).toBe(true)

    await next.end('SIGTERM')
    const restarted = await readyDaemon(host, 1, [workers])
    await untilAnswered(peer.namespace, restarted.overlayAddress, 10_000)
    expect(flowQueuesOf(restarted)?.on).toBe(true)
  },
)

test.for([RELEASE_0_1_0, RELEASE_0_2_0])(
  'a restart rolls back to version $version, which replaces the device',
  async (release, context) => {
    const start = released(context, release)
    const [host, peer] = twoHosts()
    await readyDaemon(peer, 0)
    await (await readyDaemon(host, 1)).end('SIGTERM')
    const old = start(host)
    await old.ready(1)
    await untilAnswered(peer.namespace, old.overlayAddress, 10_000)
    expect(old.warnings).toContainEqual(expect.stringContaining('was made for several workers'))
  },
)

test.for(withLastRelease(RELEASE_0_3_0))(
  'version $version takes over from this build and hands the node back, and every flow continues',
  async (release, context) => {
    const start = released(context, release)
    const { host, peer, first, successor, lost } = await pingedNode()
    const own = { namespace: host.namespace, address: first.overlayAddress }
    const other = { namespace: peer.namespace, address: first.status!.peers[0]!.subnet.replace(/\/\d+$/, '') }
    const old = await replace(first, start(host, '--take-over'))
    const last = await replace(old, successor())
    expect((await lost()).length).toBeLessThanOrEqual(release === RELEASE_0_3_0 ? MAX_LOST_PINGS : 0)
    expect(flowQueuesOf(last)?.on).toBe(true)
    expect(last.status?.entropy).toBe('128 source ports')
    await new NumberedFlows(own, other).settle()
    await new NumberedFlows(other, own).settle()
  },
)

test.for(withLastRelease(RELEASE_0_3_0))(
  'this build reads all queues and sockets that version $version has opened, and hands them back',
  async (release, context) => {
    const start = released(context, release)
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
  },
)
