// The last drops: the steps that are restored after a drop are those that a trace would have shown.
import { expect, test } from 'vitest'
import { EIO, ENETUNREACH } from '../../../dataplane/driver/errno.ts'
import { DropLogReader } from '../../../dataplane/engine/flight-recorder/drop-log.ts'
import { decodeDrops } from '../../../dataplane/engine/flight-recorder/drop-steps.ts'
import type { Step } from '../../../dataplane/step.ts'
import {
  enginePair,
  entryFor,
  type MemoryNode,
  NODE_A,
  NODE_B,
  recordSteps,
  UNKNOWN_SOURCE,
} from '../../support/engine/engine-pair.ts'
import { Mutator } from '../../support/engine/mutation.ts'
import { countingBytes, icmpEcho, ip, superFromTun, tcpPacket, udpPacket } from '../../support/engine/packets.ts'
import { packetsOf } from '../../support/engine/resplit.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

const dropsOf = (node: MemoryNode) => decodeDrops(new DropLogReader(node.dropLog).take().words, 0)
/** Offsets, serials and the bytes of ICMP errors are not kept. */
const comparable = (step: Step) => ({ ...step, at: 0, datagram: 0, ...(step.kind === 'icmp-answer' && { length: 0 }) })

test.each(['vxlan', 'udp'] as const)(
  'over %s, restored steps equal traced steps, the ECN step aside',
  (encapsulation) => {
    const { a, b } = enginePair({ encapsulation })
    const mutator = new Mutator(seededRandom(2))
    const reasons = new Set<string>()
    const [sender, receiver] = [a, b].map((node) => ({
      traced: recordSteps(node),
      log: new DropLogReader(node.dropLog),
    }))
    const compare = ({ traced, log }: { traced: Step[]; log: DropLogReader }) => {
      const steps = traced.splice(0).filter(({ kind }) => kind !== 'ecn')
      const drop = steps.find((step) => step.kind === 'drop')
      const restored = decodeDrops(log.take().words, 0).flat()
      expect(restored.map(({ step }) => comparable(step))).toEqual(drop ? steps.map(comparable) : [])
      if (drop) reasons.add(drop.reason)
    }
    for (let round = 0; round < 1000; round++) {
      const frame = encapsulation === 'vxlan' ? vxlanFrame(mutator.packet()) : mutator.packet()
      b.socket.deliver(mutator.resize(frame), ip(mutator.once(9) ? UNKNOWN_SOURCE : NODE_A.underlay), {
        tos: round % 4,
      })
      b.receive()
      compare(receiver!)
    }
    for (let round = 0; round < 1000; round++) {
      if (round % 20 === 0) a.sendFromTun(superFromTun(mutator.large(), 1460))
      else a.send(mutator.packet())
      compare(sender!)
      b.receive()
    }
    const expected = ['no-route', 'too-big', 'truncated', 'unknown-peer', 'inner-source-spoofed', 'ecn-illegal']
    expect([...reasons]).toEqual(expect.arrayContaining(expected))
  },
)

test('without a trace a drop keeps its time, its first bytes, and the entry of the table as it was', () => {
  const { a } = enginePair({ nowMs: () => 1234.5 })
  const packet = udpPacket({ payload: countingBytes(1500) })
  a.send(icmpEcho(), packet)
  a.learn()
  expect(dropsOf(a)).toMatchObject([
    [
      { timeNs: 1_234_500_000n, bytes: packet.slice(0, 192) },
      { step: { kind: 'lookup', generation: 1, entry: entryFor(NODE_B) } },
      { step: { kind: 'fit', length: 1528, mtuBytes: 1450 } },
      { step: { kind: 'drop', reason: 'too-big' } },
      { step: { kind: 'icmp-answer', type: 3, code: 4, suppressed: false } },
    ],
  ])
})

test('a flood displaces only drops of its reason, and a reader counts those that it has missed', () => {
  let nowMs = 0
  const { a } = enginePair({ nowMs: () => ++nowMs })
  const rare = icmpEcho({ destination: '224.0.0.1' })
  const flood = Array.from({ length: 500 }, (_, n) => icmpEcho({ destination: '10.244.9.9', identification: n }))
  a.send(rare)
  a.send(...flood)
  expect(dropsOf(a).map(([read]) => read!.bytes)).toEqual([rare, ...flood.slice(-63)])
  expect(new DropLogReader(a.dropLog).take().lost).toBe(500 - 63)
})

test('a refused send is kept with its first segment', () => {
  const send = ({ errno }: { errno: Int32Array }) => void errno.fill(ENETUNREACH)
  const { a } = enginePair({ wrapSocket: () => ({ maxSegments: 64, receive: () => 0, send }) })
  const read = superFromTun(tcpPacket({ payload: countingBytes(500), checksum: 'partial' }), 100)
  a.sendFromTun(read)
  expect(dropsOf(a)).toMatchObject([
    [
      { step: { kind: 'tun-read', length: 140 }, bytes: packetsOf(read)[0] },
      { step: { kind: 'lookup', entry: entryFor(NODE_B) } },
      { step: { kind: 'drop', reason: 'tx-unreachable', packets: 5 } },
    ],
  ])
})

test('a refused write is kept with its inner packet', () => {
  const { a, b } = enginePair()
  b.writeErrno = EIO
  a.send(icmpEcho())
  b.receive()
  expect(dropsOf(b)).toMatchObject([[{ step: { kind: 'decap' }, bytes: icmpEcho() }, { step: { reason: 'tun-down' } }]])
})
