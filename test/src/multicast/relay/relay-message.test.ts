// The datagrams between multicast relays.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { emitAnnouncement, holdsPacket, parseAnnouncement } from '../../../../src/multicast/relay/relay-message.ts'

const announcement = fc.record(
  {
    groups: fc.array(fc.integer(), { maxLength: 256 }),
    wantsResponse: fc.boolean(),
    isStopping: fc.boolean(),
    isDeaf: fc.boolean(),
    isResponse: fc.boolean(),
  },
  { noNullPrototype: true },
)
const viewOf = (bytes: ArrayLike<number>) => new DataView(Uint8Array.from(bytes).buffer)
const parse = (bytes: ArrayLike<number>) => parseAnnouncement(viewOf(bytes), 0, bytes.length)

test('an announcement has the bytes that the manual describes', () => {
  const bytes = emitAnnouncement({ groups: [0xefff_0001 | 0], wantsResponse: true, isStopping: false })
  expect([...bytes]).toEqual([1, 2, 0, 1, 239, 255, 0, 1])
  expect(parse([1, 2, 0xff, 0xf6])).toEqual({
    groups: [],
    wantsResponse: false,
    isStopping: true,
    isDeaf: true,
    isResponse: false,
  })
  expect([...emitAnnouncement({ groups: [], isResponse: true })]).toEqual([1, 2, 0, 8])
})

test('an announcement is read as it was written', () => {
  fc.assert(fc.property(announcement, (written) => void expect(parse(emitAnnouncement(written))).toEqual(written)))
})

test('an announcement that ends within its header or a group is refused', () => {
  fc.assert(
    fc.property(announcement, (written) => {
      const whole = emitAnnouncement(written)
      for (const length of [0, 1, 2, 3, whole.length - 1, whole.length - 3])
        expect(parse(whole.slice(0, length))).toBeNull()
    }),
  )
})

test('more groups than a node may have are refused', () => {
  expect(parse(emitAnnouncement({ groups: Array(257).fill(1), wantsResponse: false, isStopping: false }))).toBeNull()
})

test('foreign bytes count only with version 1 and a known type', () => {
  const small = fc.integer({ min: 0, max: 3 })
  fc.assert(
    fc.property(small, small, fc.uint8Array({ maxLength: 40 }), (version, type, rest) => {
      const bytes = [version, type, ...rest]
      expect(holdsPacket(viewOf(bytes), 0, bytes.length)).toBe(version === 1 && type === 1 && bytes.length >= 4)
      expect(parse(bytes) !== null).toBe(version === 1 && type === 2 && bytes.length % 4 === 0)
    }),
  )
})
