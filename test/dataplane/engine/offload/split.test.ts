// The parts of a super-packet against super-packets that are built whole from the same payload.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { InnerPacket } from '../../../../dataplane/engine/inner/inner-packet.ts'
import { copySegments } from '../../../../dataplane/engine/offload/split.ts'
import { PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'
import { FLAG_ACK, FLAG_CWR, FLAG_FIN, FLAG_PSH } from '../../../../dataplane/wire/tcp.ts'
import { HEADER_LEN } from '../../../../dataplane/wire/virtio-net.ts'
import {
  countingBytes,
  IPV6,
  PADDING_HEADER,
  superFromTun,
  tcpPacket,
  udpPacket,
} from '../../../support/engine/packets.ts'

const memory = new PacketMemory(4 * 65_536)
const FROM = memory.reserve(70_000)
const TO = memory.reserve(70_000)

const superPackets = fc.record({
  build: fc.constantFrom(tcpPacket, udpPacket),
  path: fc.constantFrom({}, IPV6, { ...IPV6, extensions: [PADDING_HEADER] }),
  gsoSize: fc.integer({ min: 1, max: 1400 }),
  bytes: fc.integer({ min: 1, max: 60_000 }),
  sequence: fc.constantFrom(1, 2 ** 32 - 2000),
  identification: fc.constantFrom(1, 0xfffe),
})

test('a part equals the super-packet that a pod would have sent for its segments', () => {
  fc.assert(
    fc.property(superPackets, fc.nat(), fc.nat(), ({ build, path, gsoSize, bytes, sequence, identification }, a, b) => {
      const payload = countingBytes(bytes)
      const segments = Math.ceil(bytes / gsoSize)
      const first = a % segments
      const count = 1 + (b % (segments - first))
      const partOf = (from, to) => {
        const options = {
          ...path,
          payload: payload.subarray(from * gsoSize, to * gsoSize),
          sequence: (sequence + from * gsoSize) >>> 0,
          identification: (identification + from) & 0xffff,
          flags: FLAG_ACK | (from === 0 ? FLAG_CWR : 0) | (to === segments ? FLAG_PSH | FLAG_FIN : 0),
          checksum: 'partial',
        }
        return superFromTun(build(options), gsoSize)
      }

      const whole = partOf(0, segments)
      memory.bytes.set(whole, FROM)
      const packet = new InnerPacket()
      packet.read(memory.view, FROM + HEADER_LEN, whole.length - HEADER_LEN)
      const length = copySegments(memory, packet, first, count, TO + HEADER_LEN)
      expect(
        Buffer.from(memory.bytes.subarray(TO, TO + HEADER_LEN + length)).equals(partOf(first, first + count)),
      ).toBe(true)
    }),
  )
})
