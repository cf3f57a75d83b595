// Connection attempts and echo requests from any network namespace. A socket stays in the namespace in which it was made, so
// the thread enters that namespace only for socket(2). That is far cheaper than a process for each pod.
import { randomInt } from 'node:crypto'
import { constants } from 'node:os'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import {
  addressIn,
  familyOf,
  portOf,
  SOCKADDR_BYTES,
  socketAddress,
} from '../../../dataplane/io/linux/message-header.ts'
import {
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOCK_NONBLOCK,
  SOCK_RAW,
  SOCK_STREAM,
} from '../../../dataplane/io/linux/socket-constants.ts'
import * as icmpv4 from '../../../dataplane/wire/icmpv4.ts'
import * as icmpv6 from '../../../dataplane/wire/icmpv6.ts'
import { finish, sumWords } from '../../../dataplane/wire/internet-checksum.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as ipv6 from '../../../dataplane/wire/ipv6.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import { checkedCall, withinNamespace } from '../../host/network-namespace.native.ts'

export interface ProbeTarget {
  /** The path of the sender's network namespace; `undefined` for that of this process. */
  readonly netns: string | undefined
  readonly address: number | bigint
  /** The TCP port; `undefined` for echo requests. */
  readonly port: number | undefined
  readonly ttl: number | undefined
  /** The source address of TCP; default: the kernel chooses it. */
  readonly source?: number | bigint | undefined
}

export type ProbeResponse =
  | { readonly kind: 'connected' | 'reset' | 'echo' }
  /**
   * An ICMP error. `unrouted`: its sender tried to forward the probe, and had no route or saw the TTL expire. `no-host`: it
   * found no neighbour with the address.
   */
  | { readonly kind: 'unrouted' | 'no-host' | 'rejected'; readonly by: number | bigint }

/** Most messages of one call, so that a flood cannot block the caller. */
const MAX_MESSAGES = 256
/** Holds the headers of an ICMP error and of the packet that it quotes, with the longest IP options. */
const MESSAGE_BYTES = 160
/** The same in both families. */
const CODE_NO_ROUTE = icmpv6.CODE_NO_ROUTE

/** `ttlOption` has the level and the name of IP_TTL or IPV6_UNICAST_HOPS. `noHostCode` is from RFC 792 and RFC 4443 §3.1. */
const IPV4 = { icmp: icmpv4, ip: ipv4, protocol: ipv4.PROTOCOL_ICMP, ttlOption: [0, 2], noHostCode: 1 } as const
const IPV6 = { icmp: icmpv6, ip: ipv6, protocol: ipv6.PROTOCOL_ICMPV6, ttlOption: [41, 16], noHostCode: 3 } as const

/**
 * A TCP socket reports a firewall's "port unreachable" as it reports a reset, and does not name the sender of an error.
 * So a raw socket reads the ICMP messages beside it.
 */
export class ConnectionProbe {
  readonly #target: ProbeTarget
  readonly #family: typeof IPV4 | typeof IPV6
  readonly #name: Uint8Array
  readonly #icmpFd: number
  readonly #identifier = randomInt(2 ** 16)
  readonly #attempts: { readonly fd: number; readonly sourcePort: number }[] = []

  /** Needs CAP_NET_RAW, and CAP_SYS_ADMIN for another namespace. @throws Error with the errno */
  constructor(target: ProbeTarget) {
    this.#target = target
    this.#family = typeof target.address === 'number' ? IPV4 : IPV6
    this.#name = socketAddress(target.address, target.port ?? 0)
    this.#icmpFd = this.#open(SOCK_RAW, this.#family.protocol)
  }

  /** Sends an echo request, or a SYN from a new source port. @throws Error with the errno */
  send(): void {
    if (this.#target.port === undefined) {
      libc.sendto(this.#icmpFd, this.#echoRequest(), 0, this.#name)
      return
    }
    const fd = this.#open(SOCK_STREAM, 0)
    const { source } = this.#target
    const isBound = source === undefined || libc.bind(fd, socketAddress(source, 0)) === 0
    if (isBound && libc.connect(fd, this.#name) === -constants.errno.EINPROGRESS) {
      this.#attempts.push({ fd, sourcePort: portOf(localName(fd)) })
    } else {
      libc.close(fd)
    }
  }

  /** Returns a response to any packet that was sent; `null` if none has arrived. */
  poll(): ProbeResponse | null {
    // The kernel gives an ICMP error to the raw socket first, so a refusal without one is a reset.
    const results = this.#attempts.map(({ fd }) => libc.connect(fd, this.#name))
    if (results.includes(0)) return { kind: 'connected' }
    return this.#readIcmp() ?? (results.includes(-constants.errno.ECONNREFUSED) ? { kind: 'reset' } : null)
  }

  close(): void {
    libc.close(this.#icmpFd)
    for (const { fd } of this.#attempts) libc.close(fd)
  }

  #open(type: number, protocol: number): number {
    const fd = openSocket(this.#target, type, protocol)
    const [level, name] = this.#family.ttlOption
    if (this.#target.ttl !== undefined) libc.setsockopt(fd, level, name, this.#target.ttl)
    return fd
  }

  #echoRequest(): Uint8Array {
    const request = new Uint8Array(icmpv4.HEADER_LEN)
    const view = new DataView(request.buffer)
    icmpv4.write(view, 0, this.#family.icmp.TYPE_ECHO_REQUEST, 0, this.#identifier * 2 ** 16)
    // The kernel replaces the checksum of ICMPv6 (RFC 3542 §3.1).
    icmpv4.setChecksum(view, 0, finish(sumWords(request, 0, request.length)))
    return request
  }

  #readIcmp(): ProbeResponse | null {
    const message = new Uint8Array(MESSAGE_BYTES)
    const sender = new Uint8Array(SOCKADDR_BYTES)
    for (let count = 0; count < MAX_MESSAGES; count++) {
      if (libc.recvfrom(this.#icmpFd, message.fill(0), 0, sender) < 0) break
      const response = this.#parse(new DataView(message.buffer), addressIn(sender))
      if (response !== null) return response
    }
    return null
  }

  /** Returns `null` for a message that concerns another sender. */
  #parse(view: DataView, by: number | bigint): ProbeResponse | null {
    const { icmp, ip } = this.#family
    const { address, port } = this.#target
    const isIpv4 = this.#family === IPV4
    const isOurEcho = (at: number) => port === undefined && icmpv4.getIdentifier(view, at) === this.#identifier
    // A raw socket of IPv4 receives the IP header, one of IPv6 does not.
    const start = isIpv4 ? ipv4.getHeaderBytes(view, 0) : 0
    const type = icmpv4.getType(view, start)
    if (type === icmp.TYPE_ECHO_REPLY) return by === address && isOurEcho(start) ? { kind: 'echo' } : null
    if (type !== icmp.TYPE_UNREACHABLE && type !== icmp.TYPE_TIME_EXCEEDED) return null

    const quoted = start + icmpv4.HEADER_LEN
    const transport = quoted + (isIpv4 ? ipv4.getHeaderBytes(view, quoted) : ipv6.HEADER_LEN)
    const isOurSyn = this.#attempts.some(({ sourcePort }) => sourcePort === tcp.getSourcePort(view, transport))
    if (ip.getDestination(view, quoted) !== address || !(isOurSyn || isOurEcho(transport))) return null
    const code = icmpv4.getCode(view, start)
    if (type === icmp.TYPE_TIME_EXCEEDED || code === CODE_NO_ROUTE) return { kind: 'unrouted', by }
    return { kind: code === this.#family.noHostCode ? 'no-host' : 'rejected', by }
  }
}

/** Returns the source of packets to the target; `null` if no route leads there. Sends nothing. @throws Error with the errno */
export function sourceAddress(target: ProbeTarget): number | bigint | null {
  const fd = openSocket(target, SOCK_DGRAM, 0)
  const hasRoute = libc.connect(fd, socketAddress(target.address, target.port ?? 0)) === 0
  const source = hasRoute ? addressIn(localName(fd)) : null
  libc.close(fd)
  return source
}

function localName(fd: number): Uint8Array {
  const name = new Uint8Array(SOCKADDR_BYTES)
  libc.getsockname(fd, name)
  return name
}

function openSocket({ netns, address }: ProbeTarget, type: number, protocol: number): number {
  const open = () =>
    checkedCall('socket', libc.socket(familyOf(address), type | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol))
  return netns === undefined ? open() : withinNamespace(netns, open)
}
