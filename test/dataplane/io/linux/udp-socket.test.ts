// Sends of a UDP socket that the error rows do not cover: several ports, and tries counted per message. The reactions to
// each errno: injected-errors.test.ts.
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { EAGAIN, ECONNREFUSED, EINTR, EPERM } from '../../../../dataplane/driver/errno.ts'
import { SendBatch } from '../../../../dataplane/driver/send-batch.ts'
import { UdpSocket } from '../../../../dataplane/io/linux/udp-socket.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { scripted } from '../../../support/engine/scripted-libc.ts'

vi.mock('../../../../dataplane/io/linux/libc.ts', async () => {
  const { libcModule } = await import('../../../support/engine/scripted-libc.ts')
  return libcModule
})

const memory = new PacketMemory(1024 * 1024)
const socket = new UdpSocket(memory, { fd: 7, maxSegments: 63 })
const batch = new SendBatch(memory, 63)

beforeEach(() => scripted.reset())

/** Sends one message from each of these ports. Returns the result of each. */
function send(from: UdpSocket, senders: number[]): number[] {
  batch.clear()
  for (const sender of senders) {
    batch.frame(0xc0000202, 8472, 0, 100, true, sender)
    batch.add(4096, 100)
  }
  from.send(batch)
  return [...batch.errno.subarray(0, senders.length)]
}

describe('with DF set', () => {
  const OWN = 7
  const SENDER = 8
  const FRAGMENTING = 9
  const PROBE = 10
  const df = new UdpSocket(memory, {
    fd: OWN,
    senderFds: [SENDER],
    maxSegments: 63,
    pathFds: { fragmentingFd: FRAGMENTING, probeFd: PROBE },
  })

  test('a message for the underlay to fragment is sent from a separate socket, the others are not', () => {
    const fds: number[] = []
    scripted.watch((name, [fd]) => name === 'sendmmsg' && fds.push(fd!))
    scripted.give('sendmmsg', 1, 1)
    send(df, [df.paths!.fragmentingSender, 0])
    expect(fds).toEqual([SENDER, FRAGMENTING])
  })

  test('the path MTU is read from a socket that sends nothing', () => {
    const asked: unknown[] = []
    scripted.watch((name, [fd]) => asked.push([name, fd]))
    scripted.give('connect', 0)
    scripted.give('getsockopt', 1400)
    expect(df.paths!.payloadTo(0xc0000202, 8472)).toBe(1372)
    expect(asked).toEqual([
      ['connect', PROBE],
      ['getsockopt', PROBE],
    ])
  })

  test('is not the default of a socket', () => {
    expect(socket.paths).toBeUndefined()
  })
})

describe('sending', () => {
  test('that was interrupted before still waits for room once', () => {
    scripted.give('sendmmsg', -EINTR, -EAGAIN, 1)
    scripted.give('poll', 1)
    expect(send(socket, [0])).toEqual([0])
  })

  test('counts its tries for each message', () => {
    scripted.give('sendmmsg', -ECONNREFUSED, 1, -ECONNREFUSED, 1)
    expect(send(socket, [0, 0])).toEqual([0, 0])
  })

  test('of an empty batch makes no call', () => {
    expect(send(socket, [])).toEqual([])
    expect(scripted.made).toEqual([])
  })
})

describe('sending from several ports', () => {
  const many = new UdpSocket(memory, { fd: 7, senderFds: [11, 12, 13], maxSegments: 63 })

  test('makes one call for each of them', () => {
    scripted.give('sendmmsg', 3, 1, 2)
    expect(send(many, [2, 0, 1, 2, 0, 0])).toEqual([0, 0, 0, 0, 0, 0])
    expect(scripted.made).toHaveLength(3)
  })

  test('a failure is reported for the message that failed', () => {
    scripted.give('sendmmsg', 2, 1, -EPERM)
    // Sent as 0 0 | 1 | 2.
    expect(send(many, [2, 0, 1, 0])).toEqual([EPERM, 0, 0, 0])
  })

  test('a socket that stays full drops its own messages, and only the first one waits', () => {
    const fresh = new UdpSocket(new PacketMemory(1024 * 1024), { fd: 7, senderFds: [11, 12, 13], maxSegments: 63 })
    scripted.otherwise((name, [fd]) => {
      if (name === 'poll') return 0
      return fd === 11 ? -EAGAIN : 1
    })
    expect(send(fresh, [0, 0, 1])).toEqual([EAGAIN, EAGAIN, 0])
    expect(scripted.made.filter((name) => name === 'poll')).toHaveLength(1)
  })

  test('and has that many senders', () => {
    expect([socket.senders, many.senders]).toEqual([1, 3])
  })
})
