// The TUN: opened by the main thread, read and written by a worker. Linux, Documentation/networking/tuntap.rst and
// include/uapi/linux/if_tun.h.
import { EAGAIN, EBUSY, EINTR } from '../../driver/errno.ts'
import type { PacketDevice } from '../../driver/packet-device.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { disabledFeature, enabledFeature, type Feature, type FeatureName, unsupportedFeature } from '../feature.ts'
import * as libc from './libc.ts'
import { AF_INET } from './message-header.ts'
import { POLLOUT, PollSet } from './poll-set.ts'
import { SOCK_DGRAM } from './socket-constants.ts'

const TUNSETIFF = 0x400454ca
const TUNSETPERSIST = 0x400454cb
const TUNSETOFFLOAD = 0x400454d0
const TUNSETVNETHDRSZ = 0x400454d8
const TUNSETQUEUE = 0x400454d9

const IFF_TUN = 0x0001
const IFF_TAP = 0x0002
const IFF_NO_PI = 0x1000
const IFF_VNET_HDR = 0x4000
const IFF_MULTI_QUEUE = 0x0100
const IFF_DETACH_QUEUE = 0x0400

const TUN_F_CSUM = 0x01
const TUN_F_TSO4 = 0x02
const TUN_F_TSO6 = 0x04
const TUN_F_USO = 0x20 | 0x40
const TUN_F_UDP_TUNNEL_GSO = 0x80 | 0x100
/** From most to least: kernels before 6.2 have no USO. The kernel accepts a mask whole or not at all. */
const OFFLOADS = [TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6 | TUN_F_USO, TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6, TUN_F_CSUM, 0]
const NO_OFFLOADS = [0]

const O_RDWR = 0x2
const O_NONBLOCK = 0x800
const O_CLOEXEC = 0x80000

const SIOCGIFMTU = 0x8921

/** struct ifreq: name (16 bytes), then flags. */
const IFREQ_BYTES = 40
const IFNAMSIZ = 16

/** How long a write may wait for room, milliseconds. A TUN's send buffer is unlimited by default, so this is rare. */
const WRITE_WAIT_MS = 10

/** The step of opening that failed. */
export interface TunFailure {
  readonly step: 'open' | 'attach' | 'offload' | 'persist'
  readonly errno: number
}

export interface OpenTun {
  readonly fd: number
  /** The granted TUN_F_ mask. */
  readonly offloads: number
  readonly features: readonly Feature[]
}

export interface TunOptions {
  /**
   * True if packets have a virtio-net header, true by default; without it nothing is offloaded.
   */
  readonly header?: boolean
  /** True if super-packets and partial checksums may be read, true by default. */
  readonly offloads?: boolean
  /** False if the kernel is to segment UDP before it enters the queue, true by default. */
  readonly udpSuperPackets?: boolean
  /** True if other descriptors may share the device, false by default. */
  readonly multiQueue?: boolean
  /** True for a TAP, which moves Ethernet frames, false by default. */
  readonly ethernet?: boolean
}

/**
 * Opens `/dev/net/tun` and attaches to the device `name` (at most 15 bytes), which is created if it does not exist. Fails
 * with `attach` EBUSY when another process holds it, EINVAL when a device of another kind has the name, EPERM without
 * CAP_NET_ADMIN. A device keeps its queue mode for life: opening it with the other `multiQueue` fails with EINVAL.
 */
export function openTun(
  name: string,
  { header = true, offloads = true, udpSuperPackets = true, multiQueue = false, ethernet = false }: TunOptions = {},
): OpenTun | TunFailure {
  const fd = openCloneDevice()
  if (fd < 0) return { step: 'open', errno: -fd }
  const fail = (step: TunFailure['step'], result: number): TunFailure => {
    libc.close(fd)
    return { step, errno: -result }
  }
  const flags =
    (ethernet ? IFF_TAP : IFF_TUN) | IFF_NO_PI | (header ? IFF_VNET_HDR : 0) | (multiQueue ? IFF_MULTI_QUEUE : 0)
  const attached = attach(fd, name, flags)
  if (typeof attached === 'number') return fail('attach', attached)
  const queue = configureQueue(fd, { header, offloads, udpSuperPackets })
  return typeof queue === 'number' ? fail('offload', queue) : queue
}

/** Returns a descriptor of `/dev/net/tun` that has no device yet, or -errno. */
export function openCloneDevice(): number {
  return libc.open('/dev/net/tun', O_RDWR | O_NONBLOCK | O_CLOEXEC)
}

/** Returns the name of the device, in which the kernel has replaced `%d` with a free number, or -errno. */
function attach(fd: number, name: string, flags: number): string | number {
  const request = Buffer.alloc(IFREQ_BYTES)
  request.write(name, 0, IFNAMSIZ - 1)
  request.writeUInt16LE(flags, IFNAMSIZ)
  const result = libc.ioctlPointer(fd, TUNSETIFF, request)
  return result < 0 ? result : request.toString('utf8', 0, request.indexOf(0))
}

function setHeaderSize(fd: number, bytes: number): number {
  return libc.ioctlPointer(fd, TUNSETVNETHDRSZ, new Uint8Array(Int32Array.of(bytes).buffer))
}

/**
 * Creates a TAP that takes super-packets of UDP tunnels and ends with `fd`, which is new or has lost its device. Returns
 * its name: `prefix` and a number. Fails with `offload` on a kernel without tunnel GSO, and with `attach` EEXIST
 * while `fd` has a device.
 */
export function attachTunnelTap(fd: number, prefix: string): string | TunFailure {
  const name = attach(fd, `${prefix}%d`, IFF_TAP | IFF_NO_PI | IFF_VNET_HDR)
  if (typeof name === 'number') return { step: 'attach', errno: -name }
  // Writes need only the header size, but older kernels accept any size. They refuse the mask.
  const result =
    setHeaderSize(fd, virtioNet.TUNNEL_HEADER_LEN) ||
    libc.ioctlValue(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6 | TUN_F_UDP_TUNNEL_GSO)
  return result < 0 ? { step: 'offload', errno: -result } : name
}

/**
 * Sets header size and offloads of an attached queue: a persistent device keeps those of its last owner. Changes nothing for a
 * process that uses the queue with the same options. Returns -errno when that fails.
 */
export function configureQueue(
  fd: number,
  { header = true, offloads = true, udpSuperPackets = true }: TunOptions,
): OpenTun | number {
  if (header) {
    const headerSize = setHeaderSize(fd, virtioNet.HEADER_LEN)
    if (headerSize < 0) return headerSize
  }
  for (const mask of header && offloads ? OFFLOADS : NO_OFFLOADS) {
    if (!udpSuperPackets && (mask & TUN_F_USO) !== 0) continue
    if (libc.ioctlValue(fd, TUNSETOFFLOAD, mask) < 0) continue
    return { fd, offloads: mask, features: tunFeatures(mask, header && offloads, udpSuperPackets) }
  }
  return -EBUSY
}

/** MTU of the network device of that name in bytes, or -errno; netdevice(7), SIOCGIFMTU. */
export function deviceMtu(name: string): number {
  const fd = libc.socket(AF_INET, SOCK_DGRAM | O_CLOEXEC, 0)
  if (fd < 0) return fd
  const request = new Uint8Array(IFREQ_BYTES)
  request.set(Buffer.from(name).subarray(0, IFNAMSIZ - 1))
  const result = libc.ioctlPointer(fd, SIOCGIFMTU, request)
  libc.close(fd)
  return result < 0 ? result : new DataView(request.buffer).getInt32(IFNAMSIZ, true)
}

/**
 * Opens the device with `count` queues, a descriptor for each: all or none. A single queue is opened without
 * IFF_MULTI_QUEUE, unless the options ask for it.
 */
export function openTunQueues(name: string, count: number, options: TunOptions = {}): OpenTun[] | TunFailure {
  const queues: OpenTun[] = []
  for (let queue = 0; queue < count; queue++) {
    const opened = openTun(name, { ...options, multiQueue: count > 1 || options.multiQueue === true })
    if ('step' in opened) {
      for (const { fd } of queues) libc.close(fd)
      return opened
    }
    queues.push(opened)
  }
  return queues
}

/** Queues of a TUN that are only read, and a descriptor that is only written. */
export interface FlowQueues {
  readonly queues: readonly OpenTun[]
  readonly writeFd: number
}

/**
 * Opens the device with `count` queues over which the kernel spreads flows by their hash alone: all or none. A write to a
 * queue would move the flow of the packet to that queue, past its packets that still wait in another. A write to a
 * detached queue moves no flow (tun_get_user in drivers/net/tun.c).
 */
export function openFlowQueues(name: string, count: number, options: TunOptions = {}): FlowQueues | TunFailure {
  const opened = openTunQueues(name, count + 1, options)
  if ('step' in opened) return opened
  // The first, because the kernel marks written packets with the index of the queue, and that index must exist for RPS.
  const writeFd = opened[0]!.fd
  const detached = detachQueue(writeFd)
  if (detached >= 0) return { queues: opened.slice(1), writeFd }
  for (const { fd } of opened) libc.close(fd)
  return { step: 'attach', errno: -detached }
}

/** Stops the kernel from sending packets to a queue. Returns 0 or -errno. */
function detachQueue(fd: number): number {
  const request = Buffer.alloc(IFREQ_BYTES)
  request.writeUInt16LE(IFF_DETACH_QUEUE, IFNAMSIZ)
  return libc.ioctlPointer(fd, TUNSETQUEUE, request)
}

function tunFeatures(offloads: number, wanted: boolean, udpSuperPackets: boolean): Feature[] {
  const granted = (mask: number, name: FeatureName): Feature => {
    if (!wanted) return disabledFeature(name, 'not asked for')
    return (offloads & mask) === mask
      ? enabledFeature(name, 'granted by the kernel')
      : unsupportedFeature(name, 'refused by the kernel')
  }
  const uso = udpSuperPackets
    ? granted(TUN_F_USO, 'tun-uso')
    : disabledFeature('tun-uso', 'a queue of UDP super-packets would need too much memory')
  return [granted(TUN_F_TSO4 | TUN_F_TSO6, 'tun-tso'), uso]
}

/**
 * Sets whether the device outlives the descriptor: a restarted daemon then finds its address, routes and queue
 * unchanged.
 */
export function setPersistent(fd: number, persistent: boolean): number {
  return libc.ioctlValue(fd, TUNSETPERSIST, persistent ? 1 : 0)
}

/** An open TUN, as a worker uses it. */
export class Tun implements PacketDevice {
  #readFd: number
  #writeFd: number
  readonly #memory: PacketMemory
  readonly #writable: PollSet

  constructor(memory: PacketMemory, fd: number) {
    this.#readFd = fd
    this.#writeFd = fd
    this.#memory = memory
    this.#writable = new PollSet(memory, [fd], POLLOUT)
  }

  /** Reads and writes another descriptor from now on, such as that of a device that was created again. */
  replaceDescriptor(fd: number): void {
    this.#readFd = fd
    this.#writeFd = fd
    this.#writable.setDescriptor(0, fd)
  }

  /** Reads another queue of the device from now on. The descriptor that is written stays the same. */
  readFrom(fd: number): void {
    this.#readFd = fd
  }

  read(at: number, capacity: number): number {
    for (;;) {
      const result = libc.read(this.#readFd, this.#memory.addressAt(at), capacity)
      if (result === -EAGAIN) return 0
      if (result !== -EINTR) return result
    }
  }

  write(iovecs: number, count: number): number {
    const address = this.#memory.addressAt(iovecs)
    for (let waited = false; ; ) {
      const result = libc.writev(this.#writeFd, address, count)
      if (result === -EAGAIN && !waited) {
        this.#writable.wait(WRITE_WAIT_MS)
        waited = true
      } else if (result !== -EINTR) {
        return result
      }
    }
  }
}
