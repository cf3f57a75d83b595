// What only flannelette itself needs of the dataplane, such as the calls of a takeover. This file is no export of the package.
// The first call loads native code, the import does not.
import { release } from 'node:os'
import type { UnderlayAddress } from './forwarding/remote-vtep.ts'
import type { OpenTun, TunFailure, TunOptions } from './io/linux/tun.ts'
import type { OpenUdpSocket } from './io/linux/udp-open.ts'
import type { RawFailure } from './io/raw/raw-package.ts'
import type { OuterDf } from './settings.ts'

export { MAX_SEND_QUEUE_BYTES } from './driver/send-queues.ts'
export { MESSAGE_SIZES } from './engine/accounting/counters.ts'
export { USERSPACE_MAC_OCTET } from './forwarding/remote-vtep.ts'
export { isKernelAtLeast } from './io/kernel-release.ts'
export { samplePacket } from './io/memory/sample-packet.ts'
export { TAP_USE } from './io/tap/tunnel-tap.ts'
export { BACKLOGS } from './settings.ts'
export { RECORD_FORMAT } from './trace/step-record.ts'
export { STALL_MS } from './worker/stall-detector.ts'

/** A number that changes with every change of nf_tables; `null` if the kernel cannot be asked, also without koffi. */
export async function nftGeneration(): Promise<number | null> {
  const module = await import('./io/linux/nft-generation.ts').catch(() => null)
  return module?.readNftGeneration() ?? null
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
