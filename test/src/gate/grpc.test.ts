// The parser of the gate, with random input.
import { Readable } from 'node:stream'
import fc from 'fast-check'
import protobuf from 'protobufjs'
import { expect, test } from 'vitest'
import { MAX_MESSAGE_BYTES, Refusal, readMessages } from '../../../src/gate/grpc.ts'
import { checkCall, type Rights } from '../../../src/gate/rights.ts'
import { parseLeaseValue } from '../../../src/model/lease/flannel-json.ts'
import {
  anyRequest,
  bytesOf,
  type Fields,
  fieldsOf,
  type Method,
  method,
  NODE_METHODS,
  partsOf,
  type Vocabulary,
  withPrefix,
} from '../../support/gate/etcd-api.ts'
import { HOST, HOST_USER, LEASE_VALUE, OTHER_LEASE, OWN_LEASE, OWN_NAME, TOKEN } from '../../support/gate/rights.ts'
import { rounds } from '../../support/seed.ts'

const WORDS: Vocabulary = {
  ownKeys: [OWN_LEASE, OWN_NAME],
  otherKeys: [OTHER_LEASE, '/flannelette/tokens/a', ...HOST.readable.flatMap(({ from, to }) => [from, to ?? from])],
  values: [LEASE_VALUE, LEASE_VALUE, '', '{', '{"PublicIP":7}', '\xff', '['.repeat(5000)],
  texts: [HOST_USER, HOST_USER, 'root', 'password', '', '\0'],
  ids: ['0', '7587869725112233445'],
}

/** Returns a field of the wire type LEN. */
function field(number: number, payload: Uint8Array): Buffer {
  const writer = protobuf.Writer.create().uint32(number * 8 + 2)
  return Buffer.from(writer.bytes(payload).finish())
}

function anyBytes({ request }: Method): fc.Arbitrary<Buffer> {
  const valid = anyRequest(request, WORDS).map((fields) => bytesOf(request, fields))
  const random = fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes))
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 })
  const mutated = fc.tuple(valid, edits).map(([bytes, changes]) => {
    for (const [at, byte] of changes) bytes[at % bytes.length] = byte
    return bytes
  })
  const cut = fc.tuple(valid, fc.nat()).map(([bytes, at]) => bytes.subarray(0, at % bytes.length))
  const further = fc.tuple(fc.integer({ min: 1, max: 70 }), fc.oneof(valid, random)).map((parts) => field(...parts))
  // Two messages in a row are one, with repeated fields.
  const joined = fc.tuple(valid, fc.oneof(valid, further)).map((parts) => Buffer.concat(parts))
  return fc.oneof(valid, valid, random, mutated, cut, joined)
}

/** Returns what etcd gets; `null` after a refusal. */
function passed({ path, request }: Method, bytes: Buffer, rights: Rights): Fields | null {
  let message: Buffer
  try {
    message = checkCall(path, bytes, rights).message
  } catch (error) {
    if (error instanceof Refusal) return null
    throw error
  }
  const fields = fieldsOf(request, message.subarray(5))
  // So the message has no unknown or repeated field, on which two decoders could differ.
  expect(withPrefix(bytesOf(request, fields)).equals(message)).toBe(true)
  expect(request.verify(request.decode(message.subarray(5)))).toBeNull()
  // To etcd, an empty field of bytes is not an absent one.
  expect(partsOf(fields).flatMap(([, part]) => Object.values(part))).not.toContainEqual(Buffer.alloc(0))
  return fields
}

function mayRead({ key = Buffer.alloc(0), range_end: end }: Fields): boolean {
  const afterKey = Buffer.concat([key, Buffer.of(0)])
  if (end?.equals(Buffer.of(0))) return false
  return HOST.readable.some(
    ({ from, to }) =>
      key.compare(Buffer.from(from)) >= 0 &&
      (end?.length > 0 ? end : afterKey).compare(Buffer.from(to ?? `${from}\0`)) <= 0,
  )
}

const OPERATIONS: Fields = { Range: 'request_range', Put: 'request_put', DeleteRange: 'request_delete_range' }

function expectAllowed(called: Method, request: Fields, { host }: Rights): void {
  for (const [name, part] of partsOf(request, OPERATIONS[called.name])) {
    expect(name).not.toBe('request_txn')
    if (['request_range', 'compare', 'create_request'].includes(name)) expect(part).toSatisfy(mayRead)
    if (name !== 'request_put' && name !== 'request_delete_range') continue
    expect(host === null ? [] : WORDS.ownKeys).toContain(String(part.key))
    expect(part.range_end?.length ?? 0).toBe(0)
    if (name === 'request_put' && String(part.key) === OWN_LEASE) parseLeaseValue(String(part.value))
  }
  if (called.name === 'Authenticate') expect(request.name).toBe(host?.user)
}

test.each(NODE_METHODS)('refuses any bytes for $name, or passes on only what is allowed', (called) => {
  let passes = 0
  const property = fc.property(anyBytes(called), (bytes) => {
    for (const rights of [HOST, TOKEN]) {
      const request = passed(called, bytes, rights)
      if (request === null) continue
      passes++
      expectAllowed(called, request, rights)
    }
  })
  fc.assert(property, { numRuns: rounds(1200) })
  expect(passes).toBeGreaterThan(10)
})

test('drops an unknown field, and checks the last of a repeated one', () => {
  const [own, other] = [field(1, Buffer.from(OWN_NAME)), field(1, Buffer.from(OTHER_LEASE))]
  const sent = Buffer.concat([other, own, field(99, other)])
  expect(checkCall(method('DeleteRange').path, sent, HOST).message).toEqual(withPrefix(own))
  expect(passed(method('DeleteRange'), Buffer.concat([own, other]), HOST)).toBeNull()
})

test('refuses transactions and groups that are nested as deeply as a message allows', () => {
  let nested: Buffer = Buffer.alloc(0)
  while (nested.length < MAX_MESSAGE_BYTES / 4) nested = field(2, field(4, nested))
  expect(passed(method('Txn'), nested, HOST)).toBeNull()
  const startOfGroup = 15 * 8 + 3
  expect(passed(method('Txn'), Buffer.alloc(MAX_MESSAGE_BYTES, startOfGroup), HOST)).toBeNull()
})

test('keeps all 64 bits of the ID of an etcd lease', () => {
  const property = fc.property(fc.bigInt({ min: 2n ** 53n, max: 2n ** 63n - 1n }), (id) => {
    // The library that the gate uses must not write the expected bytes too.
    const groups = Array.from({ length: Math.ceil(id.toString(2).length / 7) }, (_, at) => id >> BigInt(7 * at))
    const varint = groups.map((rest) => Number(rest & 127n) + (rest > 127n ? 128 : 0))
    const put = Buffer.from([...field(1, Buffer.from(OWN_NAME)), ...field(2, Buffer.of(1)), 3 * 8, ...varint])
    const sent = { Put: put, Txn: field(2, field(2, put)), LeaseTimeToLive: Buffer.from([8, ...varint]) }
    for (const [name, bytes] of Object.entries(sent)) {
      expect(checkCall(method(name).path, bytes, HOST).message.equals(withPrefix(bytes))).toBe(true)
    }
  })
  fc.assert(property)
})

/** Resolves with the messages in hexadecimal digits, and with the kind of a refusal. */
async function read(bytes: Buffer, cuts: readonly number[] = []): Promise<string[]> {
  const ends = [...cuts.map((cut) => cut % (bytes.length + 1)).sort((a, b) => a - b), bytes.length]
  const chunks = ends.map((end, index) => bytes.subarray(ends[index - 1] ?? 0, end))
  const results: string[] = []
  try {
    for await (const message of readMessages(Readable.from(chunks))) results.push(message.toString('hex'))
  } catch (error) {
    if (!(error instanceof Refusal)) throw error
    results.push(error.kind)
  }
  return results
}

test('reads the same messages from any chunks, whatever follows them', async () => {
  const rest = fc.array(fc.constantFrom(0, 0, 0, 1, 255)).map((bytes) => Buffer.from(bytes))
  const property = fc.asyncProperty(fc.array(fc.uint8Array()), rest, fc.array(fc.nat()), async (sent, end, cuts) => {
    const bytes = Buffer.concat([...sent.map((message) => withPrefix(message)), end])
    const results = await read(bytes, cuts)
    expect(results.slice(0, sent.length)).toEqual(sent.map((message) => Buffer.from(message).toString('hex')))
    expect(results).toEqual(await read(bytes))
  })
  await fc.assert(property)
})

test('refuses a message that is compressed or cut off, and one that is too large by its prefix', async () => {
  expect(await read(Buffer.of(1, 0, 0, 0, 0))).toEqual(['invalid'])
  expect(await read(withPrefix(Buffer.of(1), 2))).toEqual(['invalid'])
  expect(await read(withPrefix(Buffer.of(), MAX_MESSAGE_BYTES + 1))).toEqual(['exhausted'])
  expect(await read(withPrefix(Buffer.alloc(MAX_MESSAGE_BYTES)))).toEqual(['00'.repeat(MAX_MESSAGE_BYTES)])
})

test('writes any text of a refusal as a short header', () => {
  const property = fc.property(fc.string({ unit: 'binary' }), (text) => {
    const { trailers } = new Refusal('invalid', `${text}\ud800\n`.repeat(2000))
    expect(trailers['grpc-message']).toMatch(/^[ -~]{1,4096}$/)
  })
  fc.assert(property)
})
