// The dgram driver's reaction to rare events of Node: failed receives, sends that fail without an errno, a queue that is
// not emptied. Node's sockets are scripted; test/netns/dataplane/dgram-socket.test.ts has real ones.
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { ECONNREFUSED, EINPROGRESS, EIO, ENETUNREACH } from '../../../../dataplane/driver/errno.ts'
import { ReceiveSlots } from '../../../../dataplane/driver/receive-slots.ts'
import { SendBatch } from '../../../../dataplane/driver/send-batch.ts'
import type { CompletedSend } from '../../../../dataplane/driver/underlay-socket.ts'
import { DgramSocket } from '../../../../dataplane/io/node/dgram-socket.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { countingBytes, ip } from '../../../support/engine/packets.ts'

const { FakeSocket } = await vi.hoisted(async () => {
  const { EventEmitter } = await import('node:events')
  class FakeSocket extends EventEmitter {
    static all: FakeSocket[] = []
    closed = 0
    readonly callbacks: ((error: Error | null) => void)[] = []

    constructor() {
      super()
      FakeSocket.all.push(this)
    }

    bind(): void {}

    address() {
      return { port: 8472 }
    }

    send(_bytes: Uint8Array, _port: number, _address: string, done: (error: Error | null) => void): void {
      this.callbacks.push(done)
    }

    close(): void {
      this.closed += 1
    }
  }
  return { FakeSocket }
})

vi.mock('node:dgram', () => ({ createSocket: () => new FakeSocket() }))

const MEMORY_BYTES = 4 * 1024 * 1024
const FROM = { address: '192.0.2.9', port: 40_000, family: 'IPv4', size: 0 } as const

beforeEach(() => {
  FakeSocket.all = []
})

function opened({ senderFds = [] as number[], lost = 0 } = {}) {
  const memory = new PacketMemory(MEMORY_BYTES)
  const onReceivable = vi.fn()
  const socket = new DgramSocket(memory, { fd: 3, senderFds, lost: () => lost, onReceivable, onRoom: () => undefined })
  const [receiver, ...senders] = FakeSocket.all
  return { memory, socket, slots: new ReceiveSlots(memory, 16), receiver: receiver!, senders, onReceivable }
}

const failure = (errno?: number) => Object.assign(new Error('injected'), errno === undefined ? {} : { errno })

describe('a failed receive', () => {
  test('is announced, and returned once, after the datagrams that were received', () => {
    const { socket, slots, receiver, onReceivable } = opened()
    receiver.emit('message', countingBytes(10), FROM)
    receiver.emit('error', failure(-ECONNREFUSED))
    expect(onReceivable).toHaveBeenCalledTimes(1)
    expect([1, 2, 3].map(() => socket.receive(slots))).toEqual([1, -ECONNREFUSED, 0])
    receiver.emit('error', failure(-ECONNREFUSED))
    expect(onReceivable).toHaveBeenCalledTimes(2)
  })

  test('of a socket that only sends is ignored', () => {
    const { socket, slots, senders, onReceivable } = opened({ senderFds: [4, 5] })
    expect(senders).toHaveLength(2)
    senders[0]!.emit('error', failure(-ECONNREFUSED))
    expect([onReceivable.mock.calls.length, socket.receive(slots)]).toEqual([0, 0])
  })
})

describe('datagrams', () => {
  test('are announced once until they are received', () => {
    const { socket, slots, receiver, onReceivable } = opened()
    for (let n = 0; n < 20; n++) receiver.emit('message', countingBytes(n), FROM)
    expect(onReceivable).toHaveBeenCalledTimes(1)
    expect([socket.receive(slots), socket.receive(slots), socket.receive(slots)]).toEqual([16, 4, 0])
    receiver.emit('message', countingBytes(1), FROM)
    expect(onReceivable).toHaveBeenCalledTimes(2)
    expect(socket.receive(slots)).toBe(1)
    expect([slots.peer[0], slots.port[0], slots.length[0]]).toEqual([ip(FROM.address), FROM.port, 1])
  })

  test('that are never received are dropped beyond a limit, and counted with those that the kernel has lost', () => {
    const { socket, slots, receiver } = opened({ lost: 7 })
    for (let n = 0; n < 1100; n++) receiver.emit('message', countingBytes(4), FROM)
    expect(socket.receive(slots)).toBe(16)
    expect(slots.overflowed).toBe(7 + 1100 - 1024)
  })

  test.each([
    [failure(-ENETUNREACH), ENETUNREACH],
    [failure(), EIO],
    [null, 0],
  ])('that Node was given are completed with its result: %s', (error, errno) => {
    const { memory, socket, receiver } = opened()
    const completed: CompletedSend[] = []
    socket.onSendCompleted((send) => void completed.push(send))
    const batch = new SendBatch(memory, 1)
    batch.firstSerial = 5
    batch.frame(ip('198.51.100.7'), 8472, 0, 64, false)
    batch.add(memory.reserve(64), 64)
    socket.send(batch)
    expect([batch.errno[0], completed]).toEqual([EINPROGRESS, []])
    receiver.callbacks[0]!(error)
    expect(completed).toEqual([{ serial: 5, peer: ip('198.51.100.7'), port: 8472, sourcePort: 8472, bytes: 64, errno }])
  })
})

test('closing closes every socket, once', () => {
  const { socket } = opened({ senderFds: [4, 5] })
  socket.close()
  socket.close()
  expect(FakeSocket.all.map(({ closed }) => closed)).toEqual([1, 1, 1])
})
