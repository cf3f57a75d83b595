// The sockets of one series of probes, in any network namespace. A socket stays in the namespace in which it was made, so the
// thread enters that namespace only for socket(2). That is far cheaper than a process for each probe.
import { randomInt } from 'node:crypto'
import { constants } from 'node:os'
import { PROBE_BYTES } from '../../../dataplane/io/linux/ipip-socket.ts'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import {
  addressIn,
  familyOf,
  portOf,
  SOCKADDR_BYTES,
  socketAddress,
} from '../../../dataplane/io/linux/message-header.ts'
import {
  RECVERR,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOCK_NONBLOCK,
  SOCK_RAW,
  SOCK_STREAM,
  SOL_SOCKET,
} from '../../../dataplane/io/linux/socket-constants.ts'
import * as icmpv4 from '../../../dataplane/wire/icmpv4.ts'
import * as icmpv6 from '../../../dataplane/wire/icmpv6.ts'
import { finish, sumWords } from '../../../dataplane/wire/internet-checksum.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as ipv6 from '../../../dataplane/wire/ipv6.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import { openReplySocket } from '../echo-socket.native.ts'
import { checkedCall, withinNamespace } from '../network-namespace.native.ts'
import { outcomeOfError } from './icmp-errors.ts'
import type { ProbeOutcome, ProbeTarget } from './probe.ts'
import { readMessages, wallMs } from './socket-messages.native.ts'

const { EAGAIN, ECONNREFUSED, ECONNRESET, EINPROGRESS, EMSGSIZE, ENOBUFS, EPIPE } = constants.errno
const SO_ERROR = 4
const SO_TIMESTAMP = 29
const TCP_INFO = 11
const TCP_STATES = { synSent: 2, closed: 7 } as const
const PMTUDISC = { dont: 0, do: 2 } as const
/** Classic BPF that accepts no packet. Errors still reach the socket. */
const NO_PACKETS = [[0x06, 0, 0, 0]] as const

/** `ttl` and `df` name IP_TTL and IP_MTU_DISCOVER, or their counterparts of IPv6. */
const IPV4 = { name: 'ipv4', icmp: icmpv4, protocol: ipv4.PROTOCOL_ICMP, errors: RECVERR[4], ttl: 2, df: 10 } as const
const IPV6 = {
  name: 'ipv6',
  icmp: icmpv6,
  protocol: ipv6.PROTOCOL_ICMPV6,
  errors: RECVERR[6],
  ttl: 16,
  df: 23,
} as const

/** Probes are numbered from 0. The first outcome of a probe counts. */
export type Report = (index: number, outcome: ProbeOutcome | null) => void

/** No call waits. */
export interface ProbeSockets {
  /** @throws Error with the errno as its code */
  send(index: number): void
  /** Reports what has arrived. */
  poll(): void
  close(): void
}

/** Another namespace needs CAP_SYS_ADMIN. @throws Error with the errno as its code */
export function openSockets(target: ProbeTarget, report: Report): ProbeSockets {
  if (target.protocol !== undefined) return datagramSockets(target, report)
  return target.port === undefined ? echoSockets(target, report) : connectionSockets(target, report)
}

/** Without CAP_NET_RAW it takes an ICMP datagram socket, if `net.ipv4.ping_group_range` allows that (icmp(7)). */
function echoSockets(target: ProbeTarget, report: Report): ProbeSockets {
  const { name, icmp, protocol } = familyFor(target)
  const identifier = randomInt(2 ** 16)
  const rawFd = inNamespaceOf(target, () => openReplySocket(name, identifier))
  const isRaw = rawFd >= 0
  const fd = isRaw ? rawFd : openSocket(target, SOCK_DGRAM, protocol)
  const failure = configure(fd, target)
  libc.setsockopt(fd, SOL_SOCKET, SO_TIMESTAMP, 1)
  const sentAtMs: number[] = []
  return {
    send(index) {
      const request = echoRequest(target, identifier, index)
      sentAtMs[index] = wallMs()
      report(index, notSent(failure || sendTo(fd, request, target)))
    },
    poll() {
      for (const { packet, arrivedMs, error } of readMessages(fd, true)) {
        // A raw socket of IPv4 receives the IP header, and a raw socket gets the errors of all ICMP messages of its host.
        const at = isRaw && name === 'ipv4' && error === null ? ipv4.getHeaderBytes(packet, 0) : 0
        const isOurs = !isRaw || icmpv4.getIdentifier(packet, at) === identifier
        const index = icmpv4.getSequence(packet, at) - 1
        if (error?.by === null) report(sentAtMs.length - 1, outcomeOfError(error))
        else if (isOurs && error !== null) report(index, outcomeOfError(error))
        else if (isOurs && icmpv4.getType(packet, at) === icmp.TYPE_ECHO_REPLY) {
          report(index, { kind: 'echo', roundTripMs: Math.max(0, arrivedMs - sentAtMs[index]!) })
        }
      }
    },
    close: () => void libc.close(fd),
  }
}

function echoRequest(target: ProbeTarget, identifier: number, index: number): Uint8Array {
  const request = Buffer.alloc(icmpv4.HEADER_LEN + (target.dataBytes ?? 0))
  const pattern = Buffer.alloc(4)
  pattern.writeUInt32BE(target.pattern ?? 0)
  const view = new DataView(request.fill(pattern).buffer)
  icmpv4.write(view, 0, familyFor(target).icmp.TYPE_ECHO_REQUEST, 0, identifier * 2 ** 16 + index + 1)
  // The kernel replaces the checksum of ICMPv6 (RFC 3542 §3.1).
  icmpv4.setChecksum(view, 0, finish(sumWords(request, 0, request.length)))
  return request
}

/**
 * Each attempt has its own source port. A TCP socket reports a firewall's "port unreachable" as it reports a reset, and before
 * Linux 5.8 it does not queue the ICMP error. So with CAP_NET_RAW, a raw socket reads the errors too.
 */
function connectionSockets(target: ProbeTarget, report: Report): ProbeSockets {
  const name = socketAddress(target.address, target.port!)
  const rawFd = inNamespaceOf(target, () => newSocket(target, SOCK_RAW, ipv4.PROTOCOL_TCP))
  if (rawFd >= 0) listenForErrors(rawFd, target)
  const pending = new Map<number, { readonly fd: number; readonly sourcePort: number }>()
  const reportErrors = (fd: number): void => {
    for (const { packet, error } of readMessages(fd, false)) {
      const attempt = [...pending].find(([, { sourcePort }]) => sourcePort === tcp.getSourcePort(packet, 0))
      if (attempt !== undefined) report(attempt[0], outcomeOfError(error!))
    }
  }
  return {
    send(index) {
      const fd = openSocket(target, SOCK_STREAM, 0)
      const result = configure(fd, target) || libc.connect(fd, name)
      if (result === -EINPROGRESS) {
        pending.set(index, { fd, sourcePort: portOf(localName(fd)) })
      } else {
        libc.close(fd)
        report(index, notSent(result))
      }
    },
    poll() {
      // The first bytes of `struct tcp_info` are the state, that of congestion control, and the retransmissions.
      const infos = [...pending].map(([index, { fd }]) => ({
        index,
        fd,
        info: libc.getsockopt(fd, ipv4.PROTOCOL_TCP, TCP_INFO),
      }))
      // The kernel queues an ICMP error before it closes the socket, so a refusal without one is a reset.
      if (rawFd >= 0) reportErrors(rawFd)
      for (const { index, fd, info } of infos) {
        const state = info & 0xff
        if (state === TCP_STATES.synSent) continue
        reportErrors(fd)
        const isRepeated = ((info >> 16) & 0xff) > 0
        const errno = state === TCP_STATES.closed ? libc.getsockopt(fd, SOL_SOCKET, SO_ERROR) : 0
        // A server may reset a connection as soon as it has accepted it.
        if (errno === 0 || errno === ECONNRESET || errno === EPIPE) report(index, { kind: 'connected', isRepeated })
        else report(index, errno === ECONNREFUSED ? { kind: 'reset', isRepeated } : notSent(-errno))
        pending.delete(index)
        libc.close(fd)
      }
    },
    close() {
      if (rawFd >= 0) libc.close(rawFd)
      for (const { fd } of pending.values()) libc.close(fd)
    },
  }
}

/** An engine counts these packets as probes, and the kernel's tunnels ignore them. So only an ICMP error comes back. */
function datagramSockets(target: ProbeTarget, report: Report): ProbeSockets {
  const isUdp = target.protocol === 'udp'
  const fd = isUdp ? openSocket(target, SOCK_DGRAM, 0) : openSocket(target, SOCK_RAW, ipv4.PROTOCOL_IPIP)
  const failure = listenForErrors(fd, target)
  let lastIndex = 0
  return {
    send(index) {
      lastIndex = index
      report(index, notSent(failure || sendTo(fd, new Uint8Array(isUdp ? 0 : PROBE_BYTES), target)))
    },
    poll() {
      for (const { error } of readMessages(fd, false)) report(lastIndex, outcomeOfError(error!))
    },
    close: () => void libc.close(fd),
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

/** Makes the socket receive nothing but the errors of packets to the target. Returns 0 or -errno. */
function listenForErrors(fd: number, target: ProbeTarget): number {
  libc.attachFilter(fd, NO_PACKETS)
  return configure(fd, target) || libc.connect(fd, receiverOf(target))
}

/** Returns 0, or -errno if the source is not usable. */
function configure(fd: number, target: ProbeTarget): number {
  const { errors, ttl, df } = familyFor(target)
  libc.setsockopt(fd, errors.level, errors.name, 1)
  if (target.ttl !== undefined) libc.setsockopt(fd, errors.level, ttl, target.ttl)
  if (target.dontFragment !== undefined) {
    libc.setsockopt(fd, errors.level, df, target.dontFragment ? PMTUDISC.do : PMTUDISC.dont)
  }
  return target.source === undefined ? 0 : libc.bind(fd, socketAddress(target.source, 0))
}

/** An ICMP error that has arrived since the last poll makes one send fail, so a failed send is repeated. */
function sendTo(fd: number, bytes: Uint8Array, target: ProbeTarget): number {
  const send = () => libc.sendto(fd, bytes, 0, receiverOf(target))
  const result = send()
  return result < 0 && result !== -ENOBUFS ? send() : result
}

/** A full queue loses the probe as a network would. The limit of a packet that is too big comes as a queued error. */
function notSent(result: number): ProbeOutcome | null {
  return result >= 0 || [EAGAIN, ENOBUFS, EMSGSIZE].includes(-result) ? null : { kind: 'not-sent', errno: -result }
}

/** A raw socket of IPv6 would take a port for a protocol. */
function receiverOf({ address, protocol, port = 0 }: ProbeTarget): Uint8Array {
  return socketAddress(address, protocol === 'udp' ? port : 0)
}

function familyFor({ address }: ProbeTarget): typeof IPV4 | typeof IPV6 {
  return typeof address === 'number' ? IPV4 : IPV6
}

function localName(fd: number): Uint8Array {
  const name = new Uint8Array(SOCKADDR_BYTES)
  libc.getsockname(fd, name)
  return name
}

function openSocket(target: ProbeTarget, type: number, protocol: number): number {
  const fd = inNamespaceOf(target, () => newSocket(target, type, protocol))
  return checkedCall('socket', fd)
}

function newSocket({ address }: ProbeTarget, type: number, protocol: number): number {
  return libc.socket(familyOf(address), type | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol)
}

function inNamespaceOf<T>({ netns }: ProbeTarget, work: () => T): T {
  return netns === undefined ? work() : withinNamespace(netns, work)
}
