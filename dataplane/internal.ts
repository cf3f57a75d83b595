// What only flannelette itself needs of the dataplane: the multicast relay, the calls of a takeover, and other system calls of the
// daemon, the lab and the tools. They are in this tree because all native calls are. This file is no export of the package. The
// first call loads native code, the import does not.
import { release } from 'node:os'
import type { BatchProbeTarget } from './encap/echo-frame.ts'
import type { UnderlayAddress } from './forwarding/remote-vtep.ts'
import type { BatchProbeSockets } from './io/linux/batch-probe-sockets.ts'
import type { TrackedConnection } from './io/linux/conntrack-dump.ts'
import type { DatagramSender } from './io/linux/datagram-sender.ts'
import type { EchoSocket } from './io/linux/echo-socket.ts'
import type { PcapCaptureOptions } from './io/linux/pcap-capture.ts'
import type { TapSet } from './io/linux/tap-set.ts'
import type { OpenTun, TunFailure, TunOptions } from './io/linux/tun.ts'
import type { OpenUdpSocket } from './io/linux/udp-open.ts'
import type { RawFailure } from './io/raw/raw-package.ts'
import type { OuterDf } from './settings.ts'

export { MAX_SEND_QUEUE_BYTES } from './driver/send-queues.ts'
export { MESSAGE_SIZES } from './engine/accounting/counters.ts'
export { USERSPACE_MAC_OCTET } from './forwarding/remote-vtep.ts'
export { isKernelAtLeast } from './io/kernel-release.ts'
export type { ProbeResponse, ProbeTarget } from './io/linux/connection-probe.ts'
export type { BlastResult } from './io/linux/load/blast.ts'
export type { RequestsResult } from './io/linux/load/requests.ts'
export type { UnixStream } from './io/linux/unix-stream.ts'
export { samplePacket } from './io/memory/sample-packet.ts'
export { TAP_USE } from './io/tap/tunnel-tap.ts'
export { isCarriedGroup } from './multicast/filter.ts'
export { MAX_BRIDGES, RELAY_OVERHEAD_BYTES } from './multicast/forwarder.ts'
export type { MulticastRelay } from './multicast/relay.ts'
export { BACKLOGS } from './settings.ts'
export { RECORD_FORMAT } from './trace/step-record.ts'
export { MAX_GROUPS, RELAY_PORT } from './wire/relay-message.ts'
export { STALL_MS } from './worker/stall-detector.ts'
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

/** Uses queues of a TUN that another process has opened with the same options. */
export async function adoptOverlayDevice(fds: readonly number[], options: TunOptions): Promise<OpenTun[] | TunFailure> {
  const { configureQueue } = await import('./io/linux/tun.ts')
  const queues = fds.map((fd) => configureQueue(fd, options))
  const failure = queues.find((queue) => typeof queue === 'number')
  return failure === undefined ? (queues as OpenTun[]) : { step: 'offload', errno: -failure }
}

/** Loads the calls that create the TAP for tunnel GSO; see io/linux/tun.ts. */
export async function tunnelTapCalls() {
  const { openCloneDevice, attachTunnelTap } = await import('./io/linux/tun.ts')
  const { readNftGeneration } = await import('./io/linux/nft-generation.ts')
  return { openCloneDevice, attachTunnelTap, readNftGeneration }
}

/** Uses receiving sockets that another process has opened. */
export async function adoptUnderlaySockets(fds: readonly number[]): Promise<OpenUdpSocket[]> {
  const { inspectUdpSocket } = await import('./io/linux/udp-open.ts')
  return fds.map((fd) => inspectUdpSocket(fd, release()))
}

/** Uses sending sockets that another process has opened, and replaces those with a wrong port; see io/linux/udp-open.ts. */
export async function adoptSendingSockets(
  fds: readonly number[],
  address: UnderlayAddress,
  outerDf: OuterDf,
): Promise<number[]> {
  const { adoptSenders } = await import('./io/linux/udp-open.ts')
  return adoptSenders(fds, address, outerDf)
}

/** Returns the reason for which the raw driver cannot work here, `null` if it can; see io/raw/raw-package.ts. */
export async function rawDriverFailure(): Promise<RawFailure | null> {
  const { rawFailure } = await import('./io/raw/raw-package.ts')
  return rawFailure()
}
