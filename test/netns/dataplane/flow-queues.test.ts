// Flow queues of two daemons on the real kernel: a light flow passes a backlog, and no flow passes itself.
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { FLOW_QUANTA } from '../../../dataplane/worker/queue-turns.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { type RunningDaemon, runDaemons, startDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'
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

test('light flows pass the backlog of another flow, in the queues of the device and in the sockets', async () => {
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
