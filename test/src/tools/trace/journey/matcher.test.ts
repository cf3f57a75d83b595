// Traces of two nodes become journeys; a packet is called lost only if the receiver would have recorded it.
import { expect, test } from 'vitest'
import { JourneyMatcher } from '../../../../../src/tools/trace/journey/matcher.ts'
import { journeyVerdictText } from '../../../../../src/tools/trace/view/journey-text.ts'
import { countingBytes, IPV6, icmpEcho, superFromTun, tcpPacket } from '../../../../support/engine/packets.ts'
import { NAMES, SECOND_NS, START_NS, tracedPair } from '../../../../support/trace/traced-pair.ts'

const STREAM = superFromTun(tcpPacket({ payload: countingBytes(500), checksum: 'partial' }), 100)

test('a super-packet is delivered with all its segments, whichever node reports first', () => {
  const { a, b, onA, onB, journeys } = tracedPair()
  a.sendFromTun(STREAM)
  b.receive()
  expect(journeys()).toMatchObject([{ verdict: 'delivered', traces: { length: 6 } }])
  expect(journeys([...onB.traces(), ...onA.traces()])).toEqual(journeys())
  const [partly] = journeys([...onA.traces(), ...onB.traces().slice(2)])
  expect(journeyVerdictText(partly!, NAMES)).toBe('lost between a and b: 2 of 5 segments')
})

test('packets with one ID are told apart by their bytes', () => {
  const { a, b, onA, onB, journeys } = tracedPair()
  a.send(tcpPacket({ ...IPV6, acknowledgment: 1 }), tcpPacket({ ...IPV6, acknowledgment: 2 }))
  b.receive()
  const [first, second] = onA.traces()
  expect(first!.id).toBe(second!.id)
  const found = journeys([first!, second!, onB.traces()[1]!])
  expect(found.map(({ verdict, traces }) => [verdict, traces[0].timeNs])).toEqual([
    ['delivered', second!.timeNs],
    ['lost', first!.timeNs],
  ])
})

test('a drop on the receiver has the steps of the sender; a duplicate stands alone', () => {
  const { a, b, onA, onB, journeys } = tracedPair()
  a.send(icmpEcho({ source: '10.244.7.9' }))
  b.receive()
  const found = journeys([...onA.traces(), ...onB.traces(), ...onB.traces()])
  expect(found.map(({ reason, traces }) => [reason, traces.length])).toEqual([
    ['inner-source-spoofed', 2],
    ['inner-source-spoofed', 1],
  ])
})

test.each([
  ['was traced', {}, 'lost'],
  ['is not traced', { addresses: [] }, 'sent'],
  ['began later or lost records', { sinceNs: START_NS + 1n }, 'sent'],
  ['ended too soon', { untilNs: START_NS + SECOND_NS - 1n }, 'sent'],
  ['was stalled until the end', { stalls: [{ sinceNs: START_NS, untilNs: START_NS + 60n * SECOND_NS }] }, 'sent'],
  ['continued after a stall', { stalls: [{ sinceNs: START_NS, untilNs: START_NS + 9n * SECOND_NS }] }, 'lost'],
  ['has another filter', { selection: 'tcp' }, 'sent'],
  ['kept only drops', { selection: null }, 'sent'],
])('the verdict of a missing packet whose receiver %s', (_, receiver, verdict) => {
  const { a, onA, journeys } = tracedPair()
  a.send(icmpEcho())
  expect(journeys(onA.traces(), receiver)).toMatchObject([{ verdict }])
})

test.each([
  [100, 'lost'],
  [500, 'sent'],
])('waits for the longest delay; segments under the filter `len > %i` are %s', (bytes, verdict) => {
  const { a, onA, onB } = tracedPair()
  a.sendFromTun(STREAM)
  const matcher = new JourneyMatcher([onA.coverage, onB.coverage], 1000, [
    [0x80, 0, 0, 0],
    [0x25, 0, 1, bytes],
    [6, 0, 0, 1],
    [6, 0, 0, 0],
  ])
  expect([...matcher.add(onA.traces()[0]!), ...matcher.advance(START_NS + SECOND_NS - 1n)]).toEqual([])
  expect(matcher.advance(START_NS + SECOND_NS)).toMatchObject([{ verdict }])
})

test.each(['onA', 'onB'] as const)('a packet waits for the records of a stalled daemon: %s', (stalled) => {
  const pair = tracedPair()
  pair.a.send(icmpEcho())
  pair.b.receive()
  const matcher = new JourneyMatcher([pair.onA.coverage, pair.onB.coverage], 1000)
  const untilNs = START_NS + 9n * SECOND_NS
  pair[stalled].coverage.stalls.push({ sinceNs: START_NS, untilNs })
  matcher.add(pair[stalled === 'onA' ? 'onB' : 'onA'].traces()[0]!)
  expect(matcher.advance(untilNs)).toEqual([])
  expect(matcher.add(pair[stalled].traces()[0]!)).toMatchObject([{ verdict: 'delivered' }])
})

test('holds a bounded number of packets, and claims no loss for those that it releases early', () => {
  const { a, onA, onB } = tracedPair()
  a.send(icmpEcho())
  const [trace] = onA.traces()
  const matcher = new JourneyMatcher([onA.coverage, onB.coverage], 1000)
  const released = Array.from({ length: 20_002 }, () => matcher.add(trace!)).flat()
  expect(released.map(({ verdict }) => verdict)).toEqual(['sent', 'sent'])
})
