// Every system call of the fast path, named as in its man page, through koffi. Each wrapper returns the result of the
// call, or -errno. Pointers of hot calls are numbers (user addresses stay below 2^48) declared `uintptr_t`, which is the
// cheapest form: 30 to 80 ns a call. Set-up calls take typed arrays.
import koffi from 'koffi'
import { AF_UNIX, SO_SNDBUFFORCE, SOCK_CLOEXEC, SOCK_DGRAM, SOCK_NONBLOCK, SOL_SOCKET } from './socket-constants.ts'

// The launcher refuses such a Node earlier, but a user of the library does not pass through it.
if (koffi.sizeof('void *') !== 8) throw new Error('the dataplane needs 64-bit pointers; use a 64-bit Node')

// musl's loader answers to this name too.
const library = koffi.load('libc.so.6')

const F_SETFL = 4
const F_SETOWN = 8
const F_SETSIG = 10
const O_ASYNC = 0x2000
const F_DUPFD_CLOEXEC = 1030
/**
 * Numbers of the calls that go through syscall(2). In musl sched_setscheduler
 * always fails, sendmmsg makes one system call for each message, and recvmmsg writes to each header first.
 */
const CALL_NUMBERS = {
  x64: { schedSetscheduler: 144, recvmmsg: 299, sendmmsg: 307 },
  ppc64: { schedSetscheduler: 156, recvmmsg: 343, sendmmsg: 349 },
  /** arm64 and all newer architectures (asm-generic/unistd.h). */
  generic: { schedSetscheduler: 119, recvmmsg: 243, sendmmsg: 269 },
} as const
const SYS = CALL_NUMBERS[process.arch === 'x64' || process.arch === 'ppc64' ? process.arch : 'generic']
const PR_SET_NAME = 15
const SO_ATTACH_FILTER = 26
const SO_MEMINFO = 55
/** Nine 32-bit words, the last of them SK_MEMINFO_DROPS (linux/sock_diag.h). */
const MEMINFO_BYTES = 36
const MEMINFO_DROPS = 32

interface Call {
  (...args: readonly (number | string | Uint8Array)[]): number
  async(...args: readonly (number | ((error: Error | null, result: number) => void))[]): void
}
const declare = (prototype: string): Call => library.func(prototype) as unknown as Call

const calls = {
  open: declare('int open(const char *, int)'),
  close: declare('int close(int)'),
  ioctlPointer: declare('int ioctl(int, unsigned long, void *)'),
  ioctlValue: declare('int ioctl(int, unsigned long, unsigned long)'),
  ioctlAddress: declare('int ioctl(int, unsigned long, uintptr_t)'),
  read: declare('int read(int, uintptr_t, unsigned int)'),
  write: declare('long write(int, void *, size_t)'),
  writev: declare('int writev(int, uintptr_t, int)'),
  eventfd: declare('int eventfd(unsigned int, int)'),
  fcntl: declare('int fcntl(int, int, int)'),
  eventfdWrite: declare('int eventfd_write(int, uint64_t)'),
  poll: declare('int poll(uintptr_t, unsigned long, int)'),
  socket: declare('int socket(int, int, int)'),
  socketpair: declare('int socketpair(int, int, int, void *)'),
  bind: declare('int bind(int, void *, unsigned int)'),
  connect: declare('int connect(int, void *, unsigned int)'),
  getsockname: declare('int getsockname(int, void *, void *)'),
  setsockopt: declare('int setsockopt(int, int, int, void *, unsigned int)'),
  getsockopt: declare('int getsockopt(int, int, int, void *, void *)'),
  sendmmsg: declare('int syscall(long, long, uintptr_t, long, long)'),
  recvmmsg: declare('int syscall(long, long, uintptr_t, long, long, uintptr_t)'),
  sendto: declare('long sendto(int, void *, size_t, int, void *, unsigned int)'),
  recvfrom: declare('long recvfrom(int, void *, size_t, int, void *, void *)'),
  setns: declare('int setns(int, int)'),
  prctl: declare('int prctl(int, const char *)'),
  schedSetscheduler: declare('int syscall(long, long, long, void *)'),
  schedYield: declare('int sched_yield()'),
  usleep: declare('int usleep(unsigned int)'),
  clockGettime: declare('int clock_gettime(int, uintptr_t)'),
  memcpy: declare('uintptr_t memcpy(void *, void *, size_t)'),
}

/** The result of a call, -errno when it failed; errno must be read before the next call. */
function orErrno(result: number): number {
  return result < 0 ? -koffi.errno() : result
}

export function open(path: string, flags: number): number {
  return orErrno(calls.open(path, flags))
}

export function close(fd: number): number {
  return orErrno(calls.close(fd))
}

/** ioctl(2) whose argument is a structure; `argument` may be written to. */
export function ioctlPointer(fd: number, request: number, argument: Uint8Array): number {
  return orErrno(calls.ioctlPointer(fd, request, argument))
}

/** ioctl(2) whose argument is a plain value. */
export function ioctlValue(fd: number, request: number, value: number): number {
  return orErrno(calls.ioctlValue(fd, request, value))
}

/** ioctl(2) on the hot path, whose argument lies at `address`. */
export function ioctlAddress(fd: number, request: number, address: number): number {
  return orErrno(calls.ioctlAddress(fd, request, address))
}

export function read(fd: number, address: number, count: number): number {
  return orErrno(calls.read(fd, address, count))
}

export function write(fd: number, bytes: Uint8Array): number {
  return orErrno(calls.write(fd, bytes, bytes.length))
}

export function writev(fd: number, iovecs: number, count: number): number {
  return orErrno(calls.writev(fd, iovecs, count))
}

export function eventfd(initial: number, flags: number): number {
  return orErrno(calls.eventfd(initial, flags))
}

/** eventfd_write(3): adds to the counter and wakes the thread that polls. */
export function eventfdWrite(fd: number, value: number): number {
  return orErrno(calls.eventfdWrite(fd, value))
}

/** `fds` is the address of an array of `struct pollfd`. */
export function poll(fds: number, count: number, timeoutMs: number): number {
  return orErrno(calls.poll(fds, count, timeoutMs))
}

/** {@link poll} on a thread of libuv's pool, while the event loop runs; `done` gets its result, -1 for any error. */
export function pollAside(fds: number, count: number, timeoutMs: number, done: (ready: number) => void): void {
  calls.poll.async(fds, count, timeoutMs, (error, ready) => done(error === null ? ready : -1))
}

/** Names the calling thread for ps(1) and top(1); at most 15 bytes. */
export function setThreadName(name: string): number {
  return orErrno(calls.prctl(PR_SET_NAME, name))
}

/** Sets policy and priority of the calling thread. */
export function schedSetscheduler(policy: number, priority: number): number {
  const parameters = new Uint8Array(Int32Array.of(priority).buffer)
  return orErrno(calls.schedSetscheduler(SYS.schedSetscheduler, 0, policy, parameters))
}

/** Moves the calling thread into a namespace. */
export function setns(fd: number, type: number): number {
  return orErrno(calls.setns(fd, type))
}

export function schedYield(): number {
  return orErrno(calls.schedYield())
}

export function usleep(microseconds: number): number {
  return orErrno(calls.usleep(microseconds))
}

/** `time` is the address of a `struct timespec`. */
export function clockGettime(clock: number, time: number): number {
  return orErrno(calls.clockGettime(clock, time))
}

/** Another descriptor of the same open file, closed on exec. */
export function duplicate(fd: number): number {
  return orErrno(calls.fcntl(fd, F_DUPFD_CLOEXEC, 0))
}

/** Makes the kernel send the signal to this process whenever data arrives (fcntl(2)). */
export function signalWhenReadable(fd: number, signal: number): number {
  return (
    orErrno(calls.fcntl(fd, F_SETSIG, signal)) ||
    orErrno(calls.fcntl(fd, F_SETOWN, process.pid)) ||
    orErrno(calls.fcntl(fd, F_SETFL, O_ASYNC))
  )
}

export function socket(domain: number, type: number, protocol: number): number {
  return orErrno(calls.socket(domain, type, protocol))
}

/** socketpair(2): two connected local datagram sockets that never block, or -errno. */
export function datagramPair(queueBytes: number): readonly [number, number] | number {
  const fds = new Int32Array(2)
  const type = SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC
  const result = orErrno(calls.socketpair(AF_UNIX, type, 0, new Uint8Array(fds.buffer)))
  if (result < 0) return result
  for (const fd of fds) setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, queueBytes)
  return [fds[0]!, fds[1]!]
}

export function bind(fd: number, address: Uint8Array): number {
  return orErrno(calls.bind(fd, address, address.length))
}

/** Sets the receiver of a socket. */
export function connect(fd: number, address: Uint8Array): number {
  return orErrno(calls.connect(fd, address, address.length))
}

/** Writes the socket's own address into `address`, which must be long enough. */
export function getsockname(fd: number, address: Uint8Array): number {
  return orErrno(calls.getsockname(fd, address, new Uint8Array(Int32Array.of(address.length).buffer)))
}

export function setsockopt(fd: number, level: number, name: number, value: number): number {
  return orErrno(calls.setsockopt(fd, level, name, new Uint8Array(Int32Array.of(value).buffer), 4))
}

/** `struct sock_filter`; a jump skips that many instructions. */
type FilterInstruction = readonly [code: number, jumpIfTrue: number, jumpIfFalse: number, operand: number]

/** Attaches a classic BPF program that selects the packets which the socket receives (socket(7)). */
export function attachFilter(fd: number, program: readonly FilterInstruction[]): number {
  // A `struct sock_fprog` (length, pointer), followed by the instructions to which it points.
  const headBytes = 16
  const words = program.flatMap(([code, ifTrue, ifFalse, operand]) => [
    code | (ifTrue << 16) | (ifFalse << 24),
    operand,
  ])
  const bytes = new Uint8Array(new SharedArrayBuffer(headBytes + 4 * words.length))
  new BigUint64Array(bytes.buffer).set([BigInt(program.length), BigInt(addressOf(bytes) + headBytes)])
  new Uint32Array(bytes.buffer, headBytes).set(words)
  return orErrno(calls.setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, bytes, headBytes))
}

/** The option's value (an int), or -errno. */
export function getsockopt(fd: number, level: number, name: number): number {
  const value = new Uint8Array(4)
  const length = new Uint8Array(Int32Array.of(value.length).buffer)
  const result = orErrno(calls.getsockopt(fd, level, name, value, length))
  return result < 0 ? result : new DataView(value.buffer).getInt32(0, true)
}

/** Datagrams that a socket's full queue has lost since it was opened (socket(7), SO_MEMINFO), or -errno. */
export function socketDrops(fd: number): number {
  const words = new Uint8Array(MEMINFO_BYTES)
  const length = new Uint8Array(Int32Array.of(words.length).buffer)
  const result = orErrno(calls.getsockopt(fd, SOL_SOCKET, SO_MEMINFO, words, length))
  return result < 0 ? result : new DataView(words.buffer).getUint32(MEMINFO_DROPS, true)
}

/** `messages` is the address of an array of `struct mmsghdr`. Returns how many were sent. */
export function sendmmsg(fd: number, messages: number, count: number, flags: number): number {
  return orErrno(calls.sendmmsg(SYS.sendmmsg, fd, messages, count, flags))
}

/** Never with a timeout: the kernel checks it only after a datagram has arrived (recvmmsg(2), BUGS). */
export function recvmmsg(fd: number, messages: number, count: number, flags: number): number {
  return orErrno(calls.recvmmsg(SYS.recvmmsg, fd, messages, count, flags, 0))
}

/** Bytes sent to `address` (a structure of its family), or -errno. */
export function sendto(fd: number, bytes: Uint8Array, flags: number, address: Uint8Array): number {
  return orErrno(calls.sendto(fd, bytes, bytes.length, flags, address, address.length))
}

/** Bytes received, or -errno. Writes the sender into `address`, which must be long enough. */
export function recvfrom(fd: number, bytes: Uint8Array, flags: number, address: Uint8Array): number {
  const length = new Uint8Array(Int32Array.of(address.length).buffer)
  return orErrno(calls.recvfrom(fd, bytes, bytes.length, flags, address, length))
}

/**
 * Process address of an array's first byte: memcpy(3) returns its destination. The array must not move (shared memory).
 */
export function addressOf(bytes: Uint8Array): number {
  return calls.memcpy(bytes, bytes, 0)
}
