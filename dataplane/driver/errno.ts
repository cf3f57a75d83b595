// errno values, and the drop reasons for failed sends and TUN writes.
import type { DropReason } from '../drop-reason.ts'

// errno(3) values of Linux on x86-64 and arm64.
export const EPERM = 1
export const ENOENT = 2
export const EINTR = 4
export const EIO = 5
export const EBADF = 9
export const EAGAIN = 11
export const EACCES = 13
export const EBUSY = 16
export const EEXIST = 17
export const EINVAL = 22
export const EMFILE = 24
export const EBADFD = 77
export const EMSGSIZE = 90
export const EADDRINUSE = 98
export const EADDRNOTAVAIL = 99
export const ENETDOWN = 100
export const ENETUNREACH = 101
export const ENOBUFS = 105
export const ECONNREFUSED = 111
export const EHOSTUNREACH = 113
export const EINPROGRESS = 115

/** What send(2) on a UDP socket and write(2) on a TUN report. */
const PACKET_ERRNOS = {
  EPERM,
  EINTR,
  EIO,
  EBADF,
  EAGAIN,
  ENOMEM: 12,
  EACCES,
  EFAULT: 14,
  ENODEV: 19,
  EINVAL,
  EBADFD,
  EMSGSIZE,
  EAFNOSUPPORT: 97,
  EADDRNOTAVAIL,
  ENETDOWN,
  ENETUNREACH,
  ENOBUFS,
  ECONNREFUSED,
  EHOSTDOWN: 112,
  EHOSTUNREACH,
}

/** Returns the name of the errno of a failed send or TUN write, such as `EMSGSIZE`; `null` for another number. */
export function packetErrnoName(errno: number): string | null {
  return Object.entries(PACKET_ERRNOS).find(([, value]) => value === errno)?.[0] ?? null
}

const SEND_REASONS = new Map<number, DropReason>([
  [EAGAIN, 'tx-queue-full'],
  [ENOBUFS, 'tx-nobufs'],
  [EMSGSIZE, 'tx-too-big'],
  [EPERM, 'tx-unreachable'],
  [EACCES, 'tx-unreachable'],
  [ENETDOWN, 'tx-unreachable'],
  [ENETUNREACH, 'tx-unreachable'],
  [EHOSTUNREACH, 'tx-unreachable'],
  [ECONNREFUSED, 'tx-unreachable'],
])

const WRITE_REASONS = new Map<number, DropReason>([
  [EAGAIN, 'tun-backpressure'],
  [EIO, 'tun-down'],
  [EBADFD, 'tun-down'],
  [EINVAL, 'tun-rejected'],
])

const ENONET = 64
const EPROTO = 71
const ENOPROTOOPT = 92
const EOPNOTSUPP = 95
/** What the kernel makes of ICMP errors (icmp_err_convert, icmpv6_err_convert). */
const ICMP_ERRNOS = new Set([
  ENETUNREACH,
  EHOSTUNREACH,
  ECONNREFUSED,
  EMSGSIZE,
  EACCES,
  PACKET_ERRNOS.EHOSTDOWN,
  ENONET,
  EPROTO,
  ENOPROTOOPT,
  EOPNOTSUPP,
])

/** Returns whether a call on a socket with IP_RECVERR may have failed for an ICMP error about an earlier datagram. */
export function mayBeIcmpError(errno: number): boolean {
  return ICMP_ERRNOS.has(errno)
}

/** The drop reason for packets of a failed send. */
export function reasonForSendErrno(errno: number): DropReason {
  return SEND_REASONS.get(errno) ?? 'tx-error'
}

/**
 * Returns whether a TUN write may have been refused for its virtio-net header or its size, so that its packets may pass
 * when written one by one. False if the queue is full, or the device is down (EIO) or gone.
 */
export function isRefusedShape(errno: number): boolean {
  return errno !== EAGAIN && errno !== EIO && errno !== EBADFD && errno !== EBADF
}

/** The drop reason for packets of a failed TUN write. */
export function reasonForWriteErrno(errno: number): DropReason {
  return WRITE_REASONS.get(errno) ?? 'tun-error'
}
