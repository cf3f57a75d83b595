// Sockets of the test process in a network namespace: setns(2) moves this thread there for the call that makes the socket,
// which stays in its namespace. With them a test sends and receives as a pod, a peer or an unknown host, byte for byte.
import { closeSync, openSync } from 'node:fs'
import { Socket } from 'node:net'
import { constants } from 'node:os'
import koffi from 'koffi'
import { onTestFinished } from 'vitest'
import { EAGAIN, ECONNREFUSED, ENOBUFS } from '../../../dataplane/driver/errno.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { AF_INET, socketAddress } from '../../../dataplane/io/linux/message-header.ts'
import { IOVEC_BYTES, PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { ip as address, bytesOfIpv6, ip6 } from '../engine/packets.ts'

const CLONE_NEWNET = 0x40000000
const SOCK_STREAM = 1
const SOCK_DGRAM = 2
const SOCK_RAW = 3
const SOCK_NONBLOCK = 0x800
const SOCK_CLOEXEC = 0x80000
const SOL_SOCKET = 1
const SOL_UDP = 17
const IPPROTO_ICMP = 1
const IPPROTO_UDP = 17
const IPPROTO_ICMPV6 = 58
const SO_SNDBUFFORCE = 32
const SO_RCVBUFFORCE = 33
const UDP_SEGMENT = 103
/** raw(7): the IP header is ours; the kernel fills in IPv4's checksum. */
const IPPROTO_RAW = 255
const AF_INET6 = 10
/** struct sockaddr_in6, ipv6(7): family, port, flow label, address, scope. */
const SOCKADDR_IN6_BYTES = 28
const SIN6_ADDRESS = 8
const AF_PACKET = 17
const ETH_P_IP = 0x0800
const SOCKADDR_LL_BYTES = 20
const BUFFER_BYTES = 16 << 20
const LARGEST = 65536
const MEMORY_BYTES = 1 << 18
/** Between two reads, milliseconds. */
const READ_INTERVAL_MS = 5

const library = koffi.load('libc.so.6')
const setns = library.func('int setns(int, int)') as unknown as (fd: number, kind: number) => number
const connectTo = library.func('int connect(int, void *, unsigned int)') as unknown as (
  fd: number,
  name: Uint8Array,
  bytes: number,
) => number

/** Runs `action` (synchronous) with this thread in a network namespace. */
export function inNetwork<T>(namespace: string, action: () => T): T {
  const leave = enterNetwork(namespace)
  try {
    return action()
  } finally {
    leave()
  }
}

/** Moves this thread into a network namespace until the returned function is called. */
export function enterNetwork(namespace: string): () => void {
  const home = openSync('/proc/thread-self/ns/net', 'r')
  const there = openSync(`/run/netns/${namespace}`, 'r')
  const moved = setns(there, CLONE_NEWNET)
  closeSync(there)
  const leave = () => {
    setns(home, CLONE_NEWNET)
    closeSync(home)
  }
  if (moved < 0) leave()
  checked(moved, 'setns')
  return leave
}

function checked(answer: number, call: string): number {
  if (answer < 0) throw new Error(`${call}: errno ${-answer}`)
  return answer
}

/** An address and a port; port 0 lets the kernel choose. */
export type SocketName = readonly [host: string, port: number]

function connect(fd: number, name: Uint8Array): void {
  if (connectTo(fd, name, name.length) < 0) throw new Error(`connect: errno ${koffi.errno()}`)
}

/** Begins a TCP connection from a namespace. Writes wait until it is open. The caller destroys it. */
export function connectFrom(namespace: string, [host, port]: SocketName): Socket {
  const isIpv6 = host.includes(':')
  const fd = makeSocket(namespace, isIpv6 ? AF_INET6 : AF_INET, SOCK_STREAM, 0)
  const result = libc.connect(fd, socketAddress(isIpv6 ? ip6(host) : address(host), port))
  if (result !== -constants.errno.EINPROGRESS) checked(result, 'connect')
  return new Socket({ fd, readable: true, writable: true })
}

/** Closes descriptors at the end of the test. */
export function closeAtEnd(...fds: readonly number[]): void {
  onTestFinished(() => fds.forEach((fd) => void libc.close(fd)))
}

/** Closed at the end of the test at the latest. */
export class NamespaceSocket {
  readonly #fd: number
  #isOpen = true
  readonly #memory = new PacketMemory(MEMORY_BYTES, libc.addressOf)
  readonly #buffer = this.#memory.reserve(LARGEST)
  readonly #iovec = this.#memory.reserve(IOVEC_BYTES)

  private constructor(fd: number) {
    this.#fd = fd
    onTestFinished(() => this.close())
    libc.setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
    libc.setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, BUFFER_BYTES)
  }

  /** UDP. With `segmentBytes` each write leaves as one super-packet of datagrams of that size (udp(7), UDP_SEGMENT). */
  static udp(
    namespace: string,
    { from, to, segmentBytes }: { from?: SocketName; to?: SocketName; segmentBytes?: number },
  ): NamespaceSocket {
    const isIpv6 = (from ?? to)?.[0].includes(':')
    const parse = isIpv6 ? ip6 : address
    const fd = makeSocket(namespace, isIpv6 ? AF_INET6 : AF_INET, SOCK_DGRAM, 0)
    if (from !== undefined) checked(libc.bind(fd, socketAddress(parse(from[0]), from[1])), 'bind')
    if (to !== undefined) connect(fd, socketAddress(parse(to[0]), to[1]))
    if (segmentBytes !== undefined) checked(libc.setsockopt(fd, SOL_UDP, UDP_SEGMENT, segmentBytes), 'UDP_SEGMENT')
    return new NamespaceSocket(fd)
  }

  /** Echo requests and their replies, from the ICMP header on. The namespace needs `ping_group_range`: icmp(7). */
  static echo(namespace: string, to: string): NamespaceSocket {
    const isIpv6 = to.includes(':')
    const fd = makeSocket(namespace, isIpv6 ? AF_INET6 : AF_INET, SOCK_DGRAM, isIpv6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP)
    connect(fd, socketAddress(isIpv6 ? ip6(to) : address(to), 0))
    return new NamespaceSocket(fd)
  }

  /** Whole IPv4 packets, routed to `to`. */
  static ipv4(namespace: string, to: string): NamespaceSocket {
    const fd = makeSocket(namespace, AF_INET, SOCK_RAW, IPPROTO_RAW)
    connect(fd, socketAddress(address(to), 0))
    return new NamespaceSocket(fd)
  }

  /** Whole IPv6 packets, routed to `to`. */
  static ipv6(namespace: string, to: string): NamespaceSocket {
    const fd = makeSocket(namespace, AF_INET6, SOCK_RAW, IPPROTO_RAW)
    const name = new Uint8Array(SOCKADDR_IN6_BYTES)
    new DataView(name.buffer).setUint16(0, AF_INET6, true)
    name.set(bytesOfIpv6(ip6(to)), SIN6_ADDRESS)
    connect(fd, name)
    return new NamespaceSocket(fd)
  }

  /** Whole IPv4 packets of UDP as they arrive at any port, outer headers and all: raw(7). */
  static arriving(namespace: string): NamespaceSocket {
    return new NamespaceSocket(makeSocket(namespace, AF_INET, SOCK_RAW, IPPROTO_UDP))
  }

  /** Any bytes, into the device of that index: packet(7). */
  static device(namespace: string, index: number): NamespaceSocket {
    const fd = makeSocket(namespace, AF_PACKET, SOCK_RAW, 0)
    const name = new DataView(new ArrayBuffer(SOCKADDR_LL_BYTES))
    name.setUint16(0, AF_PACKET, true)
    name.setUint16(2, ETH_P_IP)
    name.setInt32(4, index, true)
    checked(libc.bind(fd, new Uint8Array(name.buffer)), 'bind')
    return new NamespaceSocket(fd)
  }

  /** Sends one datagram or packet; waits while the kernel has no room. @throws Error for every other refusal */
  async write(bytes: Uint8Array): Promise<void> {
    for (;;) {
      const sent = this.writeNow(bytes)
      if (sent >= 0) return
      // The next call returns the refusal of an earlier datagram (ICMP), once.
      if (sent !== -ECONNREFUSED) {
        if (sent !== -EAGAIN && sent !== -ENOBUFS) checked(sent, 'writev')
        await pause()
      }
    }
  }

  /** Tries once, without a turn of the event loop. Returns what writev(2) returned, or -errno. */
  writeNow(bytes: Uint8Array): number {
    this.#memory.bytes.set(bytes, this.#buffer)
    this.#memory.setIovec(this.#iovec, 0, this.#buffer, bytes.length)
    return libc.writev(this.#fd, this.#memory.addressAt(this.#iovec), 1)
  }

  /** One datagram, or `null` when none has arrived. */
  read(): Uint8Array | null {
    const read = libc.read(this.#fd, this.#memory.addressAt(this.#buffer), LARGEST)
    if (read === -EAGAIN) return null
    checked(read, 'read')
    return this.#memory.bytes.slice(this.#buffer, this.#buffer + read)
  }

  /** Datagrams in the order of their arrival, until so many are there or the time is over. */
  async readMany(count: number, limitMs = 20_000): Promise<Uint8Array[]> {
    const datagrams: Uint8Array[] = []
    const deadline = performance.now() + limitMs
    while (datagrams.length < count) {
      const datagram = this.read()
      if (datagram !== null) datagrams.push(datagram)
      else if (performance.now() > deadline) break
      else await pause()
    }
    return datagrams
  }

  close(): void {
    if (this.#isOpen) libc.close(this.#fd)
    this.#isOpen = false
  }
}

function makeSocket(namespace: string, domain: number, type: number, protocol: number): number {
  const flags = SOCK_NONBLOCK | SOCK_CLOEXEC
  return inNetwork(namespace, () => checked(libc.socket(domain, type | flags, protocol), 'socket'))
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, READ_INTERVAL_MS))
}
