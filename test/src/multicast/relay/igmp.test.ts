// IGMP reports, against messages that are built here from RFC 3376.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { finish, sumWords } from '../../../../dataplane/wire/internet-checksum.ts'
import { generalQuery, reportedGroups } from '../../../../src/multicast/relay/igmp.ts'

const word = (value: number) => [value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255]
const address = fc.integer({ min: 0, max: 0xffff_ffff })
const record = fc.record({
  type: fc.integer({ min: 0, max: 8 }),
  group: address,
  sources: fc.array(address, { maxLength: 3 }),
  auxiliary: fc.array(address, { maxLength: 2 }),
})
type Records = { type: number; group: number; sources: number[]; auxiliary: number[] }[]

function sealed(bytes: ArrayLike<number>): Uint8Array {
  const message = Uint8Array.from(bytes)
  if (message.length < 4) return message
  message.fill(0, 2, 4)
  new DataView(message.buffer).setUint16(2, finish(sumWords(message, 0, message.length)))
  return message
}

function report(records: Records): Uint8Array {
  const bodies = records.flatMap(({ type, group, sources, auxiliary }) => [
    ...[type, auxiliary.length, 0, sources.length],
    ...[group, ...sources, ...auxiliary].flatMap(word),
  ])
  return sealed([0x22, 0, 0, 0, 0, 0, 0, records.length, ...bodies])
}

test.for([
  ['a report of version 2', sealed([0x16, 0, 0, 0, 239, 1, 2, 3]), [0xef01_0203]],
  ['a leave of version 2', sealed([0x17, 0, 0, 0, 239, 1, 2, 3]), []],
  ['a query', sealed([0x11, 10, 0, 0, 239, 1, 2, 3]), []],
  ['a wrong checksum', Uint8Array.of(0x16, 0, 0, 0, 239, 1, 2, 3), []],
  ['a join of version 3', report([{ type: 4, group: 0xef01_0203, sources: [], auxiliary: [] }]), [0xef01_0203]],
  ['a leave of version 3', report([{ type: 3, group: 0xef01_0203, sources: [], auxiliary: [] }]), []],
  ['a blocked source', report([{ type: 6, group: 0xef01_0203, sources: [1], auxiliary: [] }]), []],
] as const)('%s', ([, message, groups]) => {
  expect(reportedGroups(message)).toEqual(groups)
})

test('a report of version 3 yields the groups of which it wants a source', () => {
  fc.assert(
    fc.property(fc.array(record, { maxLength: 6 }), (records) => {
      const wanted = records.filter(({ type, sources }) =>
        sources.length > 0 ? type >= 1 && type <= 5 : type === 2 || type === 4,
      )
      expect(reportedGroups(report(records))).toEqual(wanted.map(({ group }) => group))
    }),
  )
})

test('a truncated report yields nothing, even with a right checksum', () => {
  fc.assert(
    fc.property(fc.array(record, { minLength: 1, maxLength: 3 }), (records) => {
      const whole = report(records)
      for (let length = 0; length < whole.length; length++)
        expect(reportedGroups(sealed(whole.slice(0, length)))).toEqual([])
    }),
  )
})

test('foreign bytes yield at most the groups that they have room for', () => {
  fc.assert(
    fc.property(fc.constantFrom(0x16, 0x22, 0x11, 0x45), fc.uint8Array({ maxLength: 80 }), (type, rest) => {
      const message = sealed([type, ...rest])
      expect(reportedGroups(message).length).toBeLessThanOrEqual(message.length / 8)
    }),
  )
})

test('a general query has the router alert, TTL 1 and both checksums', () => {
  expect(Buffer.from(generalQuery(0x0af4_0101, 500, 2000)).toString('hex')).toBe(
    '46000024000000000102' + '38de' + '0af40101e0000001' + '94040000' + '1105ecf80000000002020000',
  )
})
