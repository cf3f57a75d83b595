// Congestion bits outbound; inbound they are tested in inbound.test.ts.
import { describe, expect, it } from 'vitest'
import { encapsulateEcn } from '../../../../dataplane/engine/inner/ecn.ts'
import { packetsIn } from '../../../support/engine/engine-pair.ts'
import { countingBytes, IPV6, superFromTun, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'
import { tappedPair } from '../../../support/engine/underlay-tap.ts'

const EXPECTED = [0, 1, 2, 2]

describe('the outer TOS', () => {
  it('carries the inner congestion bits, CE as ECT(0), and never the DSCP', () => {
    for (let tos = 0; tos < 256; tos++) expect(encapsulateEcn(tos)).toBe(EXPECTED[tos & 3])
  })

  it.each([0, 1, 2, 3])('is set on what is sent: inner %i', (ecn) => {
    const { a, tap } = tappedPair()
    a.send(udpPacket({ tos: 0xb8 | ecn }))
    a.sendFromTun(superFromTun(tcpPacket({ tos: 0xb8 | ecn, payload: countingBytes(300), checksum: 'partial' }), 100))
    const over = { ...IPV6, tos: 0xb8 | ecn }
    a.send(udpPacket(over))
    a.sendFromTun(superFromTun(tcpPacket({ ...over, payload: countingBytes(300), checksum: 'partial' }), 100))
    expect(tap.messages.map(({ tos }) => tos)).toEqual(Array(4).fill(EXPECTED[ecn]))
  })

  it('leaves the inner bits unchanged from node to node', () => {
    const { a, b } = tappedPair()
    for (let tos = 0; tos < 256; tos++) {
      const packets = [udpPacket({ tos }), udpPacket({ ...IPV6, tos })]
      a.send(...packets)
      expect(packetsIn(b.receive())).toEqual(packets)
    }
  })
})
