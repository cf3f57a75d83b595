// Load generator and counter for small UDP packets, for rates that iperf3 does not reach. `bench` runs it as a
// separate program in each pod. It moves many packets per system call (sendmmsg, recvmmsg).
//
//   blast send IP PORTS LENGTH SECONDS [PACKETS_PER_SECOND]
//   blast receive IP PORTS [SECONDS]          without SECONDS until its input ends
//
// PORTS is a list of up to 64 ports with commas: one flow each, alternating packet by packet.
// Each prints one line of JSON, a BlastResult.
import { EAGAIN, EINTR } from '../../../dataplane/driver/errno.ts'
import type { SocketAddresses } from '../../../dataplane/driver/socket-addresses.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { familyOf, MessageHeaders, socketAddress } from '../../../dataplane/io/linux/message-header.ts'
import { PollSet } from '../../../dataplane/io/linux/poll-set.ts'
import { MSG_DONTWAIT, SOCK_DGRAM, SOL_SOCKET } from '../../../dataplane/io/linux/socket-constants.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { parseIpv4, parseIpv6 } from '../../../dataplane/wire/address.ts'
import * as ipv6 from '../../../dataplane/wire/ipv6.ts'

export interface BlastResult {
  readonly packets: number
  /** For a receiver: from its first packet to its last one, without the waits before and after. */
  readonly seconds: number
  readonly packetsPerSecond: number
  /** Sender only: packets that the kernel refused (ENOBUFS, ECONNREFUSED). */
  readonly refused: number
}

const BATCH = 64
const SLOT_BYTES = 2048
const MEMORY_BYTES = 1 << 20
const SO_RCVBUFFORCE = 33
const RECEIVE_BUFFER_BYTES = 32 << 20
/** How long a receiver waits for a packet before it reads the clock. */
const WAIT_MS = 200
const STDIN = 0

function checked(answer: number, call: string): number {
  if (answer < 0) throw new Error(`${call}: errno ${-answer}`)
  return answer
}

/**
 * Sends datagrams of `lengthBytes` (UDP payload, up to 2048) for `seconds`, as fast as possible or at `rate` per second.
 * With a rate the total number is fixed, even if sending takes longer.
 */
function send(
  address: number | bigint,
  ports: readonly number[],
  lengthBytes: number,
  seconds: number,
  rate = Infinity,
): BlastResult {
  const fd = checked(libc.socket(familyOf(address), SOCK_DGRAM, 0), 'socket')
  const memory = new PacketMemory(MEMORY_BYTES, libc.addressOf)
  const payload = memory.reserve(SLOT_BYTES)
  const headers = headersFor(memory, address)
  headers.setSlots(BATCH, () => payload, lengthBytes)
  for (let i = 0; i < BATCH; i++) {
    headers.setDestination(i, typeof address === 'number' ? address : PEER_ID, ports[i % ports.length]!)
    headers.setSendControl(i, 0, 0)
  }
  const start = performance.now()
  let packets = 0
  let refused = 0
  let elapsed = 0
  const total = rate === Infinity ? 0 : Math.round(seconds * rate)
  while (elapsed < seconds || packets + refused < total) {
    const due = rate === Infinity ? BATCH : Math.min(BATCH, total - packets, Math.ceil(elapsed * rate) - packets)
    if (due <= 0) pauseMilliseconds(0.1)
    else {
      const sent = libc.sendmmsg(fd, headers.addressOf(0), due, 0)
      if (sent > 0) packets += sent
      else refused += 1
    }
    elapsed = (performance.now() - start) / 1000
  }
  libc.close(fd)
  return { packets, seconds: elapsed, packetsPerSecond: Math.round(packets / elapsed), refused }
}

function pauseMilliseconds(milliseconds: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds)
}

/** Peer ID of the only address. */
const PEER_ID = 1

function headersFor(memory: PacketMemory, address: number | bigint): MessageHeaders {
  if (typeof address === 'number') return new MessageHeaders(memory, BATCH)
  const ipv6Addresses: SocketAddresses = {
    peerIdAt: () => PEER_ID,
    writeAddress: (_, view, at) => ipv6.writeAddress(view, at, address),
  }
  return new MessageHeaders(memory, BATCH, ipv6Addresses)
}

function boundSocket(address: number | bigint, port: number): number {
  const fd = checked(libc.socket(familyOf(address), SOCK_DGRAM, 0), 'socket')
  checked(libc.bind(fd, socketAddress(address, port)), 'bind')
  libc.setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, RECEIVE_BUFFER_BYTES)
  return fd
}

/** Counts datagrams for `seconds`, or, if that is not finite, until standard input ends and the sockets are empty. */
function receive(
  address: number | bigint,
  ports: readonly number[],
  seconds: number,
  onReady: () => void,
): BlastResult {
  const fds = ports.map((port) => boundSocket(address, port))
  const memory = new PacketMemory(MEMORY_BYTES, libc.addressOf)
  const slots = memory.reserve(BATCH * SLOT_BYTES)
  const headers = headersFor(memory, address)
  headers.setSlots(BATCH, (index) => slots + index * SLOT_BYTES, SLOT_BYTES)
  for (let i = 0; i < BATCH; i++) headers.resetReceive(i)
  const waiting = new PollSet(memory, Number.isFinite(seconds) ? fds : [...fds, STDIN])
  onReady()
  const start = performance.now()
  let first = 0
  let last = 0
  let packets = 0
  while (performance.now() - start < seconds * 1000) {
    waiting.wait(WAIT_MS)
    const before = packets
    for (let i = 0; i < fds.length; i++) {
      if (waiting.ready(i) === 0) continue
      const received = libc.recvmmsg(fds[i]!, headers.addressOf(0), BATCH, MSG_DONTWAIT)
      if (received !== -EAGAIN && received !== -EINTR) packets += checked(received, 'recvmmsg')
    }
    if (packets > before) last = performance.now()
    else if (!Number.isFinite(seconds) && waiting.ready(fds.length) !== 0) break
    if (before === 0) first = last
  }
  for (const fd of fds) libc.close(fd)
  const span = (last - first) / 1000
  return { packets, seconds: span, packetsPerSecond: span > 0 ? Math.round(packets / span) : 0, refused: 0 }
}

/** Returns `null` for wrong arguments. */
export function runBlast(
  [verb, ip = '', portList = '', ...rest]: readonly string[],
  onReady: () => void,
): BlastResult | null {
  const address = parseIpv4(ip) ?? parseIpv6(ip)
  const ports = portList.split(',').map(Number)
  const numbers = rest.map(Number)
  const usable = [...ports, ...numbers].every((value) => Number.isFinite(value) && value > 0)
  if (address === null || !usable || ports.length > BATCH) return null
  if (verb === 'send' && numbers.length >= 2 && numbers[0]! <= SLOT_BYTES) {
    const [length, seconds, rate] = numbers
    return send(address, ports, length!, seconds!, rate)
  }
  return verb === 'receive' && numbers.length <= 1 ? receive(address, ports, numbers[0] ?? Infinity, onReady) : null
}

/** Returns the exit code. */
export function blastMain(words: readonly string[]): number {
  const result = runBlast(words, () => console.error('ready'))
  if (result !== null) {
    console.log(JSON.stringify(result))
    return 0
  }
  console.error('usage: blast send IP PORTS LENGTH SECONDS [PACKETS_PER_SECOND] | blast receive IP PORTS [SECONDS]')
  return 2
}
