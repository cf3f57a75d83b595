// Opens the raw sockets (raw(7)) of IP in IP on the main thread. The kernel writes the outer header, fragments and
// reassembles. DF is an option of a socket, so each worker sends through two.
//
// The engine treats `ipip` as a tunnel without a header and with port 0. Only the sockets differ. With `IP_HDRINCL` the kernel
// would not fragment the packet. Each worker has a receiving socket, whose filter selects its share of the flows. Newer kernels
// test whether a queue is full before they run its filter. So with several workers, `rx-queue-full` also counts packets that
// another worker has received.
import { EADDRNOTAVAIL } from '../../driver/errno.ts'
import type { BpfProgram } from '../../wire/bpf.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import { ACCEPT_NOTHING, shareOfFlows } from './ipip-filter.ts'
import * as libc from './libc.ts'
import { AF_INET, SOCKADDR_BYTES, socketAddress } from './message-header.ts'
import { SendErrors } from './send-errors.ts'
import { SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_RAW, SOL_SOCKET } from './socket-constants.ts'
import {
  enlargeReceiveBuffer,
  enlargeSendBuffer,
  inspectUdpSocket,
  type OpenUdpSocket,
  openSenders,
  type PathFds,
  type UdpFailure,
} from './udp-open.ts'

const SOL_IP = 0
const IP_MTU_DISCOVER = 10
const PMTUDISC_DONT = 0
const PMTUDISC_DO = 2
const SO_RCVBUF = 8

export interface IpipSockets {
  /** One for each worker. */
  readonly receiving: readonly OpenUdpSocket[]
  /** One set for each worker: a raw socket is locked while it sends. */
  readonly paths: readonly Required<PathFds>[]
  /** Accepts no packet. Without it newer kernels answer "protocol unreachable" while a queue is full. */
  readonly idleFd: number
}

class OpenFailure extends Error {
  readonly failure: UdpFailure

  constructor(step: UdpFailure['step'], errno: number) {
    super(`${step} failed (errno ${errno})`)
    this.failure = { step, errno }
  }
}

/** Opens the sockets of `workers` workers on `address`, all or none. Fails with `socket` EPERM without CAP_NET_RAW. */
export function openIpipSockets(address: number, workers: number, kernelRelease: string): IpipSockets | UdpFailure {
  const opened: number[] = []
  const each = <T>(open: (index: number) => T) => Array.from({ length: workers }, (_, index) => open(index))
  try {
    return {
      idleFd: openSilent(address, opened),
      paths: each(() => ({
        dontFragmentFd: openSender(address, PMTUDISC_DO, opened),
        fragmentingFd: openSender(address, PMTUDISC_DONT, opened),
        probeFd: openPathProbe(address, opened),
      })),
      receiving: each((index) => {
        const fd = openSilent(address, opened)
        enlargeReceiveBuffer(fd)
        attach(fd, shareOfFlows(index, workers))
        return inspectUdpSocket(fd, kernelRelease)
      }),
    }
  } catch (error) {
    for (const fd of opened) libc.close(fd)
    if (error instanceof OpenFailure) return error.failure
    throw error
  }
}

/** Returns a bound socket that is empty and accepts nothing, and adds it to `opened`. @throws OpenFailure */
function openSilent(address: number, opened: number[]): number {
  const fd = succeed('socket', libc.socket(AF_INET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, ipv4.PROTOCOL_IPIP))
  opened.push(fd)
  attach(fd, ACCEPT_NOTHING)
  // A raw socket receives from its creation on, also the packets of other sockets and addresses.
  while (libc.recvfrom(fd, new Uint8Array(1), 0, new Uint8Array(SOCKADDR_BYTES)) >= 0);
  succeed('bind', libc.bind(fd, socketAddress(address, 0)))
  return fd
}

/**
 * The socket is connected to this host's own address, and each send names its peer. So the kernel copies no packet of a
 * peer for it, and no ICMP error fails a later send. The receiving sockets learn path MTUs for all.
 */
function openSender(address: number, mtuDiscovery: number, opened: number[]): number {
  const fd = openSilent(address, opened)
  succeed('bind', libc.connect(fd, socketAddress(address, 0)))
  succeed('socket', libc.setsockopt(fd, SOL_IP, IP_MTU_DISCOVER, mtuDiscovery))
  // The error queue, which gets an entry for each refused size, counts against this buffer.
  libc.setsockopt(fd, SOL_SOCKET, SO_RCVBUF, 0)
  enlargeSendBuffer(fd)
  new SendErrors(4).report(fd)
  return fd
}

/** A UDP socket: a raw one that is connected to a peer would get copies of its packets. */
function openPathProbe(address: number, opened: number[]): number {
  const [fd] = openSenders(address, 1)
  if (fd === undefined) throw new OpenFailure('bind', EADDRNOTAVAIL)
  opened.push(fd)
  return fd
}

function attach(fd: number, filter: BpfProgram): void {
  succeed('socket', libc.attachFilter(fd, filter))
}

function succeed(step: UdpFailure['step'], result: number): number {
  if (result < 0) throw new OpenFailure(step, -result)
  return result
}
