// Steps of the real engine become one trace for each packet, however they are batched.
import { expect, test } from 'vitest'
import { EINVAL } from '../../../../dataplane/driver/errno.ts'
import { outerPacketsOf, type PacketTrace } from '../../../../src/tools/trace/packet-trace.ts'
import { StepJoiner } from '../../../../src/tools/trace/step-joiner.ts'
import { stepRows } from '../../../../src/tools/trace/view/step-rows.ts'
import { enginePair, isPlain } from '../../../support/engine/engine-pair.ts'
import { countingBytes, IPV6, icmpEcho, superFromTun, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'
import { tracedPair } from '../../../support/trace/traced-pair.ts'

const kinds = ({ steps }: PacketTrace) => steps.map(({ step }) => step.kind).join(' ')
const stream = (segments: number) =>
  superFromTun(tcpPacket({ payload: countingBytes(100 * segments), checksum: 'partial' }), 100)

test('packets that share a send, a write and an ID each get their own steps', () => {
  const { a, b, onA, onB } = tracedPair()
  const packet = udpPacket({ ...IPV6, payload: countingBytes(20) })
  a.send(packet, packet, packet)
  expect(b.receive()).toHaveLength(1)
  expect(onA.traces().map(kinds)).toEqual(Array(3).fill('tun-read lookup fit encap send'))
  expect(onB.traces().map(kinds)).toEqual(Array(3).fill('receive decap source-check ecn checksum merge tun-write'))
  for (const { inner } of [...onA.traces(), ...onB.traces()]) expect(inner?.bytes).toEqual(packet)
  expect(onA.traces().flatMap(outerPacketsOf)).toEqual(onB.traces().flatMap(outerPacketsOf))
})

test('datagrams of a run that is written one by one each get their own write', () => {
  const { a, b, onB } = tracedPair(enginePair({ settings: { mergeOnlyUdpFloods: true } }))
  a.send(...[72, 60].map((size) => udpPacket({ ...IPV6, payload: countingBytes(size) })))
  expect(b.receive()).toHaveLength(2)
  expect(onB.traces().map(({ steps }) => steps.at(-1).step)).toMatchObject([
    { kind: 'tun-write', packets: 1, bytes: 120 },
    { kind: 'tun-write', packets: 1, bytes: 108 },
  ])
})

test.each([1, 2, 7, 100])('batches of %i steps give the same traces, and as many packets as the counters', (size) => {
  const { a, b, onA, onB } = tracedPair()
  a.sendFromTun(stream(300), stream(3))
  a.send(icmpEcho({ destination: '10.244.9.9' }), icmpEcho())
  b.receive()
  for (const { node, steps, traces } of [onA, onB]) {
    const joiner = new StepJoiner(node, 0n)
    const joined: PacketTrace[] = []
    for (let at = 0; at < steps.length; at += size)
      joined.push(...joiner.add({ worker: 0, steps: steps.slice(at, at + size), lost: 0 }), ...joiner.tick())
    joined.push(...joiner.tick())
    expect(joined.sort((x, y) => Number(x.timeNs - y.timeNs)).map(kinds)).toEqual(traces().map(kinds))
  }
  expect(onA.traces().map(({ verdict, frames }) => `${verdict} ${frames.length}`)).toEqual([
    'sent 300',
    'sent 3',
    'dropped 0',
    'sent 1',
  ])
  expect(onB.traces().filter(({ verdict }) => verdict === 'delivered')).toHaveLength(
    b.counters.get('inbound.packets.read'),
  )
})

test('packets that are written again after the kernel refused their offloads are delivered', () => {
  const { a, b, onB } = tracedPair(enginePair({ refuseWrite: (write) => (isPlain(write) ? 0 : EINVAL) }))
  a.sendFromTun(stream(3))
  a.send(udpPacket({ payload: countingBytes(9), checksum: 'partial' }), icmpEcho())
  expect(b.receive()).toHaveLength(5)
  expect(onB.traces().map(({ verdict }) => verdict)).toEqual(Array(5).fill('delivered'))
  expect(kinds(onB.traces()[2]!)).toMatch(/merge tun-write tun-write$/)
})

test('lost records never join two packets, and are told', () => {
  const { a, onA } = tracedPair()
  a.send(icmpEcho())
  a.send(icmpEcho({ destination: '10.244.9.9' }))
  const joiner = new StepJoiner(onA.node, 0n)
  const traces = [
    ...joiner.add({ worker: 0, steps: onA.steps.slice(0, 2), lost: 0 }),
    ...joiner.add({ worker: 0, steps: onA.steps.slice(6), lost: 4 }),
    ...joiner.end(),
  ]
  expect(traces).toMatchObject([
    { verdict: 'incomplete', lostBefore: 0 },
    { reason: 'no-route', lostBefore: 4 },
  ])
  expect(stepRows(traces[1]!, 0n, false)[0]?.text).toBe('earlier steps not kept')
})
