// A step as a record of 32-bit words, in the byte order of the machine: written by a worker, read by the process that
// shows it. A record holds its time (two words), the kind, the fields in the order of the reader below, the number of
// packet bytes, and these bytes. The record of repeats (repeated-steps.ts) has the same form.
import { DROP_REASON_NAMES } from '../drop-reason.ts'
import { IPV6_WORDS, ipv6FromWords, wordsOfIpv6 } from '../forwarding/address-words.ts'
import type { ForwardingEntry } from '../forwarding/remote-vtep.ts'
import type { PacketMemory } from '../memory/packet-memory.ts'
import { copyToWords, readTimeNs, TIME_WORDS, writeTime } from '../memory/record-words.ts'
import type { RecordedStep, Step, StepKind } from '../step.ts'
import type { Prefix } from '../wire/prefix.ts'
import { ID_BYTES, RepeatedSteps, type Repeats } from './repeated-steps.ts'

/** Raised with each change of the layout, here or in engine/flight-recorder. */
const LAYOUT_VERSION = 3
/** Equal in two programs that can read each other's records, which name drop reasons by their index. */
export const RECORD_FORMAT = `${LAYOUT_VERSION} ${DROP_REASON_NAMES.join()}`
/** Most words of a record beyond the snap length. */
export const MAX_STEP_WORDS = 32

const VERDICTS = ['completed', 'verified', 'partial', 'unused', 'bad'] as const
const DIRECTIONS = ['outbound', 'inbound'] as const

type Fields<Kind> = Omit<Extract<Step, { kind: Kind }>, 'kind'>

const READERS: { readonly [Kind in StepKind]: (from: Cursor) => Fields<Kind> } = {
  'tun-read': (from) => ({
    id: from.word(),
    at: from.word(),
    length: from.word() | 0, // negative for a read that ends inside its virtio-net header
    gsoType: from.word(),
    gsoSize: from.word(),
    needsChecksum: from.word() === 1,
  }),
  lookup: (from) => ({ id: from.word(), generation: from.word(), destination: from.address(), entry: from.entry() }),
  fit: (from) => ({ id: from.word(), length: from.word(), mtuBytes: from.word() }),
  segment: (from) => ({
    id: from.word(),
    parent: from.word(),
    index: from.word(),
    at: from.word(),
    headerLength: from.word(),
    payloadAt: from.word(),
    payloadLength: from.word(),
  }),
  checksum: (from) => ({ id: from.word(), verdict: VERDICTS[from.word()]! }),
  encap: (from) => ({
    id: from.word(),
    at: from.word(),
    length: from.word(),
    headerLength: from.word(),
    payloadAt: from.word(),
    payloadLength: from.word(),
    outerTos: from.word(),
    message: from.word(),
  }),
  send: (from) => ({
    message: from.word(),
    port: from.word(),
    packets: from.word(),
    bytes: from.word(),
    segmentSize: from.word(),
    errno: from.word(),
    sourcePort: from.word(),
    address: from.address(),
  }),
  receive: (from) => ({
    datagram: from.word(),
    at: from.word(),
    length: from.word(),
    port: from.word(),
    tos: from.word(),
    segmentSize: from.word(),
    address: from.address(),
  }),
  decap: (from) => ({ id: from.word(), datagram: from.word(), at: from.word(), length: from.word() }),
  'source-check': (from) => ({ id: from.word(), generation: from.word(), source: from.address(), entry: from.entry() }),
  ecn: (from) => ({ id: from.word(), innerBefore: from.word(), outer: from.word(), inner: from.word() }),
  merge: (from) => ({ id: from.word(), into: from.word(), index: from.word() }),
  'tun-write': (from) => ({
    id: from.word(),
    packets: from.word(),
    bytes: from.word(),
    gsoType: from.word(),
    gsoSize: from.word(),
    errno: from.word(),
  }),
  drop: (from) => ({
    id: from.word(),
    packets: from.word(),
    at: from.word(),
    length: from.word(),
    direction: DIRECTIONS[from.word()]!,
    reason: DROP_REASON_NAMES[from.word()]!,
  }),
  'icmp-answer': (from) => ({
    id: from.word(),
    type: from.word(),
    code: from.word(),
    suppressed: from.word() === 1,
    at: from.word(),
    length: from.word(),
    to: from.address(),
  }),
}

const KINDS = Object.keys(READERS) as StepKind[]
const CODES = Object.fromEntries(KINDS.map((kind, code) => [kind, code])) as Record<StepKind, number>
const REPEATS_CODE = KINDS.length

/** Yields the steps of the records of whole turns; their bytes may be views of `words`. */
export function* decodeSteps(words: Int32Array, worker: number): Generator<RecordedStep> {
  const from = new Cursor(words)
  const repeated = new RepeatedSteps()
  while (from.next < words.length) {
    const timeNs = readTimeNs(words, from.next)
    from.next += TIME_WORDS
    const code = from.word()
    if (code === REPEATS_CODE) {
      const repeats = readRepeats(from)
      const leadBytes = from.word()
      yield* repeated.expand(repeats, from.bytes().subarray(leadBytes), timeNs)
    } else {
      const kind = KINDS[code]!
      const step = { kind, ...READERS[kind](from) } as Step
      const recorded = { timeNs, worker, step, bytes: from.bytes() }
      repeated.remember(recorded)
      yield recorded
    }
  }
}

function readRepeats(from: Cursor): Repeats {
  return {
    at: from.word(),
    length: from.word(),
    stride: from.word(),
    count: from.word(),
    message: from.word(),
    checksumOffset: from.word(),
    checksumAsRead: from.word(),
  }
}

/** Returns a copy of the packet or frame of a step, empty for a step without bytes. Call it from the sink. */
export function stepBytes({ bytes }: PacketMemory, step: Step): Uint8Array {
  if (!('at' in step)) return new Uint8Array(0)
  if (!('payloadAt' in step)) return bytes.slice(step.at, step.at + step.length)
  const front = step.kind === 'segment' ? step.headerLength : step.length - step.payloadLength
  const whole = new Uint8Array(front + step.payloadLength)
  whole.set(bytes.subarray(step.at, step.at + front))
  whole.set(bytes.subarray(step.payloadAt, step.payloadAt + step.payloadLength), front)
  return whole
}

class Cursor {
  next = 0
  readonly #words: Uint32Array
  readonly #noBytes = new Uint8Array(0)

  constructor(words: Int32Array) {
    this.#words = new Uint32Array(words.buffer, words.byteOffset, words.length)
  }

  word(): number {
    return this.#words[this.next++]!
  }

  address(): number | bigint {
    if (this.word() === 4) return this.word()
    this.next += IPV6_WORDS
    return ipv6FromWords(this.#words, this.next - IPV6_WORDS)
  }

  entry(): ForwardingEntry | null {
    if (this.word() === 0) return null
    const prefix = { length: this.word(), address: this.address() } as Prefix
    const mac = this.word() * 2 ** 32 + this.word()
    return { prefix, vtep: { mac, port: this.word(), vni: this.word(), underlayAddress: this.address() } }
  }

  bytes(): Uint8Array {
    const length = this.word()
    if (length === 0) return this.#noBytes
    const at = this.#words.byteOffset + this.next * 4
    this.next += (length + 3) >> 2
    return new Uint8Array(this.#words.buffer, at, length)
  }
}

/** Writes records. Each kind has separate code: a loop over field names would take several times as long. */
export class StepEncoder {
  readonly #memory: PacketMemory
  readonly #words: Int32Array
  readonly #wordBytes: Uint8Array
  readonly #snapBytes: number
  #next = 0

  constructor(memory: PacketMemory, words: Int32Array, snapBytes: number) {
    this.#memory = memory
    this.#words = words
    this.#wordBytes = new Uint8Array(words.buffer, words.byteOffset, words.byteLength)
    this.#snapBytes = snapBytes
  }

  /** Writes the record of a step at index `start`; returns its words. */
  encode(step: Step, timeMs: number, start: number): number {
    writeTime(this.#words, start, timeMs)
    this.#next = start + TIME_WORDS
    return this.#fields(step) - start
  }

  /** Writes the record of repeats with one copy, in which only the last is cut to the snap length; returns its words. */
  encodeRepeats(repeats: Repeats, timeMs: number, start: number): number {
    const { at, length, stride, count } = repeats
    writeTime(this.#words, start, timeMs)
    this.#next = start + TIME_WORDS
    this.#four(REPEATS_CODE, at, length, stride)
    this.#four(count, repeats.message, repeats.checksumOffset, repeats.checksumAsRead)
    const lastBytes = Math.min(length, Math.max(this.#snapBytes, ID_BYTES))
    const target = (this.#next + 2) * 4
    // V8 copies shared memory byte by byte unless source and target are equal modulo 8.
    const leadBytes = (at - target) & 7
    const bytes = this.#memory.bytes.subarray(at - leadBytes, at + (count - 1) * stride + lastBytes)
    this.#one(leadBytes).#one(bytes.length)
    this.#wordBytes.set(bytes, target)
    return this.#next + ((bytes.length + 3) >> 2) - start
  }

  /** Returns the index behind the record. */
  #fields(step: Step): number {
    switch (step.kind) {
      case 'tun-read':
        this.#four(CODES['tun-read'], step.id, step.at, step.length)
        return this.#three(step.gsoType, step.gsoSize, Number(step.needsChecksum)).#packet(step.at, step.length)
      case 'lookup':
        return this.#three(CODES.lookup, step.id, step.generation).#address(step.destination).#entry(step.entry).#end()
      case 'fit':
        return this.#four(CODES.fit, step.id, step.length, step.mtuBytes).#end()
      case 'segment':
        this.#four(CODES.segment, step.id, step.parent, step.index)
        this.#four(step.at, step.headerLength, step.payloadAt, step.payloadLength)
        return this.#packet(step.at, step.headerLength, step.payloadAt, step.payloadLength)
      case 'checksum':
        return this.#three(CODES.checksum, step.id, VERDICTS.indexOf(step.verdict)).#end()
      case 'encap':
        this.#four(CODES.encap, step.id, step.at, step.length).#one(step.headerLength)
        this.#four(step.payloadAt, step.payloadLength, step.outerTos, step.message)
        return this.#packet(step.at, step.length - step.payloadLength, step.payloadAt, step.payloadLength)
      case 'send':
        this.#four(CODES.send, step.message, step.port, step.packets)
        return this.#four(step.bytes, step.segmentSize, step.errno, step.sourcePort).#address(step.address).#end()
      case 'receive':
        this.#four(CODES.receive, step.datagram, step.at, step.length)
        return this.#three(step.port, step.tos, step.segmentSize).#address(step.address).#packet(step.at, step.length)
      case 'decap':
        return this.#one(CODES.decap).#four(step.id, step.datagram, step.at, step.length).#packet(step.at, step.length)
      case 'source-check':
        this.#three(CODES['source-check'], step.id, step.generation)
        return this.#address(step.source).#entry(step.entry).#end()
      case 'ecn':
        return this.#one(CODES.ecn).#four(step.id, step.innerBefore, step.outer, step.inner).#end()
      case 'merge':
        return this.#four(CODES.merge, step.id, step.into, step.index).#end()
      case 'tun-write':
        this.#four(CODES['tun-write'], step.id, step.packets, step.bytes)
        return this.#three(step.gsoType, step.gsoSize, step.errno).#end()
      case 'drop':
        this.#four(CODES.drop, step.id, step.packets, step.at)
        this.#three(step.length, DIRECTIONS.indexOf(step.direction), DROP_REASON_NAMES.indexOf(step.reason))
        return this.#packet(step.at, step.length)
      case 'icmp-answer':
        this.#four(CODES['icmp-answer'], step.id, step.type, step.code)
        return this.#three(Number(step.suppressed), step.at, step.length)
          .#address(step.to)
          .#packet(step.at, step.length)
    }
  }

  #one(word: number): this {
    this.#words[this.#next++] = word
    return this
  }

  #three(first: number, second: number, third: number): this {
    const words = this.#words
    const next = this.#next
    words[next] = first
    words[next + 1] = second
    words[next + 2] = third
    this.#next = next + 3
    return this
  }

  #four(first: number, second: number, third: number, fourth: number): this {
    return this.#three(first, second, third).#one(fourth)
  }

  #address(address: number | bigint): this {
    if (typeof address === 'number') return this.#one(4).#one(address)
    this.#one(6)
    for (const word of wordsOfIpv6(address)) this.#one(word)
    return this
  }

  #entry(entry: ForwardingEntry | null): this {
    if (entry === null) return this.#one(0)
    const { prefix, vtep } = entry
    this.#one(1).#one(prefix.length).#address(prefix.address)
    return this.#four((vtep.mac / 2 ** 32) | 0, vtep.mac | 0, vtep.port, vtep.vni).#address(vtep.underlayAddress)
  }

  /** Ends a record without bytes. */
  #end(): number {
    return this.#one(0).#next
  }

  /** Ends a record with the bytes of a packet; the payload of a segment does not follow its headers. */
  #packet(at: number, length: number, payloadAt = 0, payloadLength = 0): number {
    const front = Math.max(0, Math.min(length, this.#snapBytes))
    const rest = Math.min(payloadLength, this.#snapBytes - front)
    const start = this.#one(front + rest).#next
    copyToWords(this.#memory, at, front, this.#words, start)
    if (rest > 0) this.#wordBytes.set(this.#memory.bytes.subarray(payloadAt, payloadAt + rest), start * 4 + front)
    return start + ((front + rest + 3) >> 2)
  }
}
