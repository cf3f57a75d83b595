// Unix stream sockets that carry file descriptors (SCM_RIGHTS in unix(7)), for which Node has no API. No call waits.
import { EINVAL, EMFILE } from '../../../dataplane/driver/errno.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import {
  AF_UNIX,
  SOCK_CLOEXEC,
  SOCK_NONBLOCK,
  SOCK_STREAM,
  SOL_SOCKET,
} from '../../../dataplane/io/linux/socket-constants.ts'
import { unixAddress } from './datagram-sender.native.ts'

const SO_PEERCRED = 17
const SCM_RIGHTS = 1
const MSG_CTRUNC = 0x8
const MSG_NOSIGNAL = 0x4000
const MSG_CMSG_CLOEXEC = 0x40000000

/** SCM_MAX_FD: the most descriptors of one send. */
const MAX_DESCRIPTORS = 253
const DATA_BYTES = 65_536

/** Offsets in the memory of a stream: struct mmsghdr, struct iovec, struct cmsghdr with descriptors, data. LP64. */
const AT = {
  iov: 16,
  iovCount: 24,
  control: 32,
  controlLength: 40,
  flags: 48,
  transferred: 56,
  iovec: 64,
  iovecLength: 72,
  cmsg: 80,
  cmsgLevel: 88,
  cmsgType: 92,
  fds: 96,
  data: 2048,
} as const
const CMSG_HEADER_BYTES = AT.fds - AT.cmsg

/** Returns a socket that is bound to `path`, or -errno. Closing it does not remove the path, as Node's own sockets do. */
export function bindUnixSocket(path: string): number {
  return openAt(path, libc.bind)
}

function openAt(path: string, call: (fd: number, address: Uint8Array) => number): number {
  const address = unixAddress(path)
  if (address === null) return -EINVAL
  const fd = libc.socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)
  if (fd < 0) return fd
  const result = call(fd, address)
  if (result >= 0) return fd
  libc.close(fd)
  return result
}

export class UnixStream {
  /** -1 after `close`. */
  #fd: number
  /** Shared memory does not move, so its address can stand in the structures. */
  readonly #memory = Buffer.from(new SharedArrayBuffer(AT.data + DATA_BYTES))
  readonly #address = libc.addressOf(this.#memory)

  private constructor(fd: number) {
    this.#fd = fd
  }

  /** Connects to the socket at `path`; returns -errno when that fails. */
  static connect(path: string): UnixStream | number {
    const fd = openAt(path, libc.connect)
    return fd < 0 ? fd : new UnixStream(fd)
  }

  /** Continues a non-blocking connection on a duplicate of its descriptor; returns -errno when that fails. */
  static duplicate(connected: number): UnixStream | number {
    const fd = libc.duplicate(connected)
    return fd < 0 ? fd : new UnixStream(fd)
  }

  /** The process at the other end, as this pid namespace numbers it; 0 if it is outside. */
  get peerPid(): number {
    return Math.max(libc.getsockopt(this.#fd, SOL_SOCKET, SO_PEERCRED), 0)
  }

  /**
   * Sends bytes, and descriptors that arrive no later than the last byte; each 253 descriptors need a byte. Returns 0, or
   * -errno: -EPIPE when the peer has closed, -EAGAIN when the socket's buffer of some 200 KB is full.
   */
  send(bytes: Uint8Array, fds: readonly number[] = []): number {
    const unsent = [...fds]
    for (let at = 0; at < bytes.length; at += this.#memory.readUInt32LE(AT.transferred)) {
      const attached = unsent.splice(0, MAX_DESCRIPTORS)
      const part = bytes.subarray(at, at + (unsent.length > 0 ? 1 : DATA_BYTES))
      this.#prepare(part.length, attached.length)
      this.#memory.set(part, AT.data)
      for (const [index, fd] of attached.entries()) this.#memory.writeInt32LE(fd, AT.fds + 4 * index)
      const result = libc.sendmmsg(this.#fd, this.#address, 1, MSG_NOSIGNAL)
      if (result < 0) return result
    }
    return 0
  }

  /**
   * Returns what has arrived: no bytes at the end of the stream; descriptors are closed on exec. Returns -errno otherwise:
   * -EAGAIN while nothing has arrived, -EMFILE when the kernel has discarded descriptors.
   */
  receive(): { readonly bytes: Buffer; readonly fds: readonly number[] } | number {
    const memory = this.#memory
    this.#prepare(DATA_BYTES, MAX_DESCRIPTORS)
    const result = libc.recvmmsg(this.#fd, this.#address, 1, MSG_CMSG_CLOEXEC)
    if (result < 0) return result
    if ((memory.readInt32LE(AT.flags) & MSG_CTRUNC) !== 0) return -EMFILE
    const count =
      memory.readUInt32LE(AT.controlLength) === 0 ? 0 : (memory.readUInt32LE(AT.cmsg) - CMSG_HEADER_BYTES) / 4
    return {
      bytes: Buffer.from(memory.subarray(AT.data, AT.data + memory.readUInt32LE(AT.transferred))),
      fds: Array.from({ length: count }, (_, index) => memory.readInt32LE(AT.fds + 4 * index)),
    }
  }

  /** May be called more than once. */
  close(): void {
    if (this.#fd >= 0) libc.close(this.#fd)
    this.#fd = -1
  }

  #prepare(dataBytes: number, descriptors: number): void {
    const memory = this.#memory
    const setWord = (at: number, value: number) => memory.writeBigUInt64LE(BigInt(value), at)
    const controlBytes = descriptors === 0 ? 0 : CMSG_HEADER_BYTES + 4 * descriptors
    setWord(AT.iov, this.#address + AT.iovec)
    setWord(AT.iovCount, 1)
    setWord(AT.iovec, this.#address + AT.data)
    setWord(AT.iovecLength, dataBytes)
    setWord(AT.control, this.#address + AT.cmsg)
    setWord(AT.controlLength, controlBytes)
    setWord(AT.cmsg, controlBytes)
    memory.writeInt32LE(SOL_SOCKET, AT.cmsgLevel)
    memory.writeInt32LE(SCM_RIGHTS, AT.cmsgType)
  }
}
