// Words for steps: every kind has its sentence, with the values of the step in it.
import { describe, expect, it } from 'vitest'
import { type ForwardingEntry, STEPS, type Step, type StepKind } from '../../../../../dataplane/index.ts'
import { explainGap, explainStep, stepLine, stepSentence } from '../../../../../src/tools/trace/view/step-text.ts'
import { enginePair, entryFor, NODE_B, recordSteps } from '../../../../support/engine/engine-pair.ts'
import { icmpEcho, ip, udpPacket } from '../../../../support/engine/packets.ts'

const entry: ForwardingEntry = entryFor(NODE_B)

const node = (number: number) => ({ address: ip(`192.0.2.${number}`), port: 8472 })

const EXAMPLES: { readonly [K in StepKind]: readonly [Extract<Step, { kind: K }>, string] } = {
  'tun-read': [
    { kind: 'tun-read', id: 1, at: 0, length: 9000, gsoType: 1, gsoSize: 1398, needsChecksum: true },
    '9000 bytes from the TUN, a TCPv4 super-packet to be segmented at 1398, checksum partial',
  ],
  lookup: [
    { kind: 'lookup', id: 1, destination: ip('10.244.2.3'), generation: 7, entry },
    '10.244.2.3 is behind 10.244.2.0/24 → 192.0.2.2 (VTEP 0a:00:00:00:00:02) (table generation 7)',
  ],
  fit: [{ kind: 'fit', id: 1, length: 84, mtuBytes: 1450 }, '84 bytes, the tunnel MTU is 1450'],
  segment: [
    { kind: 'segment', id: 2, parent: 1, index: 2, at: 0, headerLength: 40, payloadAt: 0, payloadLength: 60 },
    'segment 3: 100 bytes',
  ],
  checksum: [{ kind: 'checksum', id: 1, verdict: 'partial' }, 'transport checksum partial'],
  encap: [
    {
      kind: 'encap',
      id: 1,
      at: 0,
      length: 106,
      payloadAt: 0,
      payloadLength: 0,
      headerLength: 22,
      outerTos: 2,
      message: 1,
    },
    '22 bytes of tunnel header in front, outer ECN ECT(0)',
  ],
  send: [
    { kind: 'send', message: 1, ...node(2), sourcePort: 41461, packets: 3, bytes: 318, segmentSize: 106, errno: 101 },
    '3 packets, 318 bytes to 192.0.2.2:8472: failed, errno 101 (ENETUNREACH)',
  ],
  receive: [
    { kind: 'receive', datagram: 1, at: 0, length: 318, ...node(1), tos: 0, segmentSize: 106 },
    '318 bytes from 192.0.2.1:8472, a GRO batch of 106 bytes each',
  ],
  decap: [{ kind: 'decap', id: 1, datagram: 1, at: 0, length: 84 }, 'tunnel header accepted: 84 bytes inside'],
  'source-check': [
    { kind: 'source-check', id: 1, source: ip('10.244.7.9'), generation: 7, entry: null },
    'no lease covers the inner source 10.244.7.9',
  ],
  ecn: [{ kind: 'ecn', id: 1, innerBefore: 2, outer: 3, inner: 3 }, 'outer CE, inner ECT(0) → CE'],
  merge: [{ kind: 'merge', id: 2, into: 1, index: 4 }, 'coalesced into it as number 5'],
  'tun-write': [
    { kind: 'tun-write', id: 1, packets: 5, bytes: 530, gsoType: 5, gsoSize: 64, errno: 0 },
    '5 packets, 530 bytes into the TUN, a UDP super-packet to be segmented at 64',
  ],
  drop: [
    { kind: 'drop', id: 1, direction: 'outbound', reason: 'no-route', packets: 3, at: 0, length: 84 },
    '3 packets dropped: no-route',
  ],
  'icmp-answer': [
    { kind: 'icmp-answer', id: 1, to: ip('10.244.1.2'), type: 3, code: 4, suppressed: false, at: 0, length: 56 },
    'ICMP type 3 code 4 to 10.244.1.2',
  ],
}

describe('a step in words', () => {
  it.each(Object.keys(STEPS) as StepKind[])('says what happened: %s', (kind) => {
    const [step, sentence] = EXAMPLES[kind]
    const { number } = STEPS[kind]
    expect(stepSentence(step)).toBe(sentence)
    expect(stepLine(explainStep(step))).toBe(`${number === 0 ? ' ' : number} ${kind.padEnd(12)} ${sentence}`)
  })

  it.each([
    [1, 'TCPv4'],
    [0x81, 'TCPv4'],
    [4, 'TCPv6'],
    [5, 'UDP'],
    [9, 'type 9'],
  ])('names the kind of a super-packet: %i', (gsoType, name) => {
    const write: Step = { kind: 'tun-write', id: 1, packets: 1, bytes: 1500, gsoType, gsoSize: 1398, errno: 0 }
    expect(stepLine(explainStep(write))).toContain(
      ` 1 packet, 1500 bytes into the TUN, a ${name} super-packet to be segmented at 1398`,
    )
  })

  it.each([
    ['ICMP', icmpEcho(), 'strict'],
    ['UDP with a partial checksum', udpPacket({ payload: new Uint8Array(8), checksum: 'partial' }), 'strict'],
    ['UDP without source check', udpPacket({ checksum: 'unused' }), 'off'],
  ] as const)('leaves no number out: %s', (_, packet, sourceCheck) => {
    const { a, b } = enginePair({ settings: { sourceCheck } })
    const traced = { outbound: recordSteps(a), inbound: recordSteps(b) }
    a.send(packet)
    b.receive()
    for (const direction of ['outbound', 'inbound'] as const) {
      const lines = traced[direction].flatMap((step, index, steps) => [
        ...explainGap(direction, steps[index - 1] ?? step, step),
        explainStep(step),
      ])
      expect(lines.map((line) => stepLine(line)[0]).join('')).toBe('1234567')
    }
  })

  it('counts no header bytes for udp and ipip, which have none', () => {
    const bare = { ...EXAMPLES.encap[0], headerLength: 0 }
    expect(stepSentence(bare)).toBe('no tunnel header, only the outer ones, outer ECN ECT(0)')
  })

  it('says that no lease covers a destination', () => {
    const miss: Step = { kind: 'lookup', id: 1, destination: ip('10.244.9.7'), generation: 3, entry: null }
    expect(explainStep(miss).text).toContain('no lease covers 10.244.9.7')
  })
})
