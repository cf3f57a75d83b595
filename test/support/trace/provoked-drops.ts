// A packet for every reason for which the engine can drop one. test/dataplane/drop-reason.test.ts fails if a reason
// has none.
import * as errno from '../../../dataplane/driver/errno.ts'
import type { DropReason } from '../../../dataplane/drop-reason.ts'
import type { Direction } from '../../../dataplane/step.ts'
import { ETHERTYPE_IPV4 } from '../../../dataplane/wire/ethernet.ts'
import { crowdableBacklogs } from '../engine/crowded-backlog.ts'
import { NODE_A, NODE_B, type NodeOptions } from '../engine/engine-pair.ts'
import {
  countingBytes,
  type Extension,
  fromTun,
  IPV6,
  icmpEcho,
  ip,
  PADDING_HEADER,
  superFromTun,
  tcpPacket,
  udpPacket,
} from '../engine/packets.ts'
import { tappedPair } from '../engine/underlay-tap.ts'
import { type FrameOptions, vxlanFrame } from '../wire/vxlan-frame.ts'

/** Returns the pair of nodes that a provocation needs. */
export function provokablePair(options: NodeOptions) {
  const { backlogs, crowd } = crowdableBacklogs()
  return { ...tappedPair({ ...options, backlogs }), crowd }
}

type Tapped = ReturnType<typeof provokablePair>
/** Makes node A drop something for that reason. */
type Provocation = (pair: Tapped) => void

/** Lost in the kernel's queues before they were read: counted by the kernel, never by the engine. */
export const LOST_IN_KERNEL = ['tun-queue-full', 'rx-queue-full']
/** Needs the turns of a worker: test/dataplane/worker/turns.test.ts, and card.slow.test.ts for a slow card. */
export const OF_BACKLOG = ['backlog-full', 'card-full']

const read =
  (packet: Uint8Array): Provocation =>
  ({ a }) =>
    a.sendFromTun(packet)

const failsWith =
  (number: number): Provocation =>
  ({ a, tap }) => {
    tap.refuse = () => number
    a.send(icmpEcho())
  }

/** To node A: the frames of the fixture go to node B by default. */
const toA = (inner: Uint8Array, options: FrameOptions = {}): Uint8Array =>
  vxlanFrame(inner, { destinationMac: NODE_A.mac, sourceMac: NODE_B.mac, ...options })

const fromB = { source: '10.244.2.3', destination: '10.244.1.2' }

const arrives =
  (datagram: Uint8Array, { from = NODE_B.underlay, tos = 0 } = {}): Provocation =>
  ({ a }) => {
    a.socket.deliver(datagram, ip(from), { tos })
    a.receive()
  }

const refusesWith =
  (number: number): Provocation =>
  (pair) => {
    pair.a.writeErrno = number
    arrives(toA(icmpEcho(fromB)))(pair)
  }

const truncatedArrival: Provocation = (pair) => {
  pair.tap.truncates = true
  arrives(toA(icmpEcho(fromB)))(pair)
}

/** A packet from node B with some bits of one byte flipped. */
const damaged = (at: number, bits: number): Uint8Array =>
  icmpEcho(fromB).map((byte, index) => (index === at ? byte ^ bits : byte))

type Provoked = Partial<Record<Direction, Provocation>>
const outbound = (provocation: Provocation): Provoked => ({ outbound: provocation })
const inbound = (provocation: Provocation): Provoked => ({ inbound: provocation })

/** That many destination options, all padding. */
const extensions = (count: number): Extension[] => Array.from({ length: count }, () => PADDING_HEADER)

const congested =
  (direction: Direction, provoke: Provocation): Provocation =>
  (pair) => {
    pair.crowd(direction)
    provoke(pair)
  }

const longHeaders = { ...IPV6, extensions: extensions(8), payload: countingBytes(300), checksum: 'partial' } as const

const PROVOKED: Partial<Record<DropReason, Provoked>> = {
  'vnet-inconsistent': outbound(read(fromTun(tcpPacket({ payload: countingBytes(9) }), { gsoType: 4, gsoSize: 3 }))),
  'no-route': outbound(read(fromTun(icmpEcho({ destination: '10.244.9.9' })))),
  'headers-too-long': outbound(read(superFromTun(tcpPacket(longHeaders), 1000))),
  'too-big': outbound(read(fromTun(udpPacket({ payload: countingBytes(2000) })))),
  'link-local-or-multicast': outbound(read(fromTun(udpPacket({ destination: '224.0.0.22' })))),
  'tx-queue-full': outbound(failsWith(errno.EAGAIN)),
  'tx-nobufs': outbound(failsWith(errno.ENOBUFS)),
  'tx-unreachable': outbound(failsWith(errno.EHOSTUNREACH)),
  'tx-too-big': outbound(failsWith(errno.EMSGSIZE)),
  'tx-error': outbound(failsWith(errno.EIO)),
  'rx-truncated': inbound(truncatedArrival),
  'vxlan-short': inbound(arrives(new Uint8Array(21))),
  'vxlan-no-vni': inbound(arrives(toA(icmpEcho(fromB), { flags: 0 }))),
  'vxlan-reserved-bits': inbound(arrives(toA(icmpEcho(fromB), { reserved1: 1 }))),
  'vni-unknown': inbound(arrives(toA(icmpEcho(fromB), { vni: 4096 }))),
  'inner-destination-mac': inbound(arrives(vxlanFrame(icmpEcho(fromB)))),
  'inner-source-mac': inbound(arrives(toA(icmpEcho(fromB), { sourceMac: NODE_A.mac }))),
  'inner-ethertype': inbound(arrives(toA(icmpEcho(fromB), { etherType: 0x0806 }))),
  'unknown-peer': inbound(arrives(toA(icmpEcho(fromB)), { from: '192.0.2.77' })),
  'inner-source-spoofed': inbound(arrives(toA(icmpEcho({ ...fromB, source: '10.244.7.7' })))),
  'inner-destination-foreign': inbound(arrives(toA(icmpEcho({ ...fromB, destination: '10.244.7.7' })))),
  'ecn-illegal': inbound(arrives(toA(icmpEcho(fromB)), { tos: 3 })),
  'bad-checksum': inbound(arrives(toA(damaged(10, 1)))),
  'tun-backpressure': inbound(refusesWith(errno.EAGAIN)),
  'tun-down': inbound(refusesWith(errno.EIO)),
  'tun-rejected': inbound(refusesWith(errno.EINVAL)),
  'tun-error': inbound(refusesWith(errno.EBADF)),
  'bad-version': inbound(arrives(toA(damaged(0, 0x20), { etherType: ETHERTYPE_IPV4 }))),
  'not-ip': {
    outbound: read(fromTun(new Uint8Array(40))),
    inbound: arrives(new Uint8Array(40)),
  },
  'ttl-expired': {
    outbound: read(fromTun(icmpEcho({ ttl: 1 }))),
    inbound: arrives(icmpEcho({ ...fromB, ttl: 1 })),
  },
  'too-many-extensions': {
    outbound: read(fromTun(icmpEcho({ ...IPV6, extensions: extensions(9) }))),
    inbound: arrives(toA(icmpEcho({ ...IPV6, extensions: extensions(9) }))),
  },
  'standing-queue': {
    outbound: congested('outbound', read(fromTun(tcpPacket({ payload: countingBytes(1200) })))),
    inbound: congested('inbound', arrives(toA(tcpPacket({ ...fromB, payload: countingBytes(1200) })))),
  },
  truncated: {
    outbound: read(fromTun(icmpEcho().slice(0, 50))),
    inbound: arrives(toA(icmpEcho(fromB).slice(0, 50))),
  },
  'bad-header-length': {
    outbound: read(fromTun(icmpEcho().with(0, 0x41))),
    inbound: arrives(toA(damaged(0, 0x04))),
  },
}

/** A tunnel that counts as a hop, and one without a tunnel header. */
const OF_PLAIN_UDP = new Set<DropReason>(['ttl-expired', 'not-ip'])

export const PROVOKED_DROPS = Object.entries(PROVOKED).flatMap(([reason, provoked]) =>
  Object.entries(provoked).map(([direction, provoke]) => ({
    reason: reason as DropReason,
    direction: direction as Direction,
    provoke,
    encapsulation: OF_PLAIN_UDP.has(reason as DropReason) ? ('udp' as const) : ('vxlan' as const),
  })),
)
