// Opens the underlay sockets, IPv4 or IPv6, on the main thread: those that receive, and some that only send.
// Options that show on the wire are those of flannel's kernel VTEP (udp(7), ip(7), ipv6(7)).
import { EADDRINUSE, EADDRNOTAVAIL } from '../../driver/errno.ts'
import type { OuterDf } from '../../settings.ts'
import { isKernelAtLeast } from '../kernel-release.ts'
import * as libc from './libc.ts'
import { familyOf, socketAddress } from './message-header.ts'

export { close } from './libc.ts'

import { senderPorts } from './sender-ports.ts'
import { SO_SNDBUFFORCE, SOCK_CLOEXEC, SOCK_DGRAM, SOCK_NONBLOCK, SOL_SOCKET } from './socket-constants.ts'

const SOL_IP = 0
const SOL_UDP = 17
const SOL_IPV6 = 41
const SO_SNDBUF = 7
const SO_RCVBUF = 8
const SO_RCVBUFFORCE = 33
const SO_REUSEPORT = 15
const UDP_SEGMENT = 103
const UDP_GRO = 104
/** Values of IP_MTU_DISCOVER and IPV6_MTU_DISCOVER. */
const PMTUDISC_DONT = 0
const PMTUDISC_DO = 2
/** Level and names of the same options in each family. */
const IPV4_OPTIONS = { level: SOL_IP, mtuDiscover: 10, receiveTos: 13 }
const IPV6_OPTIONS = { level: SOL_IPV6, mtuDiscover: 23, receiveTos: 66 }
const IPV6_V6ONLY = 26
/** It applies to IPv6 sockets too. */
const IP_FREEBIND = 15

/** The kernel doubles it for its accounting, in which a 1450-byte datagram costs more than 2 KiB. */
const BUFFER_BYTES = 16 * 1024 * 1024
/** Sockets of one port share BUFFER_BYTES, but each holds the window of a TCP stream (tcp_wmem in ip-sysctl.rst). */
const MIN_SHARE_BYTES = 4 * 1024 * 1024
/** Segments per send: 64 before Linux 6.9 (UDP_MAX_SEGMENTS), minus 1 because old kernels count the header too. */
const SEGMENTS = 63
const SEGMENTS_FROM_6_9 = 127
/** Receive buffer of a socket that only sends; the kernel raises it to its minimum. */
const NO_RECEIVE_BUFFER = 0

type FamilyOptions = typeof IPV4_OPTIONS

function optionsOf(address: number | bigint): FamilyOptions {
  return typeof address === 'number' ? IPV4_OPTIONS : IPV6_OPTIONS
}

export interface UdpFailure {
  readonly step: 'socket' | 'bind'
  readonly errno: number
}

export interface OpenUdpSocket {
  readonly fd: number
  /** Segments of one send, 1 without UDP_SEGMENT. */
  readonly maxSegments: number
  /** True if datagrams arrive in GRO batches (UDP_GRO). */
  readonly receivesMerged: boolean
  /** Granted receive buffer, bytes as the kernel counts them; 0 when unknown. */
  readonly receiveBufferBytes: number
}

/** Opens `count` sockets on `address` that only send, from the ports of sender-ports.ts. Returns fewer when no more can be opened. */
export function openSenders(
  address: number | bigint,
  count: number,
  outerDf: OuterDf = 'clear',
  isAbsent = false,
): number[] {
  const fds: number[] = []
  for (const port of senderPorts()) {
    if (fds.length >= count) break
    const fd = bindUdp(address, port, false, isAbsent)
    if (typeof fd !== 'number') {
      if (fd.errno === EADDRINUSE) continue
      break
    }
    libc.setsockopt(fd, SOL_SOCKET, SO_RCVBUF, NO_RECEIVE_BUFFER)
    prepareSends(fd, optionsOf(address), outerDf)
    fds.push(fd)
  }
  return fds
}

/**
 * Returns the senders of another process, with a new one in place of each whose port {@link openSenders} would not take, such as
 * a port that has been reserved since. Closes the replaced descriptors.
 */
export function adoptSenders(fds: readonly number[], address: number | bigint, outerDf: OuterDf): number[] {
  const allowed = new Set(senderPorts())
  const misplaced = fds.filter((fd) => !allowed.has(localPort(fd)))
  const adopted = [...fds]
  for (const [index, replacement] of openSenders(address, misplaced.length, outerDf).entries()) {
    adopted[fds.indexOf(misplaced[index]!)] = replacement
    libc.close(misplaced[index]!)
  }
  return adopted
}

/** Sockets for paths to peers, see UnderlayPaths: one sends with DF clear, one queries path MTUs. */
export interface PathFds {
  readonly fragmentingFd: number
  readonly probeFd: number
  /** Present for IP in IP (ipip-open.ts): the raw socket that sends with DF set. `fragmentingFd` is raw as well. */
  readonly dontFragmentFd?: number
}

/** Opens both sockets, or none. */
export function openPathSockets(address: number | bigint, isAbsent = false): PathFds | UdpFailure {
  const [fragmentingFd, probeFd] = openSenders(address, 2, 'clear', isAbsent)
  if (fragmentingFd !== undefined && probeFd !== undefined) return { fragmentingFd, probeFd }
  if (fragmentingFd !== undefined) libc.close(fragmentingFd)
  return { step: 'bind', errno: EADDRNOTAVAIL }
}

/** With CAP_NET_ADMIN beyond the sysctl limit, else up to it. */
export function enlargeSendBuffer(fd: number, bytes = BUFFER_BYTES): void {
  if (libc.setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, bytes) < 0) {
    libc.setsockopt(fd, SOL_SOCKET, SO_SNDBUF, bytes)
  }
}

/** With CAP_NET_ADMIN beyond the sysctl limit, else up to it. */
export function enlargeReceiveBuffer(fd: number, bytes = BUFFER_BYTES): void {
  if (libc.setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, bytes) < 0) {
    libc.setsockopt(fd, SOL_SOCKET, SO_RCVBUF, bytes)
  }
}

/** Shrinks a receive buffer that is larger than `maxBytes`. The kernel doubles the size that it is given. */
export function limitReceiveBuffer(socket: OpenUdpSocket, maxBytes: number): OpenUdpSocket {
  if (socket.receiveBufferBytes <= maxBytes) return socket
  enlargeReceiveBuffer(socket.fd, Math.floor(maxBytes / 2))
  return { ...socket, receiveBufferBytes: Math.max(libc.getsockopt(socket.fd, SOL_SOCKET, SO_RCVBUF), 0) }
}

/** Sets the send buffer and DF. */
function prepareSends(fd: number, options: FamilyOptions, outerDf: OuterDf): void {
  enlargeSendBuffer(fd)
  libc.setsockopt(fd, options.level, options.mtuDiscover, outerDf === 'set' ? PMTUDISC_DO : PMTUDISC_DONT)
}

/** Opens the socket on `address`:`port`. Fails with `bind` EADDRINUSE when another socket is bound there. */
export function openUdpSocket(
  address: number | bigint,
  port: number,
  kernelRelease: string,
  outerDf: OuterDf = 'clear',
): OpenUdpSocket | UdpFailure {
  const fd = bindUdp(address, port, false)
  return typeof fd === 'number' ? prepareReceives(fd, kernelRelease, optionsOf(address), outerDf) : fd
}

/**
 * Opens `count` sockets on the same address and port, all or none. The kernel assigns each sender (address and port) to
 * one of them. Fails as {@link openUdpSocket}: SO_REUSEPORT would admit sockets of another daemon, so that the port is
 * first bound without it.
 */
export function openUdpSockets(
  address: number | bigint,
  port: number,
  kernelRelease: string,
  count: number,
  outerDf: OuterDf = 'clear',
  isAbsent = false,
): OpenUdpSocket[] | UdpFailure {
  const alone = bindUdp(address, port, false, isAbsent)
  if (typeof alone !== 'number') return alone
  if (count === 1) return [prepareReceives(alone, kernelRelease, optionsOf(address), outerDf)]
  libc.close(alone)
  const fds: number[] = []
  while (fds.length < count) {
    const fd = bindUdp(address, port, true, isAbsent)
    if (typeof fd !== 'number') {
      for (const opened of fds) libc.close(opened)
      return fd
    }
    fds.push(fd)
  }
  const shareBytes = Math.max(Math.floor(BUFFER_BYTES / count), MIN_SHARE_BYTES)
  return fds.map((fd) => prepareReceives(fd, kernelRelease, optionsOf(address), outerDf, shareBytes))
}

/** Returns the descriptor of a bound socket; `shared` sets SO_REUSEPORT, and `isAbsent` allows an address that the host lacks. */
function bindUdp(address: number | bigint, port: number, shared: boolean, isAbsent = false): number | UdpFailure {
  const fd = libc.socket(familyOf(address), SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)
  if (fd < 0) return { step: 'socket', errno: -fd }
  // A kernel VTEP of the other family may have the same port.
  if (typeof address === 'bigint') libc.setsockopt(fd, SOL_IPV6, IPV6_V6ONLY, 1)
  if (shared) libc.setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, 1)
  if (isAbsent) libc.setsockopt(fd, SOL_IP, IP_FREEBIND, 1)
  const bound = libc.bind(fd, socketAddress(address, port))
  if (bound >= 0) return fd
  libc.close(fd)
  return { step: 'bind', errno: -bound }
}

function prepareReceives(
  fd: number,
  kernelRelease: string,
  options: FamilyOptions,
  outerDf: OuterDf,
  bufferBytes = BUFFER_BYTES,
): OpenUdpSocket {
  enlargeReceiveBuffer(fd, bufferBytes)
  prepareSends(fd, options, outerDf)
  libc.setsockopt(fd, options.level, options.receiveTos, 1)
  // Before 5.12 UDP_GRO exists but is unreliable.
  const hasGro = isKernelAtLeast(kernelRelease, [5, 12, 0]) && libc.setsockopt(fd, SOL_UDP, UDP_GRO, 1) >= 0
  const granted = inspectUdpSocket(fd, kernelRelease)
  return hasGro ? granted : { ...granted, receivesMerged: false }
}

/** Reads what the kernel has granted a receiving socket. */
export function inspectUdpSocket(fd: number, kernelRelease: string): OpenUdpSocket {
  const segments = isKernelAtLeast(kernelRelease, [6, 9, 0]) ? SEGMENTS_FROM_6_9 : SEGMENTS
  return {
    fd,
    maxSegments: libc.getsockopt(fd, SOL_UDP, UDP_SEGMENT) >= 0 ? segments : 1,
    receivesMerged: libc.getsockopt(fd, SOL_UDP, UDP_GRO) === 1,
    receiveBufferBytes: Math.max(libc.getsockopt(fd, SOL_SOCKET, SO_RCVBUF), 0),
  }
}

/** Disables UDP_GRO: each datagram arrives by itself. */
export function receiveOneByOne(fd: number): void {
  libc.setsockopt(fd, SOL_UDP, UDP_GRO, 0)
}

/** Returns 0 on failure. In both families the port follows the two bytes of the family (ip(7), ipv6(7)). */
export function localPort(fd: number): number {
  const name = Buffer.alloc(4)
  return libc.getsockname(fd, name) < 0 ? 0 : name.readUInt16BE(2)
}
