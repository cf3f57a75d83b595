// Yields the packets of any input of `explain`: a capture as a stream, pasted text, or the raw bytes of one packet.

import type { Layer } from '../../../dataplane/index.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { INPUT_LIMITS, refusePastLimit } from '../../base/input-limits.ts'
import { placeholder, sh, step } from '../../base/remedy.ts'
import { decodeText } from '../../base/text-input.ts'
import { type CapturedPacket, linkStart } from '../capture/capture-format.ts'
import { dissectFrame } from '../capture/dissect/dissect.ts'
import { announcedLength, type Header, hasValid, isIpHeader } from '../capture/dissect/frame.ts'
import { ipLayerByVersion } from '../capture/packet-summary.ts'
import { isCapture, MAGIC_BYTES, readCaptureBatches } from '../capture/read-capture.ts'
import type { Frame } from '../capture/values/layout.ts'
import { usualLayout } from '../capture/values/usual-layout.ts'
import type { Sighting } from '../connections/observation.ts'
import { pastedLines, readPasted } from './pasted.ts'
import { type PrintedPacket, readTcpdumpText } from './tcpdump/read-text.ts'

export interface InputPacket {
  /** Position in the input, from 1. */
  readonly number: number
  /** `capture`, `raw bytes`, or the form of pasted text. */
  readonly form: string
  readonly frame: Frame
  readonly start: FirstHeader
  readonly captured: CapturedPacket | null
  /** Present for tcpdump's text without a hex dump. The frame is then empty. */
  readonly printed?: PrintedPacket
  /** What tcpdump printed above the hex dump of the packet. */
  readonly sighting?: Sighting
}

const FILE = placeholder('FILE')
const CONVERT = step('Convert the file to pcapng.', sh`editcap ${FILE} - | flannelette explain`)
const unpackWith = (program: string) => step('Decompress the file.', sh`${program} ${FILE} | flannelette explain`)
/** Files that would otherwise be read as the raw bytes of one packet, by their first bytes in hex. */
const OTHER_FORMATS = [
  ['1f8b08', 'compressed', unpackWith('zcat')],
  ['fd377a58', 'compressed', unpackWith('xzcat')],
  ['28b52ffd', 'compressed', unpackWith('zstdcat')],
  ['04224d18', 'compressed', unpackWith('lz4cat')],
  ['504b0304', 'compressed', step('Extract the capture from the archive first.', sh`unzip ${FILE}`)],
  ['34cdb2a1', 'a modified pcap', CONVERT],
  ['a1b2cd34', 'a modified pcap', CONVERT],
  ['736e6f6f', 'a capture of snoop', CONVERT],
  ['474d4255', 'a capture of Network Monitor', CONVERT],
] as const

/**
 * Yields batches as `readCaptureBatches` does.
 * @param name what error messages call the input
 * @param first the header at byte 0, in place of the link type or the guess
 * @throws FlanneletteError `usage`; `capture-invalid` after the packets before the damage
 */
export async function* readPacketBatches(
  source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  name: string,
  first?: Layer,
): AsyncGenerator<Iterable<InputPacket>> {
  const chunks = chain([], source)
  try {
    const head = await readAtLeast(chunks, MAGIC_BYTES)
    if (isCapture(head)) {
      for await (const batch of readCaptureBatches(chain([head], chunks), name)) yield fromBatch(batch, first)
      return
    }
    for (const [magic, format, remedy] of OTHER_FORMATS) {
      if (head.toString('hex', 0, MAGIC_BYTES).startsWith(magic)) throw usageError(`${name} is ${format}`, remedy)
    }
    // Input other than a capture is read as a whole.
    const whole = await readAtLeast(chain([head], chunks), INPUT_LIMITS.pastedText.most + 1)
    refusePastLimit(name, 'pastedText', whole.length)
    const text = textOf(whole)
    yield text === null ? [fromBytes(whole, 1, 'raw bytes', first)] : fromText(text, first)
  } finally {
    await chunks.return()
  }
}

/** Prefers the bytes if the text has both the lines of tcpdump and the bytes of packets. */
function* fromText(text: string, first: Layer | undefined): Generator<InputPacket> {
  const lines = readTcpdumpText(pastedLines(text))
  if (lines.length > 0 && !hasPacketBytes(text, first)) {
    const frame = { bytes: new Uint8Array(0), first: 'data' } as const
    const common = { form: 'tcpdump text', frame, start: startOf(frame.bytes, frame.first), captured: null }
    yield* lines.map((printed) => ({ ...common, number: printed.observation.number, printed }))
    return
  }
  const { form, packets } = readPasted(text)
  for (const [index, bytes] of packets.entries()) {
    const packet = fromBytes(bytes, index + 1, form, first)
    yield lines.length === packets.length ? { ...packet, sighting: lines[index]!.observation } : packet
  }
}

/** Bytes alone do not suffice: tcpdump also dumps options and payloads that it cannot decode. */
function hasPacketBytes(text: string, first: Layer | undefined): boolean {
  try {
    return readPasted(text).packets.some((bytes) => startOf(bytes, first).certainty !== 'guess')
  } catch (error) {
    // A damaged dump of tcpdump is reported. Any other refusal means that the text has no bytes.
    if (error instanceof FlanneletteError && !text.includes('0x0000:')) return false
    throw error
  }
}

function fromBytes(bytes: Uint8Array, number: number, form: string, first: Layer | undefined): InputPacket {
  const start = startOf(bytes, first)
  return { number, form, frame: { bytes, first: start.layer }, start, captured: null }
}

/** Returns `null` for the bytes of a packet. Its MAC may begin like a byte order mark, but then no ASCII follows. */
function textOf(bytes: Buffer): string | null {
  const text = decodeText(bytes)
  if (!bytes.includes(0)) return text
  const isMostlyAscii = text.replace(/[\t-~\u00a0\u202f]/g, '').length <= text.length / 4
  return isMostlyAscii && !text.includes('\0') ? text : null
}

async function* chain(
  head: Uint8Array[],
  rest: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void> {
  yield* head
  yield* rest
}

/** Returns fewer bytes only at the end of the input. */
async function readAtLeast(chunks: AsyncIterator<Uint8Array>, count: number): Promise<Buffer> {
  const read: Uint8Array[] = []
  for (let length = 0; length < count; ) {
    const { done, value } = await chunks.next()
    if (done) break
    read.push(value)
    length += value.length
  }
  return Buffer.concat(read)
}

function* fromBatch(batch: Iterable<CapturedPacket>, first: Layer | undefined): Generator<InputPacket> {
  for (const captured of batch) yield fromCapture(captured, first)
}

function fromCapture(captured: CapturedPacket, first: Layer | undefined): InputPacket {
  const link = first === undefined ? linkStart(captured) : null
  const at = link?.at ?? 0
  const bytes = at === 0 ? captured.bytes : captured.bytes.subarray(at)
  const start = (link?.layer === 'ethernet' ? bareIpStart(bytes) : null) ?? startOf(bytes, first ?? link?.layer)
  const frame = { bytes, first: start.layer, wireLength: captured.wireLength - at }
  return { number: captured.number, form: 'capture', frame, start, captured }
}

/** Recognises an IP packet without a link header in a capture that labels every packet as Ethernet. */
function bareIpStart(bytes: Uint8Array): FirstHeader | null {
  const ip = ipLayerByVersion(bytes)
  if (ip === null) return null
  // One MAC in eight begins like an IP header. The guess is slow, so it is left out where Ethernet fits.
  if (usualLayout({ bytes, first: 'ethernet', wireLength: Infinity }) !== null) return null
  const start = guessFirstHeader(bytes)
  return start.layer === ip && start.certainty === 'sure' ? start : null
}

function startOf(bytes: Uint8Array, layer: Layer | undefined): FirstHeader {
  return layer === undefined ? guessFirstHeader(bytes) : { layer, certainty: 'given', evidence: [] }
}

/** The most common first. */
export const FIRST_HEADERS = ['ethernet', 'ipv4', 'ipv6', 'vxlan', 'udp', 'sll2', 'sll', 'virtio-net', 'arp'] as const

export interface FirstHeader {
  readonly layer: Layer
  /** `given` by the capture file or by the operator. */
  readonly certainty: 'given' | 'sure' | 'likely' | 'guess'
  /** The checks that passed. */
  readonly evidence: readonly string[]
}

/** Random bytes pass a check with a probability of about 2^-bits. */
type Check = readonly [bits: number, what: string, passed: boolean]

const SURE_BITS = 20
const LIKELY_BITS = 8

/** Dissects the bytes from each candidate, and weighs the checks that pass. */
export function guessFirstHeader(bytes: Uint8Array): FirstHeader {
  let best = { layer: 'ethernet' as Layer, bits: 0, checks: [] as Check[] }
  for (const layer of FIRST_HEADERS) {
    const checks = dissectFrame({ bytes, first: layer })
      .flatMap((header, index, headers) => checksOf(header, headers[index + 1], bytes.length))
      .filter(([, , passed]) => passed)
    const bits = checks.reduce((sum, [weight]) => sum + weight, 0)
    if (bits > best.bits) best = { layer, bits, checks }
    if (bits > SURE_BITS) break
  }
  const certainty = best.bits >= SURE_BITS ? 'sure' : best.bits >= LIKELY_BITS ? 'likely' : 'guess'
  return { layer: best.layer, certainty, evidence: [...new Set(best.checks.map(([, what]) => what))] }
}

function checksOf(header: Header, next: Header | undefined, frameBytes: number): Check[] {
  const valid = (...names: string[]) => hasValid(header, ...names)
  if (isIpHeader(header) && valid('version')) {
    return [
      [4, 'IP version', true],
      [16, 'IP length', header.at + announcedLength(header) === frameBytes],
      [16, 'IPv4 checksum', valid('headerWords', 'checksum', 'destination')],
    ]
  }
  // A Linux cooked v2 header for IPv4 starts with the same four bytes as VXLAN, so this check alone does not settle it.
  if (header.layer === 'VXLAN') return [[16, 'VXLAN flags', valid('flags', 'reserved1', 'reserved2')]]
  if (header.layer === 'ARP') return [[32, 'ARP types', valid('hardwareType', 'protocolType', 'targetAddress')]]
  return [[14, 'EtherType', valid('etherType') && next !== undefined && next.layer !== 'payload']]
}
