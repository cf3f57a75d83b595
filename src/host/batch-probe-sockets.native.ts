// The sockets of a batch probe (src/host/batch-probe.ts). A UDP socket sends encapsulated echo requests straight to the peer,
// so the probe decides which of them share a UDP_SEGMENT send. The replies come back through the tunnel like any packet
// for this host, and a raw socket reads them.

import * as libc from '../../dataplane/io/linux/libc.ts'
import { addressIn, SOCKADDR_BYTES, socketAddress } from '../../dataplane/io/linux/message-header.ts'
import { openSenders } from '../../dataplane/io/linux/udp-open.ts'
import * as icmpv4 from '../../dataplane/wire/icmpv4.ts'
import * as ipv4 from '../../dataplane/wire/ipv4.ts'
import { openReplySocket } from './echo-socket.native.ts'

const SOL_UDP = 17
const UDP_SEGMENT = 103
/** Most replies of one call, so that a flood cannot block the caller. */
const MAX_REPLIES = 256
/** Holds the longest IPv4 header and an ICMP header. */
const REPLY_BYTES = 68

/** The echo requests of one probe, and the addresses between which they travel. */
interface ProbeRequests {
  readonly identifier: number
  /** Overlay addresses. */
  readonly source: number | bigint
  readonly destination: number | bigint
  /** The ends of the tunnel. */
  readonly underlayAddress: number | bigint
  readonly vtep: { readonly underlayAddress: number | bigint; readonly port: number }
  /** Returns a small ICMP message. */
  message(sequence: number): Uint8Array
  /** Returns the payload of a tunnel datagram. */
  frame(sequence: number): Uint8Array
}

/** Each request is named by its ICMP sequence number. No call waits. */
export interface BatchProbeSockets {
  /** Sends a small request by the host's route, as ping(8) does. */
  ping(sequence: number): void
  /** Sends the requests in one UDP_SEGMENT send. Returns 0 or an errno. */
  sendBatch(sequences: readonly number[]): number
  /** Sends each request in its own datagram. */
  sendSingly(sequences: readonly number[]): void
  /** Returns the requests that were answered since the last call. */
  replies(): number[]
  close(): void
}

/** Returns `null` if a socket cannot be opened, for example without CAP_NET_RAW. */
export function openProbeSockets(requests: ProbeRequests): BatchProbeSockets | null {
  const { identifier, source, destination } = requests
  const icmpFd = openReplySocket(typeof source === 'number' ? 'ipv4' : 'ipv6', identifier)
  if (icmpFd < 0) return null
  const isBound = libc.bind(icmpFd, socketAddress(source, 0)) === 0
  const [udpFd] = isBound ? openSenders(requests.underlayAddress, 1) : []
  if (udpFd === undefined) {
    libc.close(icmpFd)
    return null
  }
  const framesOf = (sequences: readonly number[]) => sequences.map((sequence) => requests.frame(sequence))
  const vtep = socketAddress(requests.vtep.underlayAddress, requests.vtep.port)
  return {
    ping: (sequence) => void libc.sendto(icmpFd, requests.message(sequence), 0, socketAddress(destination, 0)),
    sendBatch(sequences) {
      const frames = framesOf(sequences)
      let result = libc.setsockopt(udpFd, SOL_UDP, UDP_SEGMENT, frames[0]!.length)
      if (result === 0) result = libc.sendto(udpFd, Buffer.concat(frames), 0, vtep)
      libc.setsockopt(udpFd, SOL_UDP, UDP_SEGMENT, 0)
      return Math.max(-result, 0)
    },
    sendSingly(sequences) {
      for (const frame of framesOf(sequences)) libc.sendto(udpFd, frame, 0, vtep)
    },
    replies: () => readSequences(icmpFd, destination),
    close() {
      libc.close(icmpFd)
      libc.close(udpFd)
    },
  }
}

function readSequences(fd: number, sender: number | bigint): number[] {
  const sequences: number[] = []
  const reply = new Uint8Array(REPLY_BYTES)
  const view = new DataView(reply.buffer)
  const name = new Uint8Array(SOCKADDR_BYTES)
  for (let count = 0; count < MAX_REPLIES && libc.recvfrom(fd, reply, 0, name) >= 0; count++) {
    // A raw socket of IPv4 receives the IP header, one of IPv6 does not.
    const icmpAt = typeof sender === 'number' ? ipv4.getHeaderBytes(view, 0) : 0
    if (addressIn(name) === sender) sequences.push(icmpv4.getSequence(view, icmpAt))
  }
  return sequences
}
