// The part of the library that needs Linux and its privileges: opens the TUN and the UDP sockets that workers use, and
// probes the kernel. Native code is loaded by the first call, not by the import, so that a program which moves no packet
// needs none.
import { release } from 'node:os'
import type { UnderlayAddress } from './forwarding/remote-vtep.ts'
import type { Feature } from './io/feature.ts'
import type { IpipSockets } from './io/linux/ipip-open.ts'
import type { PlainTun } from './io/linux/plain-tun.ts'
import type { FlowQueues, OpenTun, TunFailure, TunOptions } from './io/linux/tun.ts'
import type { OpenUdpSocket, PathFds, UdpFailure } from './io/linux/udp-open.ts'
import type { OuterDf, UdpGsoMode } from './settings.ts'

export * as errno from './driver/errno.ts'
export { disabledFeature, enabledFeature, type Feature, type FeatureName, unsupportedFeature } from './io/feature.ts'
export type { SharedTap } from './io/tap/tunnel-tap.ts'
export type { FlowQueues, IpipSockets, OpenTun, OpenUdpSocket, PathFds, PlainTun, TunFailure, TunOptions, UdpFailure }

/** Opens the TUN of that name with `queues` queues and creates it if necessary; see io/linux/tun.ts for the errors. */
export async function openOverlayDevice(
  name: string,
  queues: number,
  options: TunOptions = {},
): Promise<OpenTun[] | TunFailure> {
  const { openTunQueues } = await import('./io/linux/tun.ts')
  return openTunQueues(name, queues, options)
}

/** Creates a TUN whose packets a program reads and writes itself, one at a time. @throws Error with the reason */
export async function openPlainTun(name: string): Promise<PlainTun> {
  const { PlainTun } = await import('./io/linux/plain-tun.ts')
  return new PlainTun(name)
}

/** As {@link openOverlayDevice}, with queues among which no flow moves, for workers that serve several each. */
export async function openOverlayFlowQueues(
  name: string,
  queues: number,
  options: TunOptions = {},
): Promise<FlowQueues | TunFailure> {
  const { openFlowQueues } = await import('./io/linux/tun.ts')
  return openFlowQueues(name, queues, options)
}

/** Sets whether the device outlives its last descriptor. Returns 0 or -errno. */
export async function persistOverlayDevice(fd: number, persistent = true): Promise<number> {
  const { setPersistent } = await import('./io/linux/tun.ts')
  return setPersistent(fd, persistent)
}

/** MTU of a network device in bytes, or -errno (-ENODEV: no device has that name). */
export async function readDeviceMtu(name: string): Promise<number> {
  const { deviceMtu } = await import('./io/linux/tun.ts')
  return deviceMtu(name)
}

/** Opens `count` UDP sockets on `address`:`port`, at least one for each worker. With `isAbsent`, the host need not have the address yet. */
export async function openUnderlaySockets(
  address: UnderlayAddress,
  port: number,
  count: number,
  outerDf: OuterDf,
  isAbsent = false,
): Promise<OpenUdpSocket[] | UdpFailure> {
  const { openUdpSockets } = await import('./io/linux/udp-open.ts')
  return openUdpSockets(address, port, release(), count, outerDf, isAbsent)
}

/** Opens the raw sockets of IP in IP on an IPv4 address, for `workers` workers; see io/linux/ipip-open.ts. */
export async function openUnderlayIpip(address: number, workers: number): Promise<IpipSockets | UdpFailure> {
  const { openIpipSockets } = await import('./io/linux/ipip-open.ts')
  return openIpipSockets(address, workers, release())
}

/** Shrinks each receive buffer that is larger than `maxBytes`, as the kernel counts them. */
export async function limitUnderlaySockets(
  sockets: readonly OpenUdpSocket[],
  maxBytes: number,
): Promise<OpenUdpSocket[]> {
  const { limitReceiveBuffer } = await import('./io/linux/udp-open.ts')
  return sockets.map((socket) => limitReceiveBuffer(socket, maxBytes))
}

/** Opens the sockets for paths to peers, where outer DF is set; see io/linux/udp-open.ts. */
export async function openUnderlayPaths(address: UnderlayAddress, isAbsent = false): Promise<PathFds | UdpFailure> {
  const { openPathSockets } = await import('./io/linux/udp-open.ts')
  return openPathSockets(address, isAbsent)
}

/** Opens sockets that only send; see io/linux/udp-open.ts. */
export async function openSendingSockets(
  address: UnderlayAddress,
  count: number,
  outerDf: OuterDf,
  isAbsent = false,
): Promise<number[]> {
  const { openSenders } = await import('./io/linux/udp-open.ts')
  return openSenders(address, count, outerDf, isAbsent)
}

/** Resolves with the port to which each socket is bound. */
export async function portsOfSockets(fds: readonly number[]): Promise<number[]> {
  const { localPort } = await import('./io/linux/udp-open.ts')
  return fds.map((fd) => localPort(fd))
}

/** Decides which offloads of a socket on `address` are used; see io/linux/udp-features.ts. Takes at most 150 ms. */
export async function chooseUnderlayFeatures(
  address: UnderlayAddress,
  opened: OpenUdpSocket,
  mode: UdpGsoMode,
): Promise<{ readonly maxSegments: number; readonly features: readonly Feature[] }> {
  const { chooseUdpFeatures } = await import('./io/linux/udp-features.ts')
  const { testSegmentedSend } = await import('./io/linux/gso-self-test.ts')
  return chooseUdpFeatures({ opened, mode, kernelRelease: release(), selfTest: () => testSegmentedSend(address) })
}

/** Disables GRO batches on a socket: each datagram arrives by itself. */
export async function receiveDatagramsOneByOne(fd: number): Promise<void> {
  const { receiveOneByOne } = await import('./io/linux/udp-open.ts')
  receiveOneByOne(fd)
}

/** Loads no further module: by the time of a stop, an upgrade may have replaced the files of this version. */
export async function closeDescriptor(fd: number): Promise<void> {
  const { close } = await import('./io/linux/udp-open.ts')
  close(fd)
}
