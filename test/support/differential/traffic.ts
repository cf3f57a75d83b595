// The table of traffic of the differential test. Each row sends a fixed amount, and limits what it has in flight, so that a
// busy machine changes only how long it takes.
import { setTimeout as pause } from 'node:timers/promises'
import { NamespaceSocket } from '../host/namespace-socket.ts'
import { POD } from './addresses.ts'
import { runConnections } from './connections.ts'
import { DatagramFlow } from './datagram-flow.ts'
import type { Network } from './network.ts'
import type { LinkLoss, Outcome } from './outcome.ts'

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

export const TRAFFIC = {
  pings: sendPings,
  'one client': (network) => runConnections(network, { connections: 1, requests: 50, requestBytes: 4000 }),
  '200 clients': (network) => runConnections(network, { connections: 200, requests: 3, requestBytes: 1000 }),
  '8 TCP streams': (network, link) =>
    runConnections(network, { connections: 8, requests: 1, requestBytes: transferBytes(link) }),
  'large datagrams': (network) => sendStream(network, 1200),
  'small datagrams': (network) => sendStream(network, 200),
  'UDP bursts': (network) => sendBursts(network, 1000, [200]),
  fragments: (network) => sendBursts(network, 300, [1316, 3000]),
} satisfies Record<string, (network: Network, link: LinkLoss) => Promise<Outcome>>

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

async function sendStream(network: Network, bytes: number): Promise<Outcome> {
  const flow = DatagramFlow.udp(network)
  const perTick = (STREAM_BITS_PER_SECOND * TICK_MS) / 8000 / (bytes + HEADER_BYTES)
  for (let tick = 0; tick < TICKS; tick++) {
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

/** Sends 200 datagrams a second to the pod of a node that is off, until the network is closed. */
export function sendToDeadPeer(network: Network, node: number): void {
  const socket = NamespaceSocket.udp(network.client.pod, {
    to: [network.family.overlay(node, POD), network.unusedPort()],
  })
  const datagram = new Uint8Array(1200)
  network.repeat(5, () => socket.writeNow(datagram))
}
