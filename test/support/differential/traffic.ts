// The table of traffic of the differential test. Each row sends a fixed amount, and limits what it has in flight, so that a
// busy machine changes only how long it takes.
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { connectFrom, NamespaceSocket } from '../host/namespace-socket.ts'
import { POD } from './addresses.ts'
import { KEEPALIVE_MS, runConnections, runIdleConnections } from './connections.ts'
import { DatagramFlow } from './datagram-flow.ts'
import type { Network } from './network.ts'
import { emptyOutcome, type LinkLoss, type Outcome } from './outcome.ts'
import { loadRules } from './rules.ts'
import { recordUsedPorts } from './used-ports.ts'

/** Pings and streams of datagrams last for so many ticks. */
const TICKS = 120
const TICK_MS = 20
/** Twice what the slow link carries. */
const STREAM_BITS_PER_SECOND = 6e6
/** More than the slow link's queue holds. */
const STREAM_IN_FLIGHT = 400
/** Ethernet, IPv4 and UDP twice, and VXLAN. */
const HEADER_BYTES = 92
const BURSTS = 6
const BURST_PAUSE_MS = 250
/** The time for at least four tries of a SYN. */
const DEAD_PORT_LIMIT_MS = 10_000
const REQUEST_LIMIT_MS = 700
const SYN_INTERVAL_MS = 500
/** The time in which TCP repeats a SYN once. */
const SYN_LIMIT_MS = 1500

type Traffic = (network: Network, link: LinkLoss) => Promise<Outcome | Outcome[]>

export const TCP_TRAFFIC = {
  'one client': (network, link) => runClients(network, link, 1, 50, 4000),
  'large requests': (network, link) => runClients(network, link, 1, link.isSlow || link.lossRate ? 20 : 200, 30_000),
  '200 clients': (network, link) => runClients(network, link, 200, 3, 1000),
  '8 TCP streams': (network, link) => runClients(network, link, 8, 1, transferBytes(link)),
  '20 transfers': (network, link) => runClients(network, link, 20, 1, 50_000),
} satisfies Record<string, Traffic>

/** The rows that seeds draw. */
export const DRAWN_TRAFFIC = {
  ...TCP_TRAFFIC,
  'idle connections': (network) => runIdleConnections(network, () => pause(3 * KEEPALIVE_MS)),
  pings: sendPings,
  'large datagrams': (network) => sendStream(DatagramFlow.udp(network), 1200),
  'small datagrams': (network) => sendStream(DatagramFlow.udp(network), 200),
  'two-way UDP': (network) => sendBothWays(network, TICKS),
  'UDP bursts': (network) => sendBursts(network, 1000, [200]),
  fragments: (network) => sendBursts(network, 300, [1316, 3000]),
} satisfies Record<string, Traffic>

export const TRAFFIC = {
  ...DRAWN_TRAFFIC,
  'long two-way UDP': (network) => sendBothWays(network, 5 * TICKS),
  '4 UDP streams': sendFourStreams,
  'new requests': sendNewRequests,
  'idle connections while unused paths die': idleWhileUnusedPathsDie,
} satisfies Record<string, Traffic>

export function stallLimitOn({ hasDeadPorts }: LinkLoss): number | undefined {
  return hasDeadPorts ? DEAD_PORT_LIMIT_MS : undefined
}

function runClients(
  network: Network,
  link: LinkLoss,
  connections: number,
  requests: number,
  requestBytes: number,
): Promise<Outcome> {
  return runConnections(network, { connections, requests, requestBytes, stallLimitMs: stallLimitOn(link) })
}

/** The router drops every source port that was not in use before the first keepalive. */
async function idleWhileUnusedPathsDie(network: Network): Promise<Outcome> {
  const dropPorts = await recordUsedPorts(network)
  const whileIdle = async () => {
    await dropPorts('unused')
    await pause(3 * KEEPALIVE_MS)
  }
  return runIdleConnections(network, whileIdle, DEAD_PORT_LIMIT_MS)
}

/** Opens a connection in each tick, after the streams beside it have had a second to fill their queues. */
async function sendNewRequests(network: Network): Promise<Outcome> {
  const load = { connections: 1, requests: 1, requestBytes: 3000, stallLimitMs: REQUEST_LIMIT_MS }
  const requests: Promise<Outcome>[] = []
  await pause(1000)
  for (let tick = 0; tick < TICKS; tick++) {
    requests.push(runConnections(network, load))
    await pause(TICK_MS)
  }
  const outcome = { ...emptyOutcome('requests'), sent: TICKS }
  for (const { delivered, damaged } of await Promise.all(requests)) {
    outcome.delivered += delivered
    outcome.damaged += damaged
  }
  return outcome
}

/** Returns a size for which eight transfers take at most a few seconds. */
function transferBytes({ isSlow, lossRate }: LinkLoss): number {
  if (isSlow) return 120_000
  return lossRate ? 400_000 : 1_000_000
}

async function sendPings(network: Network): Promise<Outcome> {
  const flow = DatagramFlow.pings(network)
  for (let tick = 0; tick < TICKS; tick++) {
    await pause(TICK_MS)
    flow.send()
  }
  return flow.finish()
}

function sendBothWays(network: Network, ticks: number): Promise<Outcome[]> {
  const flows = [DatagramFlow.udp(network), DatagramFlow.udp(network, network.server, network.client)]
  return Promise.all(flows.map((flow) => sendStream(flow, 1200, ticks)))
}

/** Together they have the rate of one stream. They outlast the new requests. */
function sendFourStreams(network: Network): Promise<Outcome[]> {
  const flows = Array.from({ length: 4 }, () => DatagramFlow.udp(network))
  return Promise.all(flows.map((flow) => sendStream(flow, 1200, 1.5 * TICKS, STREAM_BITS_PER_SECOND / flows.length)))
}

async function sendStream(
  flow: DatagramFlow,
  bytes: number,
  ticks = TICKS,
  bitsPerSecond = STREAM_BITS_PER_SECOND,
): Promise<Outcome> {
  const perTick = (bitsPerSecond * TICK_MS) / 8000 / (bytes + HEADER_BYTES)
  for (let tick = 0; tick < ticks; tick++) {
    const nextTick = pause(TICK_MS)
    for (let count = 0; count < perTick; count++) flow.send(bytes)
    await nextTick
    await flow.limitInFlight(STREAM_IN_FLIGHT)
  }
  return flow.finish()
}

/** The client's daemon stands still during each burst, as it does when the sender has its core. */
async function sendBursts(network: Network, datagrams: number, sizes: readonly number[]): Promise<Outcome> {
  const flow = DatagramFlow.udp(network)
  const { daemon } = network.client
  for (let burst = 0; burst < BURSTS; burst++) {
    if (daemon !== undefined) process.kill(daemon.pid, 'SIGSTOP')
    for (let count = 0; count < datagrams; count++) flow.send(sizes[count % sizes.length])
    if (daemon !== undefined) process.kill(daemon.pid, 'SIGCONT')
    await pause(BURST_PAUSE_MS)
    await flow.limitInFlight(0)
  }
  return flow.finish()
}

/** Keeps connecting to a port that the server's host drops, until the network is closed. */
export async function sendDroppedSyns(network: Network): Promise<void> {
  const port = network.unusedPort()
  await loadRules(network.server.host, [`filter hook forward priority 0; tcp dport ${port} drop`])
  network.repeat(SYN_INTERVAL_MS, () => {
    const socket = connectFrom(network.client.pod, [network.target, port])
    socket.on('error', () => socket.destroy())
    socket.setTimeout(SYN_LIMIT_MS, () => socket.destroy())
    onTestFinished(() => void socket.destroy())
  })
}

/** Sends 200 datagrams a second to the pod of a node that is off, until the network is closed. */
export function sendToDeadPeer(network: Network, node: number): void {
  const socket = NamespaceSocket.udp(network.client.pod, {
    to: [network.family.overlay(node, POD), network.unusedPort()],
  })
  const datagram = new Uint8Array(1200)
  network.repeat(5, () => socket.writeNow(datagram))
}
