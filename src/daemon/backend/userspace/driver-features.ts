// Which offloads of the kernel a driver uses, and why it does not use the others.
import { release } from 'node:os'
import {
  hasWasmSimd,
  type OperatorSettings,
  type UnderlayAddress,
  type WorkerDriver,
} from '../../../../dataplane/index.ts'
import { isKernelAtLeast } from '../../../../dataplane/internal.ts'
import {
  chooseUnderlayFeatures,
  disabledFeature,
  enabledFeature,
  type Feature,
  type FeatureName,
  type OpenTun,
  type OpenUdpSocket,
  receiveDatagramsOneByOne,
  unsupportedFeature,
} from '../../../../dataplane/linux.ts'

/** Older kernels lose coalesced UDP that reaches a kernel tunnel of a pod (fixed in 6.8.5). */
const MERGES_UDP_FROM = [6, 8, 5] as const
const COALESCED: readonly FeatureName[] = [
  'tun-gso-tcp4',
  'tun-gso-tcp6',
  'tun-gso-udp',
  'tun-short-tail',
  'tun-checksum',
]

export type OffloadSettings = Pick<OperatorSettings, 'driver' | 'tunOffload'>

/** Open descriptors, and the address from which packets are sent. */
export interface OpenDescriptors {
  readonly tun: OpenTun
  readonly receiving: readonly OpenUdpSocket[]
  readonly underlayAddress: UnderlayAddress
  /** False for the raw sockets of ipip, which have no offloads. Default: true. */
  readonly isUdp?: boolean
}

/** Determines the offloads that the kernel supports for the driver, and how many segments one send may carry. */
export async function findFeatures(
  settings: OperatorSettings,
  { tun, receiving, underlayAddress, isUdp = true }: OpenDescriptors,
): Promise<{ readonly maxSegments: number; readonly features: readonly Feature[] }> {
  const { driver, udpGso } = settings
  const ofDevice = [
    ...readingFeatures(settings, tun.features),
    ...coalescingFeatures(settings, release()),
    ...missingCpuFeatures(),
  ]
  if (!isUdp) return { maxSegments: 1, features: [...ofDevice, flowQueuesFeature(settings)] }
  if (driver === 'offload') {
    const { maxSegments, features } = await chooseUnderlayFeatures(underlayAddress, receiving[0]!, udpGso)
    return { maxSegments, features: [...ofDevice, ...features, flowQueuesFeature(settings)] }
  }
  if (!receivesGroBatches(driver)) for (const { fd } of receiving) await receiveDatagramsOneByOne(fd)
  return {
    maxSegments: 1,
    features: [...ofDevice, ...socketFeatures(driver, receiving[0]!.receivesMerged), flowQueuesFeature(settings)],
  }
}

function missingCpuFeatures(): Feature[] {
  return hasWasmSimd() ? [] : [unsupportedFeature('wasm-simd', whyNoSimd(process.arch))]
}

/** Only on x86-64 is the cause known, and a remedy. */
export function whyNoSimd(architecture: NodeJS.Architecture): string {
  if (architecture !== 'x64') return `Node has no WebAssembly SIMD on this ${architecture} CPU, so checksums are slower`
  return 'the CPU lacks vector instructions (x86-64: SSE4.1), so checksums are slower; give a virtual machine the CPU model "host"'
}

/** Whether packets of each kind are coalesced for the TUN. `kernelRelease` as `uname -r` prints it. */
export function coalescingFeatures(settings: OffloadSettings, kernelRelease: string): Feature[] {
  const reason = reasonAgainst(settings)
  return COALESCED.map((name) => {
    if (reason !== null) return disabledFeature(name, reason)
    if (name !== 'tun-gso-udp' || isKernelAtLeast(kernelRelease, MERGES_UDP_FROM))
      return enabledFeature(name, 'tried at run time')
    return unsupportedFeature(name, `kernel ${kernelRelease} may lose coalesced UDP of tunnels inside pods`)
  })
}

/** The device's features; where one was not requested, with the setting for that. */
export function readingFeatures(settings: OffloadSettings, features: readonly Feature[]): Feature[] {
  const reason = reasonAgainst(settings)
  return features.map((feature) => {
    return feature.on || feature.downgrade || reason === null ? feature : disabledFeature(feature.name, reason)
  })
}

/** Why the device's offloads are not requested; `null` when they are. */
function reasonAgainst({ driver, tunOffload }: OffloadSettings): string | null {
  if (driver === 'plain') return 'one packet per call'
  return tunOffload ? null : 'switched off by --tun-offload off'
}

export function receivesGroBatches(driver: WorkerDriver): boolean {
  return driver === 'offload' || driver === 'raw'
}

/** The socket features of a driver that never sends GSO batches. */
export function socketFeatures(driver: Exclude<WorkerDriver, 'offload'>, receivesMerged: boolean): Feature[] {
  if (driver !== 'raw') {
    const why = driver === 'plain' ? 'one packet per call' : "Node's sockets take one datagram a call"
    return [disabledFeature('udp-gso', why), disabledFeature('udp-gro', why)]
  }
  const merged = receivesMerged
    ? enabledFeature('udp-gro', 'granted by the kernel')
    : unsupportedFeature('udp-gro', 'refused by the kernel')
  return [disabledFeature('udp-gso', 'outer headers are our own, one packet per call'), merged]
}

/** Whether workers keep a backlog, which other flows overtake. It needs nothing of the kernel. */
function flowQueuesFeature({ driver }: Pick<OperatorSettings, 'driver'>): Feature {
  if (driver === 'offload') return enabledFeature('flow-queues', 'light flows overtake the backlog of a worker')
  return disabledFeature('flow-queues', `--driver ${driver} has one queue for each worker`)
}
