// The sockets of the userspace dataplane: one that receives for each worker, all on the service port, and a pool that
// sends from other ports. The backend `ipip` has raw sockets in their place (ipip-sockets.ts).

import { join } from 'node:path'
import {
  formatAddress,
  type OperatorSettings,
  type RawPorts,
  type UnderlayAddress,
} from '../../../../dataplane/index.ts'
import { adoptSendingSockets, adoptUnderlaySockets, rawDriverFailure } from '../../../../dataplane/internal.ts'
import {
  closeDescriptor,
  errno,
  type IpipSockets,
  limitUnderlaySockets,
  type OpenUdpSocket,
  openSendingSockets,
  openUnderlayIpip,
  openUnderlayPaths,
  openUnderlaySockets,
  type PathFds,
  portsOfSockets,
} from '../../../../dataplane/linux.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import { mainProgram } from '../../../base/own-program.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import type { SharedDescriptors } from '../../../base/shared-descriptors.ts'
import { withPort } from '../../../base/text.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { carriesAddress } from '../../../host/interface.ts'
import type { PortRange } from '../../../host/packet.ts'
import { localPortRange } from '../../../host/sysctl.ts'
import type { VtepPlan } from '../node.ts'
import { describeBusyPort, flanneldDeviceError } from '../tunnel-port.ts'
import { maxReceiveBytes, type QueueMemory } from './queue-memory.ts'
import { rawSocketRemedy } from './raw-socket-remedy.ts'

type SocketSettings = OperatorSettings & QueueMemory

export interface UnderlaySockets {
  /** One for each worker. */
  readonly receiving: readonly OpenUdpSocket[]
  /** One for each source port; empty when all is sent from the service port. */
  readonly sendingFds: readonly number[]
  /** The rest of the pool of `--source-ports auto`. A successor with a fixed number of ports leaves them. Default: none. */
  readonly moreSendingFds?: readonly number[]
  /** One set for each worker where DF may be set; else empty. */
  readonly paths: readonly PathFds[]
  /** Sockets that only have to be open, see IpipSockets. Default: none. */
  readonly idleFds?: readonly number[]
  /** The ports that the raw driver writes into its headers. */
  readonly rawPorts: RawPorts
  /** The lowest and the highest port from which tunnel packets are sent; `undefined` for a tunnel without ports. */
  readonly sourcePorts: PortRange | undefined
  /** Requested source ports that could not be opened. */
  readonly missingPorts: number
}

type OpenSockets = Omit<UnderlaySockets, 'rawPorts' | 'sourcePorts' | 'missingPorts'>

const ROLES = {
  receiving: ({ receiving }: OpenSockets) => receiving.map(({ fd }) => fd),
  sending: ({ sendingFds }: OpenSockets) => sendingFds,
  'more-sending': ({ moreSendingFds = [] }: OpenSockets) => moreSendingFds,
  fragmenting: ({ paths }: OpenSockets) => paths.map(({ fragmentingFd }) => fragmentingFd),
  probing: ({ paths }: OpenSockets) => paths.map(({ probeFd }) => probeFd),
  'dont-fragment': ({ paths }: OpenSockets) => paths.flatMap(({ dontFragmentFd }) => dontFragmentFd ?? []),
  idle: ({ idleFds = [] }: OpenSockets) => idleFds,
}

/** The size of the pool with adaptive source ports; docs/design/dataplane.md has the reason. */
const POOL_PORTS = 128

/** Bytes as the kernel counts them; with less, bursts of a fast sender are lost before they are read. */
const LEAST_RECEIVE_BUFFER = 4 * 1024 * 1024

/**
 * Opens all of them, or none. @throws FlanneletteError port-busy, interface-unsuitable, driver-unavailable,
 * not-permitted
 */
export async function openSockets(local: VtepPlan, settings: SocketSettings, log: Log): Promise<UnderlaySockets> {
  const { underlayAddress } = local
  if (ENCAPSULATIONS[local.encapsulation].protocol !== 'udp') {
    const { receiving: opened, paths, idleFd } = await openRawSockets(underlayAddress, settings)
    const receiving = await fitBuffers(opened, settings, log)
    return withPorts({ receiving, sendingFds: [], paths, idleFds: [idleFd] }, local, settings)
  }
  if (settings.driver === 'raw') await refuseWithoutRawSocket()
  const opened = await openUnderlaySockets(
    underlayAddress,
    local.port,
    settings.workers,
    settings.outerDf,
    isAwaited(local),
  )
  if ('step' in opened) throw await socketError(local, opened.errno)
  const receiving = await fitBuffers(opened, settings, log)
  const paths = await openPaths(local, settings, receiving)
  const sendingFds = await openSendingSockets(
    underlayAddress,
    wantedSenders(settings),
    settings.outerDf,
    isAwaited(local),
  )
  if (sendingFds.length < wantedSenders(settings)) {
    const got = `${sendingFds.length} of ${settings.sourcePorts} source ports could be opened`
    log.warn('source-ports-reduced', `${got}: flows spread less over links and cores of the underlay`)
  }
  const moreSendingFds = await completePool(local, settings, sendingFds.length)
  return withPorts({ receiving, sendingFds, moreSendingFds, paths }, local, settings)
}

/** A node with two tunnels starts while the address of one is missing. The sockets of that tunnel work once it is back. */
function isAwaited({ underlayAddress, otherAddress }: VtepPlan): boolean {
  return otherAddress !== undefined && !carriesAddress(underlayAddress)
}

/** Opens the sockets that a pool of `open` ports still lacks. */
async function completePool(local: VtepPlan, settings: OperatorSettings, open: number): Promise<number[]> {
  if (!settings.adaptiveSourcePorts || open === 0) return []
  return openSendingSockets(local.underlayAddress, POOL_PORTS - open, settings.outerDf, isAwaited(local))
}

/** One socket for each source port. */
export function senderFdsOf({ sendingFds, moreSendingFds = [] }: OpenSockets): number[] {
  return [...sendingFds, ...moreSendingFds]
}

/** Shrinks the receive buffers to their share of the memory. Warns if the kernel has granted less than that, and too little. */
async function fitBuffers(sockets: readonly OpenUdpSocket[], memory: QueueMemory, log: Log): Promise<OpenUdpSocket[]> {
  const maxBytes = maxReceiveBytes(memory, sockets.length)
  const grantedBytes = sockets[0]!.receiveBufferBytes
  const advice = grantedBytes < maxBytes ? smallBufferRemedy(grantedBytes) : null
  if (advice !== null) log.warn('receive-buffer-small', advice)
  return limitUnderlaySockets(sockets, maxBytes)
}

/** The raw driver writes its headers and needs no sockets: any port of the kernel's range, as the kernel VTEP uses it. */
function wantedSenders({ sourcePorts, driver }: OperatorSettings): number {
  return sourcePorts <= 1 || driver === 'raw' ? 0 : sourcePorts
}

async function withPorts(
  sockets: OpenSockets,
  { encapsulation, port }: VtepPlan,
  settings: OperatorSettings,
): Promise<UnderlaySockets> {
  const usesRange = settings.driver === 'raw' && settings.sourcePorts > 1
  const unbound = usesRange ? localPortRange() : { first: port, last: port }
  const rawPorts = { firstPort: unbound.first, ports: unbound.last - unbound.first + 1 }
  const bound = await portsOfSockets(senderFdsOf(sockets))
  const sourcePorts = bound.length === 0 ? unbound : { first: Math.min(...bound), last: Math.max(...bound) }
  const hasPorts = ENCAPSULATIONS[encapsulation].protocol === 'udp'
  const missingPorts = hasPorts ? wantedSenders(settings) - sockets.sendingFds.length : 0
  return { ...sockets, rawPorts, sourcePorts: hasPorts ? sourcePorts : undefined, missingPorts }
}

/** Uses the sockets of a predecessor; resolves with `null` without one. @throws FlanneletteError driver-unavailable */
export async function adoptSockets(
  local: VtepPlan,
  settings: SocketSettings,
  shared: SharedDescriptors,
): Promise<UnderlaySockets | null> {
  const take = (role: keyof typeof ROLES) => shared.take(`${local.deviceName} ${role}`)
  const receivingFds = take('receiving')
  if (receivingFds.length === 0) return null
  if (settings.driver === 'raw') await refuseWithoutRawSocket()
  const adopted = await adoptUnderlaySockets(receivingFds)
  const receiving = await limitUnderlaySockets(adopted, maxReceiveBytes(settings, adopted.length))
  const probeFds = take('probing')
  const dontFragmentFds = take('dont-fragment')
  const paths = take('fragmenting').map((fragmentingFd, index) => {
    const dontFragmentFd = dontFragmentFds[index]
    return { fragmentingFd, probeFd: probeFds[index]!, ...(dontFragmentFd === undefined ? {} : { dontFragmentFd }) }
  })
  const takeSenders = (role: keyof typeof ROLES) =>
    adoptSendingSockets(take(role), local.underlayAddress, settings.outerDf)
  const sendingFds = await takeSenders('sending')
  const inherited = settings.adaptiveSourcePorts ? await takeSenders('more-sending') : []
  const added = await completePool(local, settings, sendingFds.length + inherited.length)
  const others = { sendingFds, moreSendingFds: [...inherited, ...added], idleFds: take('idle') }
  return withPorts({ receiving, paths, ...others }, local, settings)
}

/** Offers a successor the sockets that are open at that time. */
export function offerSockets(deviceName: string, current: () => OpenSockets | null, shared: SharedDescriptors): void {
  const sockets = () => current() ?? { receiving: [], sendingFds: [], paths: [] }
  for (const [role, fdsOf] of Object.entries(ROLES)) {
    shared.offer(`${deviceName} ${role}`, () => fdsOf(sockets()))
  }
}

/** The remedy for a small receive buffer; `null` when it is large enough, or unknown (0). */
export function smallBufferRemedy(grantedBytes: number): string | null {
  if (grantedBytes === 0 || grantedBytes >= LEAST_RECEIVE_BUFFER) return null
  const lost = 'bursts overflow it, and are dropped as rx-queue-full'
  return `the receive buffer has ${grantedBytes} of ${LEAST_RECEIVE_BUFFER} bytes: ${lost}. Raise the sysctl net.core.rmem_max on the host to ${LEAST_RECEIVE_BUFFER}, save it in /etc/sysctl.d, and restart the daemon.`
}

/** Opens a pair for each worker where DF is set. If that fails, closes `receiving`: senders would get no ICMP errors. */
async function openPaths(
  local: VtepPlan,
  { outerDf, workers }: OperatorSettings,
  receiving: readonly OpenUdpSocket[],
): Promise<PathFds[]> {
  const paths: PathFds[] = []
  while (outerDf === 'set' && paths.length < workers) {
    const opened = await openUnderlayPaths(local.underlayAddress, isAwaited(local))
    if ('step' in opened) {
      await closeSockets({ receiving, sendingFds: [], paths })
      throw await socketError(local, opened.errno)
    }
    paths.push(opened)
  }
  return paths
}

/** Closes all of them; workers that use them must have ended. */
export async function closeSockets(sockets: OpenSockets): Promise<void> {
  for (const fd of Object.values(ROLES).flatMap((fdsOf) => fdsOf(sockets))) await closeDescriptor(fd)
}

export function socketsOfWorker({ receiving, paths }: UnderlaySockets, index: number) {
  const pathFds = paths[index]
  return { socketFd: receiving[index]!.fd, ...(pathFds === undefined ? {} : { pathFds }) }
}

/** How the underlay can distinguish flows, as text for the status. */
export function entropyOf(sockets: UnderlaySockets): string {
  if (sockets.rawPorts.ports > 1) return 'local port range'
  const { length } = senderFdsOf(sockets)
  return length < 2 ? 'none' : `${length} source ports`
}

/** The package is optional: the error says what is missing. */
async function refuseWithoutRawSocket(): Promise<void> {
  const failure = await rawDriverFailure()
  if (failure === null) return
  if (failure.kind === 'missing') {
    const message = `--driver raw needs the npm package raw-socket, which cannot be loaded (${failure.why})`
    throw new FlanneletteError('driver-unavailable', message, {
      remedy: rawSocketRemedy(join(mainProgram(), '../../..')),
    })
  }
  throw new FlanneletteError('not-permitted', `a raw socket cannot be opened: ${failure.why}`, {
    remedy: 'Run the daemon as root or with CAP_NET_RAW, or use a different --driver.',
  })
}

async function socketError(local: VtepPlan, failure: number): Promise<FlanneletteError> {
  if (failure === errno.EADDRINUSE) return (await flanneldDeviceError(local)) ?? describeBusyPort(local)
  const where = `UDP ${withPort(formatAddress(local.underlayAddress), local.port)}`
  if (failure === errno.EADDRNOTAVAIL) {
    const message = `${where} cannot be bound: the address is in a VRF, or no longer on this host`
    return new FlanneletteError('interface-unsuitable', message, {
      remedy:
        'If the interface is in a VRF, use --dataplane kernel. Otherwise, choose a different interface with --iface.',
    })
  }
  return new FlanneletteError('not-permitted', `${where} cannot be opened (errno ${failure})`, {
    remedy: 'Run the daemon as root or with CAP_NET_ADMIN.',
  })
}

/**
 * Opens all raw sockets that the backend `ipip` has in place of UDP sockets, or none.
 * @throws FlanneletteError driver-unavailable, interface-unsuitable, not-permitted
 */
async function openRawSockets(
  underlayAddress: UnderlayAddress,
  { driver, workers }: Pick<OperatorSettings, 'driver' | 'workers'>,
): Promise<IpipSockets> {
  if (driver !== 'offload' && driver !== 'plain') {
    throw new FlanneletteError('driver-unavailable', `--driver ${driver} sends UDP, and the backend ipip does not`, {
      remedy: 'Remove --driver, or use --driver plain.',
    })
  }
  const opened = await openUnderlayIpip(Number(underlayAddress), workers)
  if (!('step' in opened)) return opened
  const what = `a raw socket for ipip on ${formatAddress(underlayAddress)}`
  if (opened.errno === errno.EADDRNOTAVAIL) {
    const message = `${what} cannot be bound: the address is in a VRF, or no longer on this host`
    throw new FlanneletteError('interface-unsuitable', message, {
      remedy: 'Choose a different interface with --iface.',
    })
  }
  const message = `${what} cannot be opened (errno ${opened.errno})`
  const useKernel = 'load the module ipip and use --dataplane kernel'
  if (opened.errno === errno.EPERM || opened.errno === errno.EACCES) {
    throw new FlanneletteError('not-permitted', message, {
      remedy: `Run the daemon as root or with CAP_NET_RAW, or ${useKernel}.`,
    })
  }
  const remedy =
    opened.errno === errno.EMFILE
      ? 'Raise the limit on open files.'
      : steps(step('Load the kernel module.', sh`modprobe ipip`), 'Then use --dataplane kernel.')
  throw new FlanneletteError('driver-unavailable', message, { remedy })
}
