// Super-packets and single packets in one run: whether they share a send, wait for the next read or fill the memory,
// every packet is sent once, whole and in the order in which it was read.
import fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import type { Step } from '../../../../dataplane/step.ts'
import { recordSteps, wrappedPair } from '../../../support/engine/engine-pair.ts'
import {
  countingBytes,
  fromTun,
  icmpEcho,
  sameBytes,
  superFromTun,
  tcpPacket,
  udpPacket,
} from '../../../support/engine/packets.ts'
import { packetsOf } from '../../../support/engine/resplit.ts'
import { tappedPair } from '../../../support/engine/underlay-tap.ts'
import { rounds } from '../../../support/seed.ts'

const MSS = 1400

/** A TCP super-packet of that many full segments and some bytes. */
const segments = (count: number, rest = 0, n = 0): Uint8Array =>
  superFromTun(
    tcpPacket({
      payload: countingBytes(count * MSS + rest, n),
      sequence: n * 1000,
      identification: n,
      checksum: 'partial',
    }),
    MSS,
  )

/** The engine builds the segments of a traced packet one by one, and those of other packets in batches. */
const MODES = ['traced', 'untraced'] as const

function runIn(mode: (typeof MODES)[number], reads: readonly Uint8Array[]) {
  const pair = tappedPair({ queueLength: 256 })
  const steps = mode === 'traced' ? recordSteps(pair.a) : []
  pair.a.sendFromTun(...reads)
  return { ...pair, steps }
}

describe.each(MODES)('%s super-packets of a flow that follow each other', (mode) => {
  const run = (reads: readonly Uint8Array[]) => runIn(mode, reads)

  it('share messages until they are full', () => {
    const { tap } = run([segments(30, 0, 0), segments(30, 0, 1), segments(30, 0, 2)])
    expect(tap.messages.map(({ frames }) => frames.length)).toEqual([44, 44, 2])
  })

  it('are sent at once where the last packet is shorter: no frame can join it', () => {
    const { tap } = run([segments(3, 7), segments(3, 7, 1)])
    expect(tap.messages.map(({ frames }) => frames.length)).toEqual([4, 4])
    expect(tap.sends).toBe(2)
  })

  it('do not wait beyond the run: the rest is sent when the TUN is empty', () => {
    const { tap, a } = run([segments(2)])
    expect(tap.messages.map(({ frames }) => frames.length)).toEqual([2])
    a.sendFromTun(segments(2, 0, 1))
    expect(tap.messages.map(({ frames }) => frames.length)).toEqual([2, 2])
  })

  it('are fewer bytes than the memory holds, or are sent before it is full', () => {
    const reads = Array.from({ length: 40 }, (_, n) => segments(46, 0, n))
    const { tap } = run(reads)
    expect(sameBytes(tap.takePackets(), reads.flatMap(packetsOf))).toBe(true)
  })

  it('of tiny segments may need more headers than the memory holds', () => {
    const tiny = (n: number) =>
      superFromTun(udpPacket({ payload: countingBytes(n === 1 ? 8000 : 300, n), checksum: 'partial' }), 1)
    const reads = [tiny(0), tiny(1), fromTun(icmpEcho()), tiny(2), tiny(3)]
    const { tap } = run(reads)
    expect(sameBytes(tap.takePackets(), reads.flatMap(packetsOf))).toBe(true)
  })
})

describe('super-packets of a flow', () => {
  it('share messages across turns that hold the tail, until a turn reads nothing', () => {
    const { tap, a } = tappedPair()
    const turn = (...reads: Uint8Array[]) => {
      for (const read of reads) a.device.queue(read)
      a.engine.outbound(1, true)
      return [a.engine.isHolding, ...tap.messages.map(({ frames }) => frames.length)]
    }
    expect(turn(segments(46, 0, 0))).toEqual([true, 44])
    expect(turn(segments(46, 0, 1))).toEqual([true, 44, 44])
    expect(turn()).toEqual([false, 44, 44, 4])
    expect(turn(segments(3, 0, 2))).toEqual([false, 44, 44, 4, 3])
    expect(turn(segments(46, 0, 3))).toEqual([true, 44, 44, 4, 3, 44])
    expect(turn(fromTun(icmpEcho()))[0]).toBe(false)
  })

  it('need one iovec in each message', () => {
    const iovecs: number[] = []
    const { a, socket } = wrappedPair((socket) => socket)
    vi.spyOn(socket, 'send').mockImplementation((batch) => void iovecs.push(...batch.iovecCount.slice(0, batch.count)))
    a.sendFromTun(segments(45, 7))
    expect(iovecs).toEqual([1, 1])
  })

  // The bytes behind an area belong to other parts of the engine, so the packets themselves can arrive whole.
  it.each(MODES)('are built within one reserved region of the memory if %s', (mode) => {
    const reserve = vi.spyOn(PacketMemory.prototype, 'reserve')
    onTestFinished(() => reserve.mockRestore())
    const overruns: number[] = []
    let memory!: PacketMemory
    const { a, socket } = wrappedPair((socket, ofNode) => {
      memory = ofNode
      return socket
    })
    const starts = reserve.mock.results.filter((_, call) => reserve.mock.contexts[call] === memory)
    const send = vi.spyOn(socket, 'send').mockImplementation((batch) => {
      for (let message = 0; message < batch.count; message++) {
        const at = memory.iovecAt(batch.iovecAt(message), 0)
        const end = at + memory.iovecLength(batch.iovecAt(message), 0)
        if (starts.some(({ value }) => at < value && value < end)) overruns.push(at)
      }
    })
    if (mode === 'traced') recordSteps(a)
    a.sendFromTun(superFromTun(udpPacket({ payload: countingBytes(8000), checksum: 'partial' }), 1))
    expect(starts).not.toEqual([])
    expect(send).toHaveBeenCalled()
    expect(overruns).toEqual([])
  })
})

describe('any run', () => {
  const read = fc.oneof(
    fc.tuple(fc.integer({ min: 1, max: 46 }), fc.constantFrom(0, 0, 1, 700)).map(([count, rest]) => ({ count, rest })),
    fc.constantFrom(20, 100, MSS + 12).map((payload) => ({ payload })),
    fc.constant({ dropped: true }),
  )
  type Read = typeof read extends fc.Arbitrary<infer T> ? T : never

  const bytesOf = (one: Read, n: number): Uint8Array => {
    if ('dropped' in one) return fromTun(new Uint8Array(30))
    if ('payload' in one) return fromTun(udpPacket({ payload: countingBytes(one.payload, n), identification: n }))
    return segments(one.count, one.rest, n)
  }

  it.each(MODES)('sends every %s packet once, whole and in order', (mode) => {
    fc.assert(
      fc.property(fc.array(read, { maxLength: 25 }), (plan) => {
        const reads = plan.map(bytesOf)
        const expected = reads.filter((_, n) => !('dropped' in plan[n]!)).flatMap(packetsOf)
        expect(sameBytes(runIn(mode, reads).tap.takePackets(), expected)).toBe(true)
      }),
      { numRuns: rounds(60) },
    )
  })

  it('has a step for each packet with the message in which it was sent', () => {
    fc.assert(
      fc.property(fc.array(read, { maxLength: 12 }), (plan) => {
        const { steps } = runIn('traced', plan.map(bytesOf))
        const counted = new Map<number, number>()
        for (const step of steps)
          if (step.kind === 'encap') counted.set(step.message, (counted.get(step.message) ?? 0) + 1)
        const sent = steps.filter((step): step is Extract<Step, { kind: 'send' }> => step.kind === 'send')
        expect([...counted]).toEqual(sent.map(({ message, packets }) => [message, packets]))
      }),
      { numRuns: rounds(60) },
    )
  })
})
