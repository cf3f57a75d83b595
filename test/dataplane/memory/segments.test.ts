// The functions that take a whole super-packet or GRO batch in one call, against the code that takes one packet.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { flowHashOf } from '../../../dataplane/engine/inner/flow-hasher.ts'
import { InnerPacket } from '../../../dataplane/engine/inner/inner-packet.ts'
import { Segmenter } from '../../../dataplane/engine/offload/segment.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { FAMILIES } from '../../support/engine/families.ts'
import { countingBytes } from '../../support/engine/packets.ts'

const memory = new PacketMemory(1 << 20)
const [source, inOneCall, oneByOne] = [1, 2, 3].map(() => memory.reserve(1 << 17))

function parse(at, length) {
  const packet = new InnerPacket()
  return packet.read(memory.view, at, length) === null ? packet : null
}

describe.each(FAMILIES)('$name', ({ tcpPacket, udpPacket, withOptions }) => {
  const kinds = fc.constantFrom(tcpPacket, udpPacket)

  test.for([0, 22])(
    'buildSegments builds in one call what it builds one by one, behind %i bytes of tunnel header',
    (encapBytes) => {
      const tunnel = memory.reserve(encapBytes)
      memory.bytes.set(countingBytes(encapBytes), tunnel)
      const headers = fc.record({
        sequence: fc.integer({ min: 2 ** 32 - 70_000, max: 2 ** 32 - 1 }),
        identification: fc.integer({ min: 0xffc0, max: 0xffff }),
        flags: fc.nat(255),
        tcpOptions: fc.nat(10).map((words) => countingBytes(4 * words)),
      })
      const sizes = fc.tuple(fc.integer({ min: 1, max: 1400 }), fc.integer({ min: 4, max: 45 }))
      const compare = (packetOf, header, options, [gsoSize, count]) => {
        const bytes = packetOf({ ...header, ...options, payload: countingBytes(gsoSize * count), checksum: 'partial' })
        memory.bytes.set(bytes, source)
        const packet = parse(source, bytes.length)
        const segmenter = new Segmenter(memory, packet, tunnel, encapBytes)
        segmenter.begin(gsoSize)
        const stride = encapBytes + packet.headerBytes + gsoSize
        for (let index = 0; index < count; index++) segmenter.build(index, 1, oneByOne + index * stride)
        segmenter.build(0, 1 + segmenter.similarAfter(0), inOneCall)
        const framesAt = (at) => memory.bytes.subarray(at, at + count * stride)
        expect(Buffer.compare(framesAt(inOneCall), framesAt(oneByOne))).toBe(0)
      }
      fc.assert(fc.property(kinds, headers, fc.constantFrom({}, withOptions), sizes, compare))
    },
  )

  test('buildSegments writes no UDP checksum of zero', () => {
    const single = udpPacket({ payload: new Uint8Array(2) })
    // A payload that equals the checksum of an empty one makes the checksum zero.
    const bytes = udpPacket({ payload: Buffer.alloc(8, single.subarray(-4, -2)) })
    memory.bytes.set(bytes, source)
    const segmenter = new Segmenter(memory, parse(source, bytes.length))
    segmenter.begin(2)
    const at = memory.reserve(2 * single.length)
    segmenter.build(1, 2, at)
    expect(memory.view.getUint16(at + 2 * single.length - 4)).toBe(0xffff)
  })

  test.for([
    ['TCP', tcpPacket, {}],
    ['UDP', udpPacket, {}],
    ['TCP with IP options', tcpPacket, withOptions],
  ])(
    'countSameFlow passes a flow of %s, and stops at each changed bit that gives another hash',
    ([, packetOf, options]) => {
      const packets = [0, 1, 2, 3].map((index) =>
        packetOf({ ...options, identification: index, payload: countingBytes(9, index) }),
      )
      const stride = packets[0].length
      memory.bytes.set(Buffer.concat(packets), source)
      const first = parse(source, stride)
      const count = () => memory.countSameFlow(source, stride, 3, first.ipBytes)
      expect(count()).toBe(3)
      const third = source + 2 * stride
      for (let bit = 0; bit < 8 * stride; bit++) {
        memory.bytes.set(packets[2], third)
        memory.bytes[third + (bit >> 3)] ^= 1 << (bit & 7)
        const changed = parse(third, stride)
        const isSameFlow = changed !== null && flowHashOf(memory.view, changed) === flowHashOf(memory.view, first)
        if (!isSameFlow) expect(count(), `bit ${bit}`).toBe(1)
      }
    },
  )
})
