// Opens the driver of the settings: a device and a socket for the engine, and the events that the worker waits for.
// `offload` and `plain` block their thread; `dgram` and `raw` need an event loop.
//
// Those two have only one worker: several would each need an event loop, for little gain.
import type { PacketDevice } from '../driver/packet-device.ts'
import type { SocketAddresses } from '../driver/socket-addresses.ts'
import type { UnderlaySocket } from '../driver/underlay-socket.ts'
import { HeaderlessDevice } from '../engine/offload/headerless-device.ts'
import { IpipSocket } from '../io/linux/ipip-socket.ts'
import * as libc from '../io/linux/libc.ts'
import { PollSet } from '../io/linux/poll-set.ts'
import { SendErrors } from '../io/linux/send-errors.ts'
import { Tun } from '../io/linux/tun.ts'
import { UdpSocket } from '../io/linux/udp-socket.ts'
import { DgramSocket } from '../io/node/dgram-socket.ts'
import { GatedDevice } from '../io/node/gated-device.ts'
import { openRawSender } from '../io/raw/raw-package.ts'
import { RawSocket } from '../io/raw/raw-socket.ts'
import { TunnelTap } from '../io/tap/tunnel-tap.ts'
import type { PacketMemory } from '../memory/packet-memory.ts'
import type { WorkerSetup } from './messages.ts'

export interface OpenDriver {
  readonly tun: Tun
  /** The TUN as the engine reads and writes it. */
  readonly device: PacketDevice
  readonly socket: UnderlaySocket
  /** The descriptor to poll before receiving; -1 where the socket calls {@link DriverEvents.onReceivable}. */
  readonly receiveFd: number
  /** Empties the error queue of a receiving socket, which also sends where there is one source port. */
  discardErrors(fd: number): void
  /** Returns whether the device must not be read now. */
  isFull(): boolean
  /** Datagrams that can be received without another event. */
  waiting(): number
  close(): void
}

/** Events of a driver on an event loop. */
export interface DriverEvents {
  onReceivable(): void
  /** The driver is no longer full. */
  onRoom(): void
}

interface DriverOptions {
  readonly memory: PacketMemory
  readonly setup: WorkerSetup
  readonly events: DriverEvents
  /** For IPv6 sockets; `null` for IPv4. */
  readonly addresses: SocketAddresses | null
}

/** How long the raw driver does not read the device after a send that had to wait, milliseconds. */
const RAW_RETRY_MS = 10

/** @throws Error when a raw socket is refused, or no descriptor is left */
export function openDriver(options: DriverOptions): OpenDriver {
  const { memory, setup, addresses } = options
  const { driver, maxSegments, underlayAddress } = setup.settings
  const { tunFd, socketFd, senderFds, pathFds, tap, sharedSends } = setup.descriptors
  const tun = new Tun(memory, tunFd)
  if (driver === 'dgram') return openDgram(tun, options)
  const errors = new SendErrors(addresses === null ? 4 : 6)
  if (driver === 'raw') return openRaw(tun, errors, options)
  const isPlain = driver === 'plain'
  const device = isPlain ? new HeaderlessDevice(memory, tun) : tun
  const polled = { tun, device, receiveFd: socketFd, isFull: () => false, waiting: () => 0, close: () => undefined }
  if (pathFds?.dontFragmentFd !== undefined) {
    const fds = { fd: socketFd, pathFds: { ...pathFds, dontFragmentFd: pathFds.dontFragmentFd } }
    const socket = new IpipSocket(memory, isPlain ? { ...fds, packetsPerCall: 1 } : fds)
    return { ...polled, socket, discardErrors: () => undefined }
  }
  const oneByOne = isPlain ? { messagesPerCall: 1 } : {}
  const tunnelGso = tap && ((ports: readonly number[]) => new TunnelTap(memory, tap, Number(underlayAddress), ports))
  const socket = new UdpSocket(memory, {
    fd: socketFd,
    senderFds,
    pathFds,
    maxSegments,
    addresses,
    tunnelGso,
    errors,
    followsQueues: !isPlain,
    sharedSends,
    ...oneByOne,
  })
  return { ...polled, socket, discardErrors: (fd) => errors.discard(fd) }
}

/**
 * Node closes its descriptors: it gets duplicates, so that the sockets survive this thread. They have no IP_RECVERR,
 * because libuv would repeat a send that fails with ENOBUFS in a busy loop.
 */
function openDgram(tun: Tun, { memory, setup, events, addresses }: DriverOptions): OpenDriver {
  const { socketFd, senderFds } = setup.descriptors
  const socket = new DgramSocket(memory, {
    fd: duplicateOf(socketFd),
    senderFds: senderFds.map(duplicateOf),
    lost: () => libc.socketDrops(socketFd),
    addresses,
    ...events,
  })
  const isFull = () => socket.isFull
  return {
    tun,
    device: new GatedDevice(tun, isFull),
    socket,
    receiveFd: -1,
    discardErrors: () => undefined,
    isFull,
    waiting: () => socket.waiting,
    close: () => socket.close(),
  }
}

/** While the socket is full the device is not read, and the thread serves other events. */
function openRaw(tun: Tun, errors: SendErrors, { memory, setup, events, addresses }: DriverOptions): OpenDriver {
  const { underlayAddress, rawPorts } = setup.settings
  const { socketFd } = setup.descriptors
  const sender = openRawSender(addresses === null ? 4 : 6)
  if ('kind' in sender) throw new Error(`no raw socket: ${sender.why}`)
  const nothing = new PollSet(memory, [-1])
  let retry: NodeJS.Timeout | undefined
  const socket = new RawSocket(memory, {
    sender,
    udpSocket: new UdpSocket(memory, { fd: socketFd, maxSegments: 1, addresses, errors }),
    addresses,
    address: underlayAddress,
    ...rawPorts,
    pause: () => void nothing.wait(1),
    onFull: () => {
      retry = setTimeout(() => {
        socket.tryAgain()
        events.onRoom()
      }, RAW_RETRY_MS)
    },
  })
  const isFull = () => socket.isFull
  return {
    tun,
    device: new GatedDevice(tun, isFull),
    socket,
    receiveFd: socketFd,
    discardErrors: () => errors.discard(socketFd),
    isFull,
    waiting: () => 0,
    close: () => {
      clearTimeout(retry)
      socket.close()
    },
  }
}

/** @throws Error when the process has no descriptor left */
function duplicateOf(fd: number): number {
  const copy = libc.duplicate(fd)
  if (copy < 0) throw new Error(`descriptor ${fd} cannot be duplicated (errno ${-copy})`)
  return copy
}
