// TCP requests and responses of one byte, one at a time, as netperf's TCP_RR and TCP_CRR. `bench` runs it as a separate
// program in each pod. The calls block: an event loop would add its time to every round trip.
//
//   requests answer IP PORT
//   requests ask IP PORT SECONDS         on one connection
//   requests connect IP PORT SECONDS     on a new connection for each request
//
// A client prints one line of JSON, a RequestsResult.
import { getSystemErrorName } from 'node:util'
import koffi from 'koffi'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { familyOf, socketAddress } from '../../../dataplane/io/linux/message-header.ts'
import { SOCK_STREAM, SOL_SOCKET } from '../../../dataplane/io/linux/socket-constants.ts'
import { parseIpv4, parseIpv6 } from '../../../dataplane/wire/address.ts'

/** Percentiles are microseconds of a full round trip. */
export interface RequestsResult {
  readonly perSecond: number
  readonly p50: number
  readonly p99: number
  readonly p999: number
}

const library = koffi.load('libc.so.6')
const listen = library.func('int listen(int, int)')
const accept = library.func('int accept(int, void *, void *)')
const read = library.func('long read(int, void *, size_t)')
const poll = library.func('int poll(void *, unsigned long, int)')
const setsockopt = library.func('int setsockopt(int, int, int, void *, int)')

const STDIN = 0
const POLLIN = 1
const SO_REUSEADDR = 2
const SO_LINGER = 13
const BACKLOG = 128
/** A `struct linger` with which close(2) resets the connection: TIME_WAIT would use up the ports within a second. */
const RESET_ON_CLOSE = Int32Array.of(1, 0)
const MESSAGE = Buffer.alloc(1)

function checked(result: number, call: string): number {
  if (result < 0) throw new Error(`${call}: ${getSystemErrorName(-koffi.errno())}`)
  return result
}

function answer(family: number, server: Uint8Array, onReady: () => void, endsAtInput: boolean): null {
  const listener = checked(libc.socket(family, SOCK_STREAM, 0), 'socket')
  libc.setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, 1)
  checked(libc.bind(listener, server), 'bind')
  checked(listen(listener, BACKLOG), 'listen')
  onReady()
  while (!endsAtInput || awaitClient(listener)) {
    const fd = checked(accept(listener, null, null), 'accept')
    while (read(fd, MESSAGE, 1) === 1) libc.write(fd, MESSAGE)
    libc.close(fd)
  }
  libc.close(listener)
  return null
}

/** Returns false if standard input becomes readable first. */
function awaitClient(listener: number): boolean {
  // Two of struct pollfd: the descriptor, and then the wanted and the returned events as two shorts.
  const fds = Int32Array.of(listener, POLLIN, STDIN, POLLIN)
  checked(poll(fds, 2, -1), 'poll')
  return fds[3] === POLLIN
}

function connect(family: number, server: Uint8Array): number {
  const fd = checked(libc.socket(family, SOCK_STREAM, 0), 'socket')
  checked(libc.connect(fd, server), 'connect')
  return fd
}

function ask(family: number, server: Uint8Array, seconds: number, reconnects: boolean): RequestsResult {
  const times: number[] = []
  let fd = connect(family, server)
  const start = performance.now()
  let now = start
  while (now - start < seconds * 1000) {
    const before = now
    checked(libc.write(fd, MESSAGE), 'write')
    if (checked(read(fd, MESSAGE, 1), 'read') === 0) throw new Error('the server closed the connection')
    if (reconnects) {
      setsockopt(fd, SOL_SOCKET, SO_LINGER, RESET_ON_CLOSE, RESET_ON_CLOSE.byteLength)
      libc.close(fd)
      fd = connect(family, server)
    }
    now = performance.now()
    times.push((now - before) * 1000)
  }
  libc.close(fd)
  const sorted = Float64Array.from(times).sort()
  const at = (share: number) => sorted[Math.ceil(share * sorted.length) - 1]!
  return { perSecond: (times.length * 1000) / (now - start), p50: at(0.5), p99: at(0.99), p999: at(0.999) }
}

/** @param endsAtInput true if a server ends when standard input becomes readable; else it must be killed */
export function runRequests(words: readonly string[], onReady: () => void, endsAtInput = false): RequestsResult | null {
  const [verb, ip = '', port, seconds] = words
  const address = parseIpv4(ip) ?? parseIpv6(ip)
  if (address === null) throw new Error('usage: requests answer|ask|connect IP PORT [SECONDS]')
  const server = socketAddress(address, Number(port))
  if (verb === 'answer') return answer(familyOf(address), server, onReady, endsAtInput)
  return ask(familyOf(address), server, Number(seconds), verb === 'connect')
}
