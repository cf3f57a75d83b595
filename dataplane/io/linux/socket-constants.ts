// Constants of socket(2), socket(7) and send(2) that several files need, as on x86-64 and arm64.

export const AF_UNIX = 1
export const MSG_DONTWAIT = 0x40
export const SOCK_CLOEXEC = 0x80000
export const SOCK_DGRAM = 2
export const SOCK_NONBLOCK = 0x800
export const SOCK_RAW = 3
export const SOCK_STREAM = 1
export const SOL_SOCKET = 1
