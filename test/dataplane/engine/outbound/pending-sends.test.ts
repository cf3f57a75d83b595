// A socket that reports the result of a datagram later: until then it is not counted, afterwards exactly once.
import { describe, expect, test } from 'vitest'
import { EINPROGRESS, EMSGSIZE, ENETUNREACH } from '../../../../dataplane/driver/errno.ts'
import type { ReceiveSlots } from '../../../../dataplane/driver/receive-slots.ts'
import type { SendBatch } from '../../../../dataplane/driver/send-batch.ts'
import type { CompletedSend, UnderlaySocket } from '../../../../dataplane/driver/underlay-socket.ts'
import { recordSteps, wrappedPair } from '../../../support/engine/engine-pair.ts'
import { countingBytes, superFromTun, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'

const NOTHING = { packets: 0, bytes: 0 }

/** Accepts every datagram, and completes them on request. */
class SlowSocket implements UnderlaySocket {
  readonly maxSegments = 1
  readonly pending: CompletedSend[] = []
  #listener: (completed: CompletedSend) => void = () => undefined

  receive(_slots: ReceiveSlots): number {
    return 0
  }

  send(batch: SendBatch): void {
    for (let message = 0; message < batch.count; message++) {
      const facts = { peer: batch.peer[message]!, port: batch.port[message]!, bytes: batch.bytes[message]! }
      this.pending.push({ serial: batch.firstSerial + message, ...facts, sourcePort: 0, errno: 0 })
      batch.errno[message] = EINPROGRESS
    }
  }

  onSendCompleted(listener: (completed: CompletedSend) => void): void {
    this.#listener = listener
  }

  settle(errno = 0): void {
    this.#listener({ ...this.pending.shift()!, errno })
  }
}

const slowNode = () => wrappedPair(() => new SlowSocket())
const packet = (n = 0) => udpPacket({ payload: countingBytes(100 + n, n) })

describe('a pending datagram', () => {
  test('is counted when it is known to be sent, not before', () => {
    const { a, socket } = slowNode()
    a.send(packet())
    expect(a.counters.get('outbound.packets.read')).toBe(0)
    expect(a.counters.imbalance()).toEqual(NOTHING)
    socket.settle()
    expect(a.counters.get('outbound.packets.passed')).toBe(1)
    expect(a.counters.get('outbound.bytes.passed')).toBe(packet().length)
    expect(a.counters.get('outbound.messages.sent')).toBe(1)
    expect(a.counters.imbalance()).toEqual(NOTHING)
  })

  test.each([
    [ENETUNREACH, 'tx-unreachable'],
    [EMSGSIZE, 'tx-too-big'],
    [99, 'tx-error'],
  ] as const)('that fails with errno %i is dropped as %s', (errno, reason) => {
    const { a, socket } = slowNode()
    a.send(packet())
    socket.settle(errno)
    expect(a.counters.get('outbound.packets.passed')).toBe(0)
    expect(a.counters.dropped('outbound', reason)).toEqual({ packets: 1, bytes: packet().length })
    expect(a.counters.imbalance()).toEqual(NOTHING)
  })

  test('is traced as sent when it is, with the number that its frame was given', () => {
    const { a, socket } = slowNode()
    const steps = recordSteps(a)
    a.send(packet(0), packet(1))
    a.send(packet(2))
    expect(steps.filter(({ kind }) => kind === 'send')).toEqual([])
    const messages = steps.flatMap((step) => (step.kind === 'encap' ? [step.message] : []))
    for (const errno of [0, ENETUNREACH, 0]) socket.settle(errno)
    const sends = steps.flatMap((step) => (step.kind === 'send' ? [step] : []))
    expect(sends.map(({ message }) => message)).toEqual(messages)
    expect(sends.map(({ errno }) => errno)).toEqual([0, ENETUNREACH, 0])
  })

  test('of a super-packet is one of several, each with its own result', () => {
    const { a, socket } = slowNode()
    const checksum = 'partial'
    a.sendFromTun(superFromTun(tcpPacket({ payload: countingBytes(42 * 1400), checksum }), 1400))
    const frames = socket.pending.length
    expect(frames).toBeGreaterThan(40)
    for (let n = 0; n < frames; n++) socket.settle(n === 3 ? ENETUNREACH : 0)
    expect(a.counters.get('outbound.packets.read')).toBe(frames)
    expect(a.counters.get('outbound.packets.passed')).toBe(frames - 1)
    expect(a.counters.imbalance()).toEqual(NOTHING)
  })
})
