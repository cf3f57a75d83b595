// Decrementing the TTL or hop limit, with the checksum updated; a packet without a hop left stays unchanged.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { InnerPacket } from '../../../../dataplane/engine/inner/inner-packet.ts'
import { decrementTtl } from '../../../../dataplane/engine/inner/ttl.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import * as ipv4 from '../../../../dataplane/wire/ipv4.ts'
import { IPV6, udpPacket, viewOf } from '../../../support/engine/packets.ts'

const memory = new PacketMemory(1 << 16)
const at = memory.reserve(2048)

/** The packet after one hop, and whether it may be forwarded. */
function afterHop(packet: Uint8Array): { readonly forwarded: boolean; readonly packet: Uint8Array } {
  memory.bytes.set(packet, at)
  const inner = new InnerPacket()
  expect(inner.read(memory.view, at, packet.length)).toBeNull()
  const forwarded = decrementTtl(memory, inner)
  return { forwarded, packet: memory.bytes.slice(at, at + packet.length) }
}

describe('a hop', () => {
  const options = fc.record({
    ttl: fc.integer({ min: 2, max: 255 }),
    identification: fc.nat(0xffff),
    tos: fc.nat(255),
    options: fc.integer({ min: 0, max: 10 }).map((words) => new Uint8Array(words * 4).fill(1)),
  })

  it('decrements the TTL, and the checksum equals a full computation', () => {
    fc.assert(
      fc.property(options, (given) => {
        const { forwarded, packet } = afterHop(udpPacket(given))
        expect(forwarded).toBe(true)
        expect(packet).toEqual(udpPacket({ ...given, ttl: given.ttl - 1 }))
      }),
    )
  })

  it('leaves a correct checksum for every value, also around the carry', () => {
    for (let identification = 0; identification < 0x10000; identification += 5) {
      const packet = udpPacket({ identification })
      const expected = udpPacket({ identification, ttl: 62 })
      if (Buffer.compare(afterHop(packet).packet, expected) !== 0) expect.fail(`identification ${identification}`)
    }
  })

  it('leaves a damaged checksum damaged', () => {
    const damaged = udpPacket()
    ipv4.setChecksum(viewOf(damaged), 0, ipv4.getChecksum(viewOf(damaged), 0) ^ 1)
    const { packet } = afterHop(damaged)
    expect(ipv4.getChecksum(viewOf(packet), 0)).not.toBe(ipv4.getChecksum(viewOf(udpPacket({ ttl: 62 })), 0))
  })

  it('decrements the hop limit and changes nothing else', () => {
    for (let ttl = 2; ttl < 256; ttl++) {
      expect(afterHop(udpPacket({ ...IPV6, ttl }))).toEqual({
        forwarded: true,
        packet: udpPacket({ ...IPV6, ttl: ttl - 1 }),
      })
    }
  })

  it.each([0, 1])('is refused at %i: the packet stays unchanged', (ttl) => {
    for (const packet of [udpPacket({ ttl }), udpPacket({ ...IPV6, ttl })]) {
      expect(afterHop(packet)).toEqual({ forwarded: false, packet })
    }
  })
})
