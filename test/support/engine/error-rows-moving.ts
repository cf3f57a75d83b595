// Errors of the calls that move packets (which calls are tried again, which packets are sent singly, and the reason under
// which the rest is counted), of the calls that read the MTU of the path to a peer, and of opening the sockets for that.
// Segmented sends and several ports: refused-segments.test.ts, udp-socket.slow.test.ts.

import { constants } from 'node:os'
import { expect } from 'vitest'
import * as errno from '../../../dataplane/driver/errno.ts'
import { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import { SendBatch } from '../../../dataplane/driver/send-batch.ts'
import { Counters } from '../../../dataplane/engine/accounting/counters.ts'
import { countSent } from '../../../dataplane/engine/accounting/sent-counts.ts'
import { TunGsoSupport } from '../../../dataplane/engine/inbound/tun-gso-support.ts'
import { TunWriter } from '../../../dataplane/engine/inbound/tun-writer.ts'
import { PathProbe } from '../../../dataplane/io/linux/path-probe.ts'
import { Tun } from '../../../dataplane/io/linux/tun.ts'
import { openPathSockets } from '../../../dataplane/io/linux/udp-open.ts'
import { UdpSocket } from '../../../dataplane/io/linux/udp-socket.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import { watchDeletedTables } from '../../../src/host/firewall/nft-events.native.ts'
import { sourceAddress } from '../../../src/host/probe/probe-sockets.native.ts'
import { type ErrorRow, row, rowsOf } from './error-row.ts'
import { closes, GRANTED_FD, grantAllBut, scripted } from './scripted-libc.ts'

const { EPERM, EINTR, EIO, EAGAIN, EACCES, EINVAL, EBADFD, EMSGSIZE, ENETDOWN, ENETUNREACH } = errno
const { ENOBUFS, ECONNREFUSED, EHOSTUNREACH } = errno
const { EBADF, ENOMEM, EFAULT, EMFILE, ENOTCONN } = constants.errno
const PACKET_BYTES = 100
const WRITE_BYTES = virtioNet.HEADER_LEN + PACKET_BYTES
const SLOTS = 2
/** struct mmsghdr: msg_flags and msg_len, bits/socket.h. */
const FLAGS_AT = 48

/** Memory for the sockets and batches of all rows. */
const memory = new PacketMemory(16 * 1024 * 1024)
const tun = new Tun(memory, 7)
const slots = new ReceiveSlots(memory, SLOTS)
const at = memory.reserve(8 * PACKET_BYTES)

/** Writes one packet to the TUN as the engine does. Returns its counters, which must balance. */
function write(): Counters {
  const counters = new Counters()
  const support = new TunGsoSupport(counters, { mergeTcp: true, mergeUdp: true })
  new TunWriter(memory, tun, counters, support).writePlain(0, at, PACKET_BYTES, PACKET_BYTES)
  expect(counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
  return counters
}

/**
 * Sends that many messages of that many frames from a new socket whose calls have these results; the counters must
 * balance.
 */
function send(messages: number, frames: number, ...results: number[]) {
  const counters = new Counters()
  const batch = new SendBatch(memory, 63)
  for (let message = 0; message < messages; message++) {
    for (let frame = 0; frame < frames; frame++) {
      batch.frame(0xc0000202, 8472 + message, 0, PACKET_BYTES, false)
      batch.add(at, PACKET_BYTES)
    }
  }
  scripted.give('sendmmsg', ...results)
  new UdpSocket(memory, { fd: 7, maxSegments: 63 }).send(batch)
  countSent(counters, batch, 0)
  expect(counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
  expect(counters.get('outbound.packets.read')).toBe(messages * frames)
  const dropped = (reason: Parameters<Counters['dropped']>[1]) => counters.dropped('outbound', reason).packets
  return { passed: counters.get('outbound.packets.passed'), dropped, counters }
}

const receive = () => new UdpSocket(memory, { fd: 7, maxSegments: 63 }).receive(slots)

const TUN_ROWS: readonly ErrorRow[] = [
  ...rowsOf('read', 'the TUN', { EINTR }, 'is tried again', (error) => {
    scripted.give('read', -error, -error, PACKET_BYTES)
    expect(tun.read(at, PACKET_BYTES)).toBe(PACKET_BYTES)
  }),
  ...rowsOf('read', 'the TUN', { EAGAIN }, 'there is nothing to read', (error) => {
    scripted.give('read', -error)
    expect(tun.read(at, PACKET_BYTES)).toBe(0)
  }),
  ...rowsOf('read', 'the TUN', { EIO, EBADFD, EBADF, EFAULT, EINVAL }, 'is returned, without a retry', (error) => {
    scripted.give('read', -error)
    expect(tun.read(at, PACKET_BYTES)).toBe(-error)
    expect(scripted.made).toEqual(['read'])
  }),
  ...rowsOf('writev', '', { EINTR }, 'is tried again', (error) => {
    scripted.give('writev', -error, -error, WRITE_BYTES)
    expect(write().get('inbound.packets.passed')).toBe(1)
  }),
  ...rowsOf('writev', 'once', { EAGAIN }, 'waits for room once, and continues', (error) => {
    scripted.give('writev', -error, WRITE_BYTES)
    scripted.give('poll', 1)
    expect(write().get('inbound.packets.passed')).toBe(1)
    expect(scripted.made).toEqual(['writev', 'poll', 'writev'])
  }),
  ...rowsOf('writev', 'persistent', { EAGAIN }, 'tun-backpressure', (error) => {
    scripted.give('writev', -error, -error)
    scripted.give('poll', 0)
    expect(write().dropped('inbound', 'tun-backpressure').packets).toBe(1)
  }),
  ...(
    [
      [{ EIO, EBADFD }, 'tun-down'],
      [{ EINVAL }, 'tun-rejected'],
      [{ EBADF, ENOMEM, ENOBUFS, EFAULT, EPERM }, 'tun-error'],
    ] as const
  ).flatMap(([errors, reason]) =>
    rowsOf('writev', 'one packet', errors, reason, (error) => {
      scripted.give('writev', -error)
      expect(write().dropped('inbound', reason).packets).toBe(1)
      expect(scripted.made).toEqual(['writev'])
    }),
  ),
  row('writev', 'fewer bytes than given', 'tun-error: the rest would be a separate packet', () => {
    scripted.give('writev', WRITE_BYTES - 1)
    expect(write().dropped('inbound', 'tun-error').packets).toBe(1)
    expect(scripted.made).toEqual(['writev'])
  }),
  ...rowsOf('poll', 'room in the TUN', { EINTR, ENOMEM }, 'the write is tried anyway', (error) => {
    scripted.give('writev', -EAGAIN, WRITE_BYTES)
    scripted.give('poll', -error)
    expect(write().get('inbound.packets.passed')).toBe(1)
  }),
]

const SEND_REASONS = [
  [{ EPERM, EACCES, ENETDOWN, ENETUNREACH, EHOSTUNREACH }, 'tx-unreachable'],
  [{ EMSGSIZE }, 'tx-too-big'],
  [{ EIO, EINVAL, EBADF, ENOMEM }, 'tx-error'],
] as const

const SEND_ROWS: readonly ErrorRow[] = [
  ...rowsOf('sendmmsg', '', { EINTR }, 'is tried again', (error) => {
    expect(send(2, 1, -error, -error, 2).passed).toBe(2)
  }),
  row('sendmmsg', 'fewer messages than given', 'continues where the kernel stopped', () =>
    expect(send(5, 1, 2, 1, 2).passed).toBe(5),
  ),
  ...rowsOf('sendmmsg', 'once', { EAGAIN }, 'waits for room once, and continues', (error) => {
    scripted.give('poll', 1)
    expect(send(3, 1, 1, -error, 2).passed).toBe(3)
  }),
  ...rowsOf(
    'sendmmsg',
    'persistent',
    { EAGAIN },
    'tx-queue-full for that message, and the next is offered',
    (error) => {
      scripted.give('poll', 0)
      const { passed, dropped } = send(3, 1, -error, -error, 2)
      expect([passed, dropped('tx-queue-full')]).toEqual([2, 1])
      expect(scripted.made).toEqual(['sendmmsg', 'poll', 'sendmmsg', 'sendmmsg'])
    },
  ),
  ...rowsOf('sendmmsg', 'after a wait that has timed out', { EAGAIN }, 'tx-queue-full without a wait', (error) => {
    scripted.give('poll', 0)
    expect(send(3, 1, -error, -error, -error, 1).dropped('tx-queue-full')).toBe(2)
    expect(scripted.made).toEqual(['sendmmsg', 'poll', 'sendmmsg', 'sendmmsg', 'sendmmsg'])
  }),
  ...rowsOf('ioctlAddress', 'SIOCOUTQ', { EINVAL }, 'counts as an empty queue, so nothing is held back', (error) => {
    const { queues } = new UdpSocket(memory, { fd: 7, maxSegments: 63, followsQueues: true })
    scripted.give('ioctlAddress', -error, -error)
    queues.watchesAll = true
    queues.beginBatch(100_000)
    queues.beforeSend(0, 1)
    queues.afterSend(0, 1)
    expect(scripted.made).toEqual(['ioctlAddress', 'ioctlAddress'])
    expect([queues.bytes, queues.isOverfull]).toEqual([0, false])
  }),
  ...rowsOf('sendmmsg', 'a full queue', { ENOBUFS }, 'tx-nobufs for that message, and the next is offered', (error) => {
    const { passed, dropped } = send(2, 1, -error, 1)
    expect([passed, dropped('tx-nobufs')]).toEqual([1, 1])
  }),
  ...rowsOf('sendmmsg', 'an earlier datagram', { ECONNREFUSED }, 'is tried again', (error) => {
    expect(send(2, 1, -error, 2).passed).toBe(2)
  }),
  ...rowsOf('sendmmsg', 'persistent', { ECONNREFUSED }, 'tx-unreachable for that message', (error) => {
    const { passed, dropped } = send(2, 1, -error, -error, 1)
    expect([passed, dropped('tx-unreachable')]).toEqual([1, 1])
  }),
  ...SEND_REASONS.flatMap(([errors, reason]) =>
    rowsOf('sendmmsg', 'one datagram', errors, `${reason} for that message, the socket stays`, (error) => {
      const { passed, dropped } = send(3, 1, 1, -error, 1)
      expect([passed, dropped(reason)]).toEqual([2, 1])
    }),
  ),
  ...rowsOf('sendmmsg', 'a segmented message', { EIO, EINVAL, EMSGSIZE }, 'leaves frame by frame', (error) => {
    const { passed, counters } = send(2, 3, -error, 3, ...(error === EIO ? [3] : [1]))
    expect(passed).toBe(6)
    expect(counters.get('downgrade.udp-gso')).toBe(error === EIO ? 1 : 0)
  }),
  ...rowsOf('sendmmsg', 'a segmented message', { EPERM, EHOSTUNREACH, ENETUNREACH }, 'tx-unreachable', (error) => {
    const { passed, dropped } = send(2, 3, -error, 1)
    expect([passed, dropped('tx-unreachable')]).toEqual([3, 3])
  }),
  ...rowsOf('sendmmsg', 'one frame of a refused message', { EPERM, EMSGSIZE }, 'the others leave', (error) => {
    expect(send(1, 3, -EIO, 1, -error, 1).passed).toBe(2)
  }),
  ...rowsOf('poll', 'room in the socket', { EINTR, ENOMEM }, 'the send is tried anyway', (error) => {
    scripted.give('poll', -error)
    expect(send(1, 1, -EAGAIN, 1).passed).toBe(1)
  }),
]

const RECEIVE_ROWS: readonly ErrorRow[] = [
  ...rowsOf('recvmmsg', '', { EAGAIN }, 'there is nothing to receive', (error) => {
    scripted.give('recvmmsg', -error)
    expect(receive()).toBe(0)
  }),
  ...rowsOf('recvmmsg', 'once', { EINTR, ECONNREFUSED, EHOSTUNREACH, ENOMEM }, 'is tried again', (error) => {
    scripted.give('recvmmsg', -error, SLOTS)
    expect(receive()).toBe(SLOTS)
  }),
  ...rowsOf('recvmmsg', 'an earlier datagram, none queued', { ECONNREFUSED }, 'there is nothing', (error) => {
    scripted.give('recvmmsg', -error, -EAGAIN)
    expect(receive()).toBe(0)
  }),
  ...rowsOf('recvmmsg', 'persistent', { EBADF, ENOMEM, EINVAL, EFAULT, ENETDOWN }, 'is returned', (error) => {
    scripted.give('recvmmsg', -error, -error)
    expect(receive()).toBe(-error)
    expect(scripted.made).toEqual(['recvmmsg', 'recvmmsg'])
  }),
  row('recvmmsg', 'fewer datagrams than asked for', 'takes them', () => {
    scripted.give('recvmmsg', 1)
    expect(receive()).toBe(1)
  }),
  ...rowsOf('recvmmsg', 'one of two datagrams', { MSG_TRUNC: 0x20, MSG_CTRUNC: 0x8 }, 'that one is marked', (flag) => {
    scripted.give('recvmmsg', SLOTS)
    scripted.watch((_, [, header]) => memory.view.setUint32(header! + FLAGS_AT, flag, true))
    expect(receive()).toBe(SLOTS)
    expect([...slots.truncated]).toEqual([1, 0])
  }),
]

export const MOVING_ROWS: readonly ErrorRow[] = [...TUN_ROWS, ...SEND_ROWS, ...RECEIVE_ROWS]

const PEER = 0xc0000202
const LOOPBACK = 0x7f000001
const ask = () => new PathProbe(GRANTED_FD, null).payloadTo(PEER, 8472)

export const PATH_ROWS: readonly ErrorRow[] = [
  ...rowsOf('setns', 'a probe from a pod', { EPERM }, 'it opens no socket in the wrong namespace', (errno) => {
    scripted.otherwise((name) => (name === 'setns' ? -errno : 0))
    const target = { netns: '/proc/self/ns/net', address: 1, port: 9, ttl: undefined }
    expect(() => sourceAddress(target)).toThrow('setns failed with EPERM')
    expect(scripted.made).toEqual(['setns'])
  }),
  ...rowsOf('signalWhenReadable', 'the watch of tables', { EINVAL }, 'its socket is closed', (errno) => {
    scripted.otherwise((name) => (name === 'signalWhenReadable' ? -errno : 0))
    expect(() => watchDeletedTables(() => {})).toThrow('fcntl failed with EINVAL')
    expect(scripted.made.at(-1)).toBe('close')
  }),
  ...rowsOf('connect', 'the MTU of a path', { ENETUNREACH, EACCES, EPERM, EINVAL }, 'is returned', (errno) => {
    scripted.give('connect', -errno)
    expect(ask()).toBe(-errno)
    expect(scripted.made).toEqual(['connect'])
  }),
  ...rowsOf('getsockopt', 'IP_MTU of a path', { ENOTCONN, EINVAL }, 'is returned', (errno) => {
    scripted.give('connect', 0)
    scripted.give('getsockopt', -errno)
    expect(ask()).toBe(-errno)
  }),
  row('getsockopt', 'an MTU that does not even hold the outer headers', 'no packet passes whole', () => {
    scripted.give('connect', 0)
    scripted.give('getsockopt', 8)
    expect(ask()).toBe(0)
  }),
  ...rowsOf('socket', 'the second socket for paths', { EMFILE }, 'fails, nothing left open', (errno) => {
    let calls = 0
    grantAllBut((name) => (name === 'socket' && ++calls === 2 ? errno : undefined))
    expect(openPathSockets(LOOPBACK)).toMatchObject({ step: 'bind' })
    expect(closes()).toBe(1)
  }),
]
