// The messages and the statuses of gRPC over HTTP/2 (grpc/doc/PROTOCOL-HTTP2.md).
import type { OutgoingHttpHeaders } from 'node:http2'
import type { Readable } from 'node:stream'
import protobuf from 'protobufjs/light.js'
import { ETCD_PROTOCOL } from './protocol.ts'

/** Far above the largest lease with its name. */
export const MAX_MESSAGE_BYTES = 80 * 1024
/** The flag of compression, and the length. */
const PREFIX_BYTES = 5
/** The text of a refusal may quote the request, and clients limit the size of headers. */
const MAX_REFUSAL_BYTES = 400

const CODES = { invalid: 3, denied: 7, exhausted: 8, unavailable: 14 } as const

/** Ends a call with a status. */
export class Refusal extends Error {
  readonly kind: keyof typeof CODES

  constructor(kind: keyof typeof CODES, message: string) {
    super(message)
    this.kind = kind
  }

  get trailers(): OutgoingHttpHeaders {
    const message = encodeURI(Buffer.from(this.message).toString('utf8', 0, MAX_REFUSAL_BYTES)).replaceAll('%20', ' ')
    return { 'grpc-status': CODES[this.kind], 'grpc-message': message }
  }
}

const ROOT = protobuf.Root.fromJSON(ETCD_PROTOCOL)

/**
 * Returns the fields that the message has, and that this version knows. Integers of 64 bits are text.
 * @param type the name of a message in rpc.proto
 * @throws Refusal
 */
export function decode<T>(type: string, bytes: Uint8Array): T {
  const messages = ROOT.lookupType(`etcdserverpb.${type}`)
  try {
    const message = messages.decode(bytes)
    // Of several fields of a `oneof`, etcd takes the last. An unknown value of an enum, such as `sort_target`, can crash it.
    const problem = messages.verify(message)
    if (problem !== null) throw new Error(problem)
    return messages.toObject(message, { longs: String }) as T
  } catch {
    // The library's text would repeat parts of the message.
    throw new Refusal('invalid', `the message is not a ${type}`)
  }
}

/** Returns a message with its prefix. */
export function encode(type: string, fields: object): Buffer {
  const messages = ROOT.lookupType(`etcdserverpb.${type}`)
  return withPrefix(messages.encode(messages.fromObject(withoutEmptyBytes(fields) as object)).finish())
}

/**
 * Go's clients never send an empty field of bytes, and etcd tells one from an absent field. It takes an empty `range_end` for all
 * further keys, while it checks only the right to the first.
 */
function withoutEmptyBytes(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutEmptyBytes)
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  const kept = Object.entries(value).filter(([, field]) => !(field instanceof Uint8Array && field.length === 0))
  return Object.fromEntries(kept.map(([name, field]) => [name, withoutEmptyBytes(field)]))
}

export function withPrefix(bytes: Uint8Array): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES)
  prefix.writeUInt32BE(bytes.length, 1)
  return Buffer.concat([prefix, bytes])
}

/** Returns the length of a message from its beginning, which may be all that has arrived. */
export function announcedBytes(beginning: Buffer): number {
  // etcd answers a malformed header with plain text.
  const isMessage = beginning.length >= PREFIX_BYTES && beginning[0] === 0
  return isMessage ? beginning.readUInt32BE(1) : beginning.length
}

export function withoutPrefix(message: Buffer): Buffer {
  return message.subarray(PREFIX_BYTES)
}

/** Yields the messages of a call without their prefixes, and leaves the stream open. @throws Refusal */
export async function* readMessages(stream: Readable, maxBytes = MAX_MESSAGE_BYTES): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0)
  for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
    rest = Buffer.concat([rest, chunk])
    while (rest.length >= PREFIX_BYTES) {
      if (rest[0] !== 0) throw new Refusal('invalid', 'the message is compressed')
      const length = rest.readUInt32BE(1)
      if (length > maxBytes) {
        throw new Refusal('exhausted', `the message has more than ${maxBytes / 1024} KiB`)
      }
      const end = PREFIX_BYTES + length
      if (rest.length < end) break
      yield rest.subarray(PREFIX_BYTES, end)
      rest = rest.subarray(end)
    }
  }
  if (rest.length > 0) throw new Refusal('invalid', 'the message is cut off')
}

/** Returns a function that takes each chunk of a stream, and returns the size of the messages that begin in it. */
export function announcementCounter(): (chunk: Buffer) => number {
  let prefix: Buffer = Buffer.alloc(0)
  let leftBytes = 0
  return (chunk) => {
    let announced = 0
    for (let rest = chunk; rest.length > 0; ) {
      const skipped = Math.min(leftBytes, rest.length)
      leftBytes -= skipped
      const missing = PREFIX_BYTES - prefix.length
      prefix = Buffer.concat([prefix, rest.subarray(skipped, skipped + missing)])
      rest = rest.subarray(skipped + missing)
      if (prefix.length < PREFIX_BYTES) break
      leftBytes = announcedBytes(prefix)
      announced += PREFIX_BYTES + leftBytes
      prefix = Buffer.alloc(0)
    }
    return announced
  }
}
