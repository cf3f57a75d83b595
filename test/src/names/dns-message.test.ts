// Which messages count as queries, and what a response keeps when it is too long.
import { DNSSEC_OK, decode, encode, type OptAnswer, type Packet } from 'dns-packet'
import { expect, test } from 'vitest'
import { addressRecords, CODES, newQuery, parseQuery, responseTo } from '../../../src/names/dns-message.ts'

const QUESTION = { name: 'Web.Shop.One.internal', type: 'A' } as const
const PLAIN = encode({ type: 'query', id: 7, questions: [QUESTION] })

test.each<[string, Packet]>([
  ['a response', { type: 'response', questions: [QUESTION] }],
  ['an update', { type: 'query', flags: 5 << 11, questions: [QUESTION] }],
  ['no question', { type: 'query' }],
  ['two questions', { type: 'query', questions: [QUESTION, QUESTION] }],
])('%s is no query', (_, packet) => {
  expect(parseQuery(encode(packet), false)).toBeNull()
})

test('a query that is cut short is none', () => {
  for (const length of PLAIN.keys()) expect(parseQuery(PLAIN.subarray(0, length), false)).toBeNull()
})

test.each([
  ['UDP', PLAIN, false, 512, true],
  ['UDP with EDNS', newQuery(QUESTION.name, 'A'), false, 1232, true],
  ['TCP', PLAIN, true, 65_535, false],
])('a long response over %s fits, and repeats the case of the question', (_, bytes, isOverTcp, limit, isTruncated) => {
  const query = parseQuery(bytes, isOverTcp)!
  const addresses = ['fd00::1', ...Array.from({ length: 60 }, (_, index) => `10.244.1.${index}`)]
  const response = responseTo(query, CODES.ok, addressRecords(query, addresses))
  const { questions, answers, flag_tc } = decode(response)
  expect(query.name).toBe('web.shop.one.internal')
  expect(questions).toMatchObject([QUESTION])
  expect(flag_tc).toBe(isTruncated)
  expect(response.length).toBeLessThanOrEqual(limit)
  expect(answers!.length).toBeGreaterThanOrEqual(isTruncated ? 10 : 60)
  expect(answers!.every(({ type }) => type === 'A')).toBe(true)
})

test.each([
  ['no flag', {}, { flag_do: false, extendedRcode: 0 }, 1],
  ['the DO bit and an unknown flag', { flags: DNSSEC_OK | 1 }, { flags: DNSSEC_OK, extendedRcode: 0 }, 1],
  ['version 1', { ednsVersion: 1 }, { ednsVersion: 0, extendedRcode: 1 }, 0],
])('the response to EDNS with %s', (_, fields, expected, records) => {
  const additionals = [{ type: 'OPT', name: '.', ...fields } as OptAnswer]
  const query = parseQuery(encode({ type: 'query', questions: [QUESTION], additionals }), false)!
  const response = decode(responseTo(query, CODES.ok, addressRecords(query, ['10.244.1.2'])))
  expect(response).toMatchObject({ rcode: 'NOERROR', additionals: [expected] })
  expect(response.answers).toHaveLength(records)
})
