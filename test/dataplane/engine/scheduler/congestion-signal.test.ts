// Which packets of a standing queue are marked, dropped or left alone, in both directions and both families.
import { describe, expect, test } from 'vitest'
import { crowdableBacklogs } from '../../../support/engine/crowded-backlog.ts'
import { enginePair } from '../../../support/engine/engine-pair.ts'
import { countingBytes, IPV6, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'

const ECT0 = 2
const CE = 3
const BULK = countingBytes(1200)

describe.for([
  ['outbound', 4, {}],
  ['outbound', 6, IPV6],
  ['inbound', 4, {}],
  ['inbound', 6, IPV6],
] as const)('%s, IPv%i', ([direction, , family]) => {
  /** Sends the packets while one signal is due. */
  function signalled(...packets: Uint8Array[]) {
    const { backlogs, crowd } = crowdableBacklogs()
    const { a, b } = enginePair({ backlogs, settings: { mergeTcp: false, mergeUdp: false } })
    const { counters } = direction === 'outbound' ? a : b
    // The engine then knows the flow, and would take its short way.
    a.send(packets[0]!)
    b.receive()
    crowd(direction)
    a.send(...packets)
    return {
      arrived: b.receive().map(({ packet }) => packet),
      marks: counters.get(`${direction}.congestion-marks`),
      drops: counters.dropped(direction, 'standing-queue').packets,
    }
  }

  test.for([
    ['TCP', tcpPacket],
    ['UDP', udpPacket],
  ] as const)('one packet of %s with ECN arrives with a mark', ([, build]) => {
    const withEcn = (tos: number) => build({ ...family, tos, payload: BULK })
    const sent = [ECT0, ECT0, ECT0].map(withEcn)
    expect(signalled(...sent)).toEqual({ arrived: [CE, ECT0, ECT0].map(withEcn), marks: 1, drops: 0 })
  })

  test('one packet of TCP without ECN is dropped', () => {
    const sent = [0, 1200, 2400].map((sequence) => tcpPacket({ ...family, sequence, payload: BULK }))
    expect(signalled(...sent)).toEqual({ arrived: sent.slice(1), marks: 0, drops: 1 })
  })

  test('a request, an ACK and UDP without ECN pass, and the signal waits for bulk', () => {
    const spared = [
      tcpPacket({ ...family, payload: countingBytes(100) }),
      tcpPacket(family),
      udpPacket({ ...family, payload: BULK }),
    ]
    const bulk = tcpPacket({ ...family, payload: BULK })
    expect(signalled(...spared, bulk)).toEqual({ arrived: spared, marks: 0, drops: 1 })
  })
})
