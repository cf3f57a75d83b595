// countIdenticalHeaders against its reference implementation: GRO batches of every kind that may be coalesced, unchanged,
// and with a byte or a field of some frame changed, checksums corrected or not.
import { describe, expect, it } from 'vitest'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import * as udp from '../../../dataplane/wire/udp.ts'
import { identicalHeadersReference } from '../../support/engine/identical-headers-reference.ts'
import {
  countingBytes,
  IPV6,
  type TcpOptions,
  tcpPacket,
  transportOf,
  udpPacket,
  viewOf,
} from '../../support/engine/packets.ts'
import { withChecksums } from '../../support/engine/resplit.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'

const memory = new PacketMemory(1 << 20)
const reference = identicalHeadersReference(memory)
const base = memory.reserve(1 << 18)

interface Batch {
  readonly frames: readonly Uint8Array[]
  readonly ipAt: number
  readonly ipBytes: number
  readonly headerBytes: number
  readonly length: number
}

const KINDS: readonly TcpOptions[] = [
  {},
  { fragmentWord: 0 },
  { tos: 2, ttl: 1 },
  { tcpOptions: countingBytes(12) },
  { tcpOptions: countingBytes(40) },
  IPV6,
  { ...IPV6, tos: 3, tcpOptions: countingBytes(12) },
]

/** Frames that follow each other in every respect; `ipAt` bytes in front of each packet, `padding` behind it. */
function batchOf(
  options: TcpOptions,
  isTcp: boolean,
  frames: number,
  ipAt: number,
  padding: number,
  bytes: number,
): Batch {
  const first = { sequence: 0xffff_ff00, identification: 0xfffe, ...options }
  const packets = Array.from({ length: frames }, (_, index) => {
    const next = {
      ...first,
      identification: (first.identification + index) & 0xffff,
      payload: countingBytes(bytes, index),
    }
    return isTcp ? tcpPacket({ ...next, sequence: (first.sequence + index * bytes) >>> 0 }) : udpPacket(next)
  })
  const { ipBytes } = transportOf(packets[0]!)
  const transportBytes = isTcp ? tcp.getHeaderBytes(viewOf(packets[0]!), ipBytes) : 8
  const wrapped = packets.map((packet) => {
    const frame = new Uint8Array(ipAt + packet.length + padding)
    frame.set(countingBytes(ipAt))
    frame.set(packet, ipAt)
    return frame
  })
  return { frames: wrapped, ipAt, ipBytes, headerBytes: ipBytes + transportBytes, length: packets[0]!.length }
}

/** The count, after a comparison with the reference implementation. */
function countOf({ frames, ipAt, ipBytes, headerBytes, length }: Batch, offset = 0): number {
  const stride = frames[0]!.length
  for (const [index, frame] of frames.entries()) memory.bytes.set(frame, base + offset + index * stride)
  const facts = [base + offset, stride, frames.length - 1, ipAt, ipBytes, headerBytes, length] as const
  const count = memory.countIdenticalHeaders(...facts)
  expect(count, Buffer.concat(frames).toString('hex')).toBe(reference(...facts))
  return count
}

const EVERY = KINDS.flatMap((options) => [true, false].map((isTcp) => ({ options, isTcp })))

describe('frames of a GRO batch', () => {
  it.each(EVERY)('are identical when they follow each other: $options, TCP $isTcp', ({ options, isTcp }) => {
    for (const [ipAt, padding] of [
      [22, 0],
      [22, 6],
      [0, 0],
    ] as const) {
      for (const bytes of [1, 2, 63, 64, 65, 1000]) {
        expect(countOf(batchOf(options, isTcp, 5, ipAt, padding, bytes), bytes % 7)).toBe(4)
      }
    }
  })

  it('are not counted behind a single frame', () => {
    expect(countOf(batchOf({}, false, 1, 22, 0, 64))).toBe(0)
  })

  it.each(EVERY)('end before one with any byte changed: $options, TCP $isTcp', ({ options, isTcp }) => {
    const batch = batchOf(options, isTcp, 3, 22, 4, 33)
    for (let at = 0; at < batch.ipAt + batch.length; at++) {
      for (const change of [0x01, 0x80, 0xff]) {
        const frames = batch.frames.map((frame) => frame.slice())
        frames[2]![at]! ^= change
        expect(countOf({ ...batch, frames }), `byte ${at}`).toBe(1)
      }
    }
    const frames = batch.frames.map((frame) => frame.slice())
    frames[2]!.fill(0x5a, batch.ipAt + batch.length)
    expect(countOf({ ...batch, frames }), 'padding').toBe(2)
  })

  it.each(EVERY)('may differ where the reference allows it: $options, TCP $isTcp', ({ options, isTcp }) => {
    const random = seededRandom(5)
    const batch = batchOf(options, isTcp, 4, 22, 0, 40)
    const seen = new Set<number>()
    for (let headerByte = 0; headerByte < batch.headerBytes; headerByte++) {
      const frames = batch.frames.map((frame) => frame.slice())
      const changed = frames[2]!
      changed[batch.ipAt + headerByte]! ^= 1 + Math.floor(random() * 255)
      const isWhole = headerByte !== 0 && headerByte !== 9 && headerByte !== 6
      if (isWhole) changed.set(withChecksums(changed.slice(batch.ipAt)).subarray(0, batch.length), batch.ipAt)
      seen.add(countOf({ ...batch, frames }))
    }
    // 3: only what may differ was changed, or the checksum corrected.
    expect([...seen].sort()).toEqual([1, 3])
  })

  it('end before a UDP datagram without a checksum, and before one with a partial one', () => {
    for (const checksum of ['unused', 'partial'] as const) {
      const batch = batchOf({}, false, 3, 22, 0, 64)
      const other = udpPacket({ payload: countingBytes(64, 2), checksum })
      const { frames } = batch
      frames[2]!.set(other, batch.ipAt)
      expect(countOf({ ...batch, frames })).toBe(1)
    }
  })

  it('end before a UDP datagram without a checksum, also when its sum is zero', () => {
    const batch = batchOf({}, false, 3, 22, 0, 64)
    const { frames } = batch
    const field = batch.ipAt + batch.ipBytes + udp.CHECKSUM_OFFSET
    const view = viewOf(frames[2]!)
    const last = frames[2]!.length - 2
    view.setUint16(last, 0)
    frames[2]!.set(withChecksums(frames[2]!.slice(batch.ipAt)), batch.ipAt)
    view.setUint16(last, view.getUint16(field))
    view.setUint16(field, 0xffff)
    expect(countOf({ ...batch, frames })).toBe(2)
    view.setUint16(field, 0)
    expect(countOf({ ...batch, frames })).toBe(1)
  })

  it.each([{}, IPV6])('end before one whose addresses are exchanged, which no sum shows: %j', (options) => {
    const batch = batchOf(options, false, 3, 22, 0, 64)
    const { frames } = batch
    const source = batch.ipAt + (batch.ipBytes === 20 ? 12 : 8)
    const width = batch.ipBytes === 20 ? 4 : 16
    const addresses = batch.frames[2]!.slice(source, source + 2 * width)
    frames[2]!.set(addresses.subarray(width), source)
    frames[2]!.set(addresses.subarray(0, width), source + width)
    expect(countOf({ ...batch, frames })).toBe(1)
  })

  it('end before an identification that does not follow, without DF', () => {
    const batch = batchOf({ fragmentWord: 0 }, false, 3, 22, 0, 64)
    const { frames } = batch
    const view = viewOf(frames[2]!)
    ipv4.setIdentification(view, batch.ipAt, 5)
    ipv4.setChecksum(view, batch.ipAt, 0)
    frames[2]!.set(withChecksums(frames[2]!.slice(batch.ipAt)), batch.ipAt)
    expect(countOf({ ...batch, frames })).toBe(1)
  })
})
