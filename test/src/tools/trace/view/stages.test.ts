// The packet at each step of journeys through the real engine.
import { expect, test } from 'vitest'
import { byteChange, type Stage, stagesOf } from '../../../../../src/tools/trace/view/stages.ts'
import { enginePair } from '../../../../support/engine/engine-pair.ts'
import { countingBytes, icmpEcho, superFromTun, tcpPacket } from '../../../../support/engine/packets.ts'
import { tracedPair } from '../../../../support/trace/traced-pair.ts'

const marked = (stage: Stage, change: string) =>
  [...stage.packet!.bytes.keys()].filter((at) => byteChange(stage, at) === change)
const stageOf = (stages: Stage[], kind: string) => stages.find(({ row }) => row.recorded?.step.kind === kind)!

test.each([
  ['vxlan', 22],
  ['udp', 0],
] as const)('a ping gains and loses the headers of %s', (encapsulation, header) => {
  const { a, b, journeys } = tracedPair(enginePair({ encapsulation }), encapsulation)
  a.send(icmpEcho())
  b.receive()
  const stages = stagesOf(journeys()[0]!)
  const chosen = ['lookup', 'encap', 'send', 'receive', 'tun-write'].map((kind) => stageOf(stages, kind))
  expect(chosen.map(({ packet }) => packet!.bytes.length)).toEqual([84, 84 + header, 112 + header, 112 + header, 84])
  expect(chosen.map((stage) => marked(stage, 'added').length)).toEqual([0, header, 28, 0, 0])
  expect(marked(stageOf(stages, 'decap'), 'changed')).toEqual([])
})

test('each step is a stage, also one without a number or a record, and details belong to the step above them', () => {
  const { a, journeys } = tracedPair(enginePair())
  a.send(icmpEcho({ destination: '10.244.99.7' }))
  const stages = stagesOf(journeys()[0]!).map(({ row, details }) => [row.number, row.name, details.length > 0])
  expect(stages.slice(0, 3)).toEqual([
    [1, 'tun-read', false],
    [2, 'check', false],
    [3, 'lookup', false],
  ])
  expect(stages.slice(3).map(([number, name]) => [number, name])).toContainEqual([null, 'drop'])
  expect(stages.at(-1)![2]).toBe(true)
})

test('segmentation changes the length and the checksums', () => {
  const { a, journeys } = tracedPair()
  a.sendFromTun(superFromTun(tcpPacket({ payload: countingBytes(200), checksum: 'partial' }), 100))
  const changed = stagesOf(journeys()[0]!).flatMap((stage) =>
    marked(stage, 'changed').map((at) => at - stage.packet!.innerAt),
  )
  expect(changed).toEqual(expect.arrayContaining([3, 11, 36]))
  expect(changed.filter((at) => ![3, 10, 11, 33, 36, 37].includes(at))).toEqual([])
})

test('an ICMP error is a new packet, not a change of the dropped one', () => {
  const { a, journeys } = tracedPair()
  a.send(icmpEcho({ destination: '10.244.9.9' }))
  const answer = stageOf(stagesOf(journeys()[0]!), 'icmp-answer')
  expect([...answer.packet!.bytes]).toEqual([...a.takeWritten()[0]!.packet])
  expect(marked(answer, 'changed')).toEqual([])
})
