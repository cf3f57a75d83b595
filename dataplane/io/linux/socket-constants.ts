// Constants of socket(2), socket(7) and send(2) that several files need, as on x86-64 and arm64.

export const AF_UNIX = 1
export const MSG_DONTWAIT = 0x40
export const MSG_TRUNC = 0x20
/** Level and name of IP_RECVERR and IPV6_RECVERR, by IP version. */
export const RECVERR = { 4: { level: 0, name: 11 }, 6: { level: 41, name: 25 } } as const
export const SOCK_CLOEXEC = 0x80000
export const SOCK_DGRAM = 2
export const SOCK_NONBLOCK = 0x800
export const SOCK_RAW = 3
export const SOCK_STREAM = 1
export const SOL_SOCKET = 1
export const SO_SNDBUFFORCE = 32
