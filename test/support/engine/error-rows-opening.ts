// Errors of the calls that open a TUN, a UDP socket or a wake-up eventfd, and of those that test segmented sends: what
// works without, what is disabled or fails, and that no descriptor stays open.
import { constants } from 'node:os'
import { expect } from 'vitest'
import { EACCES, EADDRINUSE, EADDRNOTAVAIL, EBUSY, EINVAL, EIO, EPERM } from '../../../dataplane/driver/errno.ts'
import { testSegmentedSend } from '../../../dataplane/io/linux/gso-self-test.ts'
import { deviceMtu, openFlowQueues, openTun, openTunQueues, setPersistent } from '../../../dataplane/io/linux/tun.ts'
import { openSenders, openUdpSocket, openUdpSockets } from '../../../dataplane/io/linux/udp-open.ts'
import { closeDescriptor } from '../../../dataplane/linux.ts'
import { openWakeUpFd } from '../../../dataplane/worker/wake-up-fd.ts'
import { openSender } from '../../../src/daemon/unix/datagram-sender.native.ts'
import { openEcho } from '../../../src/host/echo-socket.native.ts'
import { type ErrorRow, row, rowsOf } from './error-row.ts'
import { closes, GRANTED_FD, grantAllBut, scripted } from './scripted-libc.ts'

const { ENOENT, EBADF, ENOMEM, ENODEV, ENFILE, EMFILE, ENOTTY, ENOPROTOOPT, EAFNOSUPPORT } = constants.errno
const TUNSETIFF = 0x400454ca
const TUNSETVNETHDRSZ = 0x400454d8
const TUNSETQUEUE = 0x400454d9
const TUNSETOFFLOAD = 0x400454d0
const SIOCGIFMTU = 0x8921
const SOL_IP = 0
const SOL_SOCKET = 1
const SOL_UDP = 17
const SO_SNDBUF = 7
const SO_RCVBUF = 8
const SO_REUSEPORT = 15
const SO_SNDBUFFORCE = 32
const SO_RCVBUFFORCE = 33
const IP_RECVTOS = 13
const UDP_SEGMENT = 103
const UDP_GRO = 104
const LOOPBACK = 0x7f000001

/** Lets the `nth` call of that name (from 1 on) fail; all others succeed. */
function refuseCall(call: string, errno: number, nth = 1): void {
  let calls = 0
  grantAllBut((name) => (name === call && ++calls === nth ? errno : undefined))
}

/** Lets calls whose second argument is that one fail. */
const refuseRequest = (call: string, request: number, errno: number): void =>
  grantAllBut((name, args) => (name === call && args[1] === request ? errno : undefined))

/** Socket options that were set, with their values, as `level option value`. */
function optionsSet(): string[] {
  const set: string[] = []
  scripted.watch((name, [, level, option, value], result) => {
    if (name === 'setsockopt' && result >= 0) set.push(`${level} ${option} ${value}`)
  })
  return set
}

const refuseOption = (call: string, level: number, option: number, errno: number): void =>
  grantAllBut((name, args) => (name === call && args[1] === level && args[2] === option ? errno : undefined))

const open = () => openUdpSocket(LOOPBACK, 8472, '6.18.0')

const TUN_ROWS: readonly ErrorRow[] = [
  ...rowsOf('open', 'the TUN', { ENOENT, EACCES, EPERM, EMFILE, ENODEV }, 'fails as "open"', (errno) => {
    refuseCall('open', errno)
    expect(openTun('flannel.1')).toEqual({ step: 'open', errno })
    expect(closes()).toBe(0)
  }),
  ...rowsOf('open', 'the second queue', { EMFILE }, 'fails, and the first queue is closed', (errno) => {
    refuseCall('open', errno, 2)
    expect(openTunQueues('flannel.1', 2)).toEqual({ step: 'open', errno })
    expect(closes()).toBe(1)
  }),
  ...rowsOf('ioctlPointer', 'TUNSETIFF', { EBUSY, EPERM, EINVAL }, 'fails as "attach", nothing left open', (errno) => {
    refuseRequest('ioctlPointer', TUNSETIFF, errno)
    expect(openTun('flannel.1')).toEqual({ step: 'attach', errno })
    expect(closes()).toBe(1)
  }),
  ...rowsOf('ioctlPointer', 'TUNSETQUEUE', { EINVAL }, 'no flow queues, nothing left open', (errno) => {
    refuseRequest('ioctlPointer', TUNSETQUEUE, errno)
    expect([openFlowQueues('flannel.1', 2), closes()]).toEqual([{ step: 'attach', errno }, 3])
  }),
  ...rowsOf('ioctlPointer', 'TUNSETVNETHDRSZ', { EINVAL }, 'fails as "offload", nothing left open', (errno) => {
    refuseRequest('ioctlPointer', TUNSETVNETHDRSZ, errno)
    expect(openTun('flannel.1')).toEqual({ step: 'offload', errno })
    expect(closes()).toBe(1)
  }),
  ...rowsOf('ioctlPointer', 'SIOCGIFMTU', { ENODEV, EPERM }, 'is returned, nothing left open', (errno) => {
    refuseRequest('ioctlPointer', SIOCGIFMTU, errno)
    expect(deviceMtu('flannel.1')).toBe(-errno)
    expect(closes()).toBe(1)
  }),
  ...[
    { refused: [0x67], granted: 0x07, on: { 'tun-tso': true, 'tun-uso': false } },
    { refused: [0x67, 0x07], granted: 0x01, on: { 'tun-tso': false, 'tun-uso': false } },
    { refused: [0x67, 0x07, 0x01], granted: 0, on: { 'tun-tso': false, 'tun-uso': false } },
  ].map(({ refused, granted, on }) => ({
    call: 'ioctlValue',
    error: `EINVAL for TUNSETOFFLOAD ${refused.map((mask) => `0x${mask.toString(16)}`)}`,
    reaction: `continues with 0x${granted.toString(16)}`,
    check: () => {
      grantAllBut((_, [, request, mask]) =>
        request === TUNSETOFFLOAD && refused.includes(mask as number) ? EINVAL : undefined,
      )
      const tun = openTun('flannel.1')
      if ('errno' in tun) throw new Error('it could not be opened')
      expect(tun.offloads).toBe(granted)
      expect(Object.fromEntries(tun.features.map((feature) => [feature.name, feature.on]))).toEqual(on)
      expect(tun.features.every((feature) => feature.on !== feature.downgrade)).toBe(true)
      expect(closes()).toBe(0)
    },
  })),
  ...rowsOf('ioctlValue', 'every TUNSETOFFLOAD', { EINVAL }, 'fails as "offload", nothing left open', (errno) => {
    refuseRequest('ioctlValue', TUNSETOFFLOAD, errno)
    expect(openTun('flannel.1')).toMatchObject({ step: 'offload' })
    expect(closes()).toBe(1)
  }),
  ...rowsOf('ioctlValue', 'TUNSETPERSIST', { EPERM, EBADF, ENOTTY }, 'is returned', (errno) => {
    refuseCall('ioctlValue', errno)
    expect(setPersistent(GRANTED_FD, true)).toBe(-errno)
  }),
  ...rowsOf('close', '', { EIO, EBADF }, 'no retry: another thread may have reused the number', async (errno) => {
    refuseCall('close', errno)
    await closeDescriptor(GRANTED_FD)
    expect(closes()).toBe(1)
  }),
  ...rowsOf('eventfd', '', { EMFILE, ENFILE, ENOMEM, ENODEV }, 'no worker is started', async (errno) => {
    refuseCall('eventfd', errno)
    await expect(openWakeUpFd()).rejects.toThrow(`errno ${errno}`)
  }),
  ...rowsOf('eventfdWrite', '', { EAGAIN: 11, EBADF }, 'is ignored: already set, or no worker', async (errno) => {
    refuseCall('eventfdWrite', errno)
    const wakeUp = await openWakeUpFd()
    expect(() => wakeUp.wake()).not.toThrow()
  }),
]

const SOCKET_ROWS: readonly ErrorRow[] = [
  ...rowsOf('socket', 'UDP', { EMFILE, EPERM, EAFNOSUPPORT, ENOMEM }, 'fails as "socket"', (errno) => {
    refuseCall('socket', errno)
    expect(open()).toEqual({ step: 'socket', errno })
  }),
  ...rowsOf('socket', 'a sending port', { EMFILE }, 'fewer ports', (errno) => {
    refuseCall('socket', errno, 3)
    expect(openSenders(LOOPBACK, 4)).toHaveLength(2)
  }),
  ...rowsOf('socket', 'the MTU of a device', { EMFILE }, 'is returned', (errno) => {
    refuseCall('socket', errno)
    expect(deviceMtu('flannel.1')).toBe(-errno)
  }),
  ...rowsOf('socket', 'the self-test', { EMFILE }, 'inconclusive, nothing left open', (errno) => {
    refuseCall('socket', errno, 2)
    expect(testSegmentedSend(LOOPBACK)).toBe('unknown')
    expect(closes()).toBe(1)
  }),
  ...rowsOf('bind', 'UDP', { EADDRINUSE, EACCES, EADDRNOTAVAIL }, 'fails as "bind", nothing left open', (errno) => {
    refuseCall('bind', errno)
    expect(open()).toEqual({ step: 'bind', errno })
    expect(closes()).toBe(1)
  }),
  ...rowsOf('bind', 'the second of two workers', { EADDRINUSE }, 'fails as "bind", nothing left open', (errno) => {
    refuseCall('bind', errno, 3)
    expect(openUdpSockets(LOOPBACK, 8472, '6.18.0', 2)).toEqual({ step: 'bind', errno })
    expect(closes()).toBe(3)
  }),
  ...rowsOf('bind', 'a sending port', { EADDRINUSE }, 'the next port, none left open', (errno) => {
    refuseCall('bind', errno, 2)
    expect(openSenders(LOOPBACK, 4)).toHaveLength(4)
    expect(closes()).toBe(1)
  }),
  ...rowsOf('bind', 'a sending port', { EADDRNOTAVAIL }, 'fewer ports, none left open', (errno) => {
    refuseCall('bind', errno, 2)
    expect(openSenders(LOOPBACK, 4)).toHaveLength(1)
    expect(closes()).toBe(1)
  }),
  ...rowsOf('bind', 'the self-test', { EMFILE }, 'inconclusive, nothing left open', (errno) => {
    refuseCall('bind', errno, 2)
    expect(testSegmentedSend(LOOPBACK)).toBe('unknown')
    expect(closes()).toBe(2)
  }),
  ...rowsOf('getsockname', 'the self-test', { ENOMEM, EBADF }, 'inconclusive, nothing left open', (errno) => {
    refuseCall('getsockname', errno)
    expect(testSegmentedSend(LOOPBACK)).toBe('unknown')
    expect(closes()).toBe(2)
  }),
]

const OPTION_ROWS: readonly ErrorRow[] = [
  ...rowsOf('setsockopt', 'SO_RCVBUFFORCE', { EPERM }, 'falls back to SO_RCVBUF', (errno) => {
    refuseOption('setsockopt', SOL_SOCKET, SO_RCVBUFFORCE, errno)
    const set = optionsSet()
    expect(open()).toMatchObject({ fd: GRANTED_FD })
    expect(set).toContain(`${SOL_SOCKET} ${SO_RCVBUF} ${16 << 20}`)
  }),
  ...rowsOf('setsockopt', 'SO_SNDBUFFORCE', { EPERM }, 'falls back to SO_SNDBUF', (errno) => {
    refuseOption('setsockopt', SOL_SOCKET, SO_SNDBUFFORCE, errno)
    const set = optionsSet()
    expect(open()).toMatchObject({ fd: GRANTED_FD })
    expect(set).toContain(`${SOL_SOCKET} ${SO_SNDBUF} ${16 << 20}`)
  }),
  ...rowsOf('setsockopt', 'UDP_GRO', { ENOPROTOOPT, EINVAL }, 'datagrams come one by one', (errno) => {
    refuseOption('setsockopt', SOL_UDP, UDP_GRO, errno)
    expect(open()).toMatchObject({ fd: GRANTED_FD, maxSegments: 127, receivesMerged: false })
  }),
  ...rowsOf('setsockopt', 'IP_RECVTOS', { ENOPROTOOPT }, 'the socket works without it', (errno) => {
    refuseOption('setsockopt', SOL_IP, IP_RECVTOS, errno)
    expect(open()).toMatchObject({ fd: GRANTED_FD, maxSegments: 127, receivesMerged: true })
  }),
  ...rowsOf('setsockopt', 'SO_REUSEPORT', { ENOPROTOOPT }, 'the second bind fails', (errno) => {
    let binds = 0
    grantAllBut((name, [, level, option]) => {
      if (name === 'bind') return ++binds === 3 ? EADDRINUSE : undefined
      return level === SOL_SOCKET && option === SO_REUSEPORT ? errno : undefined
    })
    expect(openUdpSockets(LOOPBACK, 8472, '6.18.0', 2)).toEqual({ step: 'bind', errno: EADDRINUSE })
    expect(closes()).toBe(3)
  }),
  ...rowsOf('setsockopt', 'every option', { EINVAL, ENOMEM }, 'the socket opens', (errno) => {
    grantAllBut((name) => (name === 'setsockopt' ? errno : undefined))
    expect(open()).toMatchObject({ fd: GRANTED_FD, receivesMerged: false })
  }),
  ...rowsOf('getsockopt', 'UDP_SEGMENT', { ENOPROTOOPT }, 'one datagram a send', (errno) => {
    refuseOption('getsockopt', SOL_UDP, UDP_SEGMENT, errno)
    expect(open()).toMatchObject({ fd: GRANTED_FD, maxSegments: 1, receivesMerged: true })
  }),
  ...rowsOf('getsockopt', 'UDP_GRO', { ENOPROTOOPT }, 'it is not relied upon', (errno) => {
    refuseOption('getsockopt', SOL_UDP, UDP_GRO, errno)
    expect(open()).toMatchObject({ fd: GRANTED_FD, maxSegments: 127, receivesMerged: false })
  }),
  ...rowsOf('getsockopt', 'SO_RCVBUF', { EINVAL }, 'the size is not known', (errno) => {
    refuseOption('getsockopt', SOL_SOCKET, SO_RCVBUF, errno)
    expect(open()).toMatchObject({ fd: GRANTED_FD, receiveBufferBytes: 0 })
  }),
]

const SELF_TEST_ROWS: readonly ErrorRow[] = [
  ...rowsOf('sendmmsg', 'segments of the self-test', { EIO, EINVAL }, 'refused: single datagrams pass', (errno) => {
    grantAllBut(() => undefined)
    scripted.give('sendmmsg', -errno, 3)
    expect(testSegmentedSend(LOOPBACK)).toBe('refused')
    expect(closes()).toBe(2)
  }),
  ...rowsOf('sendmmsg', 'anything of the self-test', { EPERM }, 'inconclusive', (errno) => {
    grantAllBut(() => undefined)
    scripted.give('sendmmsg', -EIO, -errno, -errno, -errno)
    expect(testSegmentedSend(LOOPBACK)).toBe('unknown')
  }),
  ...rowsOf('poll', 'the self-test', { EINTR: 4, ENOMEM, 'no answer': 0 }, 'inconclusive', (errno) => {
    grantAllBut((name) => (name === 'poll' ? errno : undefined))
    scripted.give('sendmmsg', 1)
    expect(testSegmentedSend(LOOPBACK)).toBe('unknown')
  }),
  row('recvmmsg', 'other datagrams than were sent', 'segmented sends are damaged', () => {
    grantAllBut((name) => (name === 'poll' ? -1 : undefined))
    scripted.give('sendmmsg', 1)
    scripted.give('recvmmsg', 3)
    expect(testSegmentedSend(LOOPBACK)).toBe('damaged')
  }),
]

const DATAGRAM_ROWS: readonly ErrorRow[] = [
  ...rowsOf('socket', 'a sender to a Unix socket', { EMFILE, ENFILE }, 'is an errno', (errno) => {
    refuseCall('socket', errno)
    expect(openSender('/run/notify')).toBe(errno)
  }),
  ...rowsOf('sendto', 'a Unix socket', { EAGAIN: 11, ENOENT, ECONNREFUSED: 111 }, 'is returned', (errno) => {
    refuseCall('sendto', errno)
    const sender = openSender('/run/notify')
    if (typeof sender === 'number') throw new Error('it was not opened')
    expect([sender.send('READY=1'), sender.send('READY=1')]).toEqual([errno, 0])
    expect(closes()).toBe(0)
  }),
]

const ECHO_ROWS: readonly ErrorRow[] = [
  ...rowsOf('attachFilter', 'an echo socket', { ENOMEM }, 'is an errno', (errno) => {
    refuseCall('attachFilter', errno)
    expect([openEcho('ipv4'), closes()]).toEqual([errno, 1])
  }),
  ...rowsOf('recvfrom', 'an echo socket', { EAGAIN: 11, ENOMEM }, 'no replies', (errno) => {
    grantAllBut((name) => (name === 'recvfrom' ? errno : undefined))
    const socket = openEcho('ipv6')
    expect(typeof socket === 'number' ? socket : socket.replies()).toEqual([])
  }),
]

export const OPENING_ROWS: readonly ErrorRow[] = [
  ...TUN_ROWS,
  ...SOCKET_ROWS,
  ...OPTION_ROWS,
  ...SELF_TEST_ROWS,
  ...DATAGRAM_ROWS,
  ...ECHO_ROWS,
]
