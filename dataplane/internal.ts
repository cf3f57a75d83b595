// The multicast relay, and system calls of the daemon, the lab and the tools that move no packet of the overlay. They are in this
// tree because all native calls are. This file is no export of the package. The first call loads native code, the import does not.
import type { BatchProbeTarget } from './encap/echo-frame.ts'
import type { BatchProbeSockets } from './io/linux/batch-probe-sockets.ts'
import type { TrackedConnection } from './io/linux/conntrack-dump.ts'
import type { DatagramSender } from './io/linux/datagram-sender.ts'
import type { EchoSocket } from './io/linux/echo-socket.ts'
import type { PcapCaptureOptions } from './io/linux/pcap-capture.ts'
import type { TapSet } from './io/linux/tap-set.ts'

export { MAX_SEND_QUEUE_BYTES } from './driver/send-queues.ts'
export type { ProbeResponse, ProbeTarget } from './io/linux/connection-probe.ts'
export type { BlastResult } from './io/linux/load/blast.ts'
export type { RequestsResult } from './io/linux/load/requests.ts'
export type { UnixStream } from './io/linux/unix-stream.ts'
export { isCarriedGroup } from './multicast/filter.ts'
export { MAX_BRIDGES, RELAY_OVERHEAD_BYTES } from './multicast/forwarder.ts'
export type { MulticastRelay } from './multicast/relay.ts'
export { BACKLOGS } from './settings.ts'
export { MAX_GROUPS, RELAY_PORT } from './wire/relay-message.ts'
export type { BatchProbeSockets, BatchProbeTarget, DatagramSender, EchoSocket, TrackedConnection }

/** Loads the multicast relay; see multicast/relay.ts. */
export async function loadMulticastRelay() {
  return (await import('./multicast/relay.ts')).MulticastRelay
}

/** Creates TAP devices that end with the process; see io/linux/tap-set.ts. @throws Error with the errno */
export async function openTaps(names: readonly string[]): Promise<TapSet> {
  const { TapSet } = await import('./io/linux/tap-set.ts')
  return new TapSet(names)
}

/** Opens a sender of datagrams to a Unix socket; an errno when that fails. See io/linux/datagram-sender.ts. */
export async function openDatagramSender(path: string): Promise<DatagramSender | number> {
  const { openSender } = await import('./io/linux/datagram-sender.ts')
  return openSender(path)
}

/** Loads the Unix sockets that pass descriptors to another process; see io/linux/unix-stream.ts. */
export async function unixSockets() {
  const { bindUnixSocket, UnixStream } = await import('./io/linux/unix-stream.ts')
  return { bindUnixSocket, UnixStream }
}

/** Opens a socket for ICMP echo requests; an errno when that fails. See io/linux/echo-socket.ts. */
export async function openEchoSocket(family: 'ipv4' | 'ipv6'): Promise<EchoSocket | number> {
  const { openEcho } = await import('./io/linux/echo-socket.ts')
  return openEcho(family)
}

/** Opens the sockets of a batch probe; `null` when that fails. See io/linux/batch-probe-sockets.ts. */
export async function openBatchProbeSockets(target: BatchProbeTarget): Promise<BatchProbeSockets | null> {
  const { openProbeSockets } = await import('./io/linux/batch-probe-sockets.ts')
  const { EchoFrames } = await import('./encap/echo-frame.ts')
  return openProbeSockets(new EchoFrames(target, Math.floor(Math.random() * 2 ** 16)))
}

/** Loads the probes that start in the namespace of a pod; see io/linux/connection-probe.ts. */
export async function connectionProbes() {
  const { ConnectionProbe, sourceAddress } = await import('./io/linux/connection-probe.ts')
  return { ConnectionProbe, sourceAddress }
}

/** Sends a probe of IP in IP to learn whether a peer refuses the protocol; see io/linux/ipip-open.ts. */
export async function probeIpip(address: number, peer: number) {
  const { sendIpipProbe } = await import('./io/linux/ipip-open.ts')
  return sendIpipProbe(address, peer)
}

/** Sends ARP probes on a link; 0 or an errno. See io/linux/arp-probes.ts. */
export async function probeByArp(ifindex: number, addresses: readonly number[]): Promise<number> {
  const { sendArpProbes } = await import('./io/linux/arp-probes.ts')
  return sendArpProbes(ifindex, addresses)
}

/** A number that changes with every change of nf_tables; `null` if the kernel cannot be asked, also without koffi. */
export async function nftGeneration(): Promise<number | null> {
  const module = await import('./io/linux/nft-generation.ts').catch(() => null)
  return module?.readNftGeneration() ?? null
}

/** Visits the tracked connections, if the kernel can be asked; see io/linux/conntrack-dump.ts. */
export async function visitConnections(visit: (connection: TrackedConnection) => void): Promise<void> {
  const module = await import('./io/linux/conntrack-dump.ts').catch(() => null)
  module?.dumpConnections(visit)
}

/** Compiles a tcpdump expression for raw IP packets; libpcap's message for a bad one, null without the library. */
export async function compileWithLibpcap(expression: string) {
  const { pcapCompile } = await import('./io/linux/libpcap.ts')
  return pcapCompile(expression)
}

/** Starts a capture on all devices of a network namespace; see io/linux/pcap-capture.ts. @throws Error */
export async function openPcapCapture(options: PcapCaptureOptions) {
  const { PcapCapture } = await import('./io/linux/pcap-capture.ts')
  return new PcapCapture(options)
}
