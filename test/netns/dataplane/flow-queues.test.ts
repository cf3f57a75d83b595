// Flow queues of two daemons on the real kernel: a light flow passes a backlog, and no flow passes itself.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { FLOW_QUANTA } from '../../../dataplane/worker/queue-turns.ts'
import { attempt } from '../../../src/host/command.ts'
import { usableMemoryBytes } from '../../../src/host/usable-memory.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import {
  daemonArguments,
  RunningDaemon,
  runDaemons,
  startDaemon,
  twoHosts,
} from '../../support/lab/daemon-under-test.ts'
import { FLOWS, NumberedFlows } from '../../support/scenarios/numbered-flows.ts'
import { replace } from '../../support/scenarios/takeover.ts'

const PORT = 5000
/** Datagrams of a backlog, which fit into one queue, and their bytes. */
const BACKLOG = 900
const BULK_BYTES = 1400
/** Datagrams of the backlog in one GRO batch. A turn ends after a whole receive. */
const MESSAGE_FRAMES = 44
const LIGHT_FLOWS = 16

async function twoNodes() {
  const hosts = twoHosts()
  const daemons = await runDaemons(hosts)
  const [near, far] = daemons.map((daemon, index) => {
    const host = hosts[index]!
    return { host, daemon, namespace: host.namespace, address: daemon.overlayAddress }
  })
  return { near: near!, far: far! }
}

/** Runs `fill` while the daemon reads nothing. A worker stops only after the thread that takes the signal has run. */
async function whileStopped({ pid }: RunningDaemon, fill: () => unknown): Promise<void> {
  process.kill(pid, 'SIGSTOP')
  const isStopped = (thread: string) =>
    readFileSync(`/proc/${pid}/task/${thread}/status`, 'latin1').includes('(stopped)')
  try {
    await expect
      .poll(() => readdirSync(`/proc/${pid}/task`).every(isStopped), { timeout: 20_000, interval: 5 })
      .toBe(true)
    await fill()
  } finally {
    process.kill(pid, 'SIGCONT')
  }
}

test('light flows pass the backlog of another flow, in the queues of the device and in the sockets', async (context) => {
  if (usableMemoryBytes() < 14 * 2 ** 30) context.skip('with less than 14 GiB of memory, no queue holds the backlog')
  const { near, far } = await twoNodes()
  const receiver = NamespaceSocket.udp(far.namespace, { from: [far.address, PORT] })
  const open = () => NamespaceSocket.udp(near.namespace, { to: [far.address, PORT] })
  const bulk = open()
  const light = Array.from({ length: LIGHT_FLOWS }, open)
  const sent = () => near.daemon.status?.counters['outbound.packets.passed'] ?? 0
  for (const { daemon } of [near, far]) {
    await whileStopped(daemon, async () => {
      for (let count = 0; count < BACKLOG; count++) bulk.writeNow(new Uint8Array(BULK_BYTES))
      for (const socket of light) socket.writeNow(new Uint8Array(1))
      if (daemon === far.daemon)
        await expect.poll(sent, { timeout: 20_000 }).toBeGreaterThanOrEqual(2 * (BACKLOG + LIGHT_FLOWS))
    })
    const arrived = await receiver.readMany(BACKLOG + LIGHT_FLOWS)
    expect(arrived).toHaveLength(BACKLOG + LIGHT_FLOWS)
    // One flow in 16 shares the queue of the backlog, and one in 8 its socket.
    const early = arrived.slice(0, FLOW_QUANTA.socketPackets + 4 * MESSAGE_FRAMES).filter(({ length }) => length === 1)
    expect(early.length).toBeGreaterThanOrEqual(LIGHT_FLOWS / 4)
  }
})

test(`${FLOWS} flows arrive in order under overload, and across takeovers of sender and receiver`, async () => {
  const { near, far } = await twoNodes()
  const flows = new NumberedFlows(near, far)
  // The first answers meet full queues: a kernel that moved the flows now would reorder them.
  await whileStopped(near.daemon, () => {
    flows.send(600)
    flows.answer()
  })
  flows.send(200)
  await flows.settle()
  const beforeTakeovers = flows.received
  const successors = await flows.during(
    Promise.all([near, far].map(({ host, daemon }) => replace(daemon, startDaemon(host, ['--take-over'])))),
  )
  await flows.settle()
  expect(flows.overtaken).toBe(0)
  expect(beforeTakeovers).toBeGreaterThan(100 * FLOWS)
  expect(flows.received).toBeGreaterThan(beforeTakeovers + 4 * FLOWS)
  const { features, counters } = successors[0]!.status!
  expect(features['flow-queues']?.on).toBe(true)
  expect(counters['outbound.lost.tun-queue-full']).toBeGreaterThan(FLOWS)
})

test('the queues of a host with 512 MiB hold less than a tenth of it, also those that a larger daemon has handed over', async () => {
  const memoryBytes = 512 * 2 ** 20
  const [host, peer] = twoHosts()
  const meminfo = `${host.store}.meminfo`
  writeFileSync(meminfo, `MemTotal: ${memoryBytes / 1024} kB\n`)
  // `ip netns exec` has given the shell a mount namespace of its own.
  const onSmallHost = ['sh', '-c', 'mount --bind "$0" /proc/meminfo && exec "$@"', meminfo]
  const startSmall = (...flags: string[]) => new RunningDaemon(host, [...onSmallHost, ...daemonArguments(host, flags)])
  const expectQueues = async (count: number) => {
    const [link] = JSON.parse((await attempt(['ip', '-d', '-j', 'link', 'show', 'flannel.1'], host)).stdout)
    const sockets = (await attempt(['ss', '-uanm', 'sport', '=', '8472'], host)).stdout
    const buffers = [...sockets.matchAll(/\brb(\d+)/g)].map(([, bytes]) => Number(bytes))
    expect(link.linkinfo.info_data.numqueues).toBe(count)
    expect(buffers).toHaveLength(count)
    const heldBytes = count * link.txqlen * 65_536 + buffers.reduce((sum, bytes) => sum + bytes)
    expect(heldBytes).toBeLessThan(memoryBytes / 10)
    expect(heldBytes).toBeGreaterThan(memoryBytes / 20)
  }
  const [large, far] = await runDaemons([host, peer])
  const successor = await replace(large!, startSmall('--take-over'))
  await expectQueues(16)
  // The running workers need their 16 queues also of a device that is created again.
  await attempt(['ip', 'link', 'delete', 'flannel.1'], host)
  await expect.poll(() => successor.output, { timeout: 30_000 }).toContain('restored')
  await expectQueues(16)
  await successor.end('SIGTERM')

  const restarted = startSmall()
  await restarted.ready(1)
  await expectQueues(4)
  expect(restarted.output).not.toContain('receive buffer')
  expect((await attempt(['ping', '-c', '1', '-w', '20', far!.overlayAddress], host)).stdout).toContain(' 1 received')
})
