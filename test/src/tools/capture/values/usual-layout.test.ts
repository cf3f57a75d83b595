// The reader of values against the dissection, on recorded, truncated and damaged frames.
import { readdirSync, readFileSync } from 'node:fs'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { ipv4, tcp, udp } from '../../../../../dataplane/headers.ts'
import { finishChecksum, sumWords } from '../../../../../dataplane/index.ts'
import { viewOf } from '../../../../../src/base/bytes.ts'
import { dissectedLayout, dissectFrame, frameLayout } from '../../../../../src/tools/capture/dissect/dissect.ts'
import { fieldValue, isIpHeader } from '../../../../../src/tools/capture/dissect/frame.ts'
import { frameSummary } from '../../../../../src/tools/capture/dissect/header-text.ts'
import { summarizePacket } from '../../../../../src/tools/capture/packet-summary.ts'
import type { Frame } from '../../../../../src/tools/capture/values/layout.ts'
import { usualLayout } from '../../../../../src/tools/capture/values/usual-layout.ts'
import { usualSummary } from '../../../../../src/tools/capture/values/value-names.ts'
import { observeFrame, sightingOf } from '../../../../../src/tools/connections/observe-frame.ts'
import { ROOT } from '../../../../support/rules/source-tree.ts'
import { rounds } from '../../../../support/seed.ts'
import { readPackets } from '../../../../support/trace/single-packets.ts'
import { GOLDEN_FRAMES } from '../../../../support/wire/golden-frames.ts'

const CAPTURES = `${ROOT}/test/golden/captures`
const HEADERS_BYTES = 140

const recorded: Frame[] = GOLDEN_FRAMES.map(({ bytes }) => ({ bytes, first: 'ethernet' }))
for (const name of readdirSync(CAPTURES).filter((file) => file.endsWith('.pcap'))) {
  for await (const { frame, number } of readPackets([readFileSync(`${CAPTURES}/${name}`)], name)) {
    if (number <= 12) recorded.push(frame)
  }
}

function mendIpChecksum(bytes: Uint8Array, at: number): void {
  ipv4.setChecksum(viewOf(bytes), at, 0)
  ipv4.setChecksum(viewOf(bytes), at, finishChecksum(sumWords(bytes, at, at + ipv4.HEADER_LEN)))
}

function inIp(protocol: number, payload: Uint8Array): Frame {
  const bytes = Uint8Array.of(0x45, 0, 0, 0, 0, 0, 0, 0, 64, protocol, 0, 0, 192, 0, 2, 1, 192, 0, 2, 2, ...payload)
  ipv4.setTotalLength(viewOf(bytes), 0, bytes.length)
  mendIpChecksum(bytes, 0)
  return { bytes, first: 'ipv4' }
}

function inUdp(port: number, payload: Uint8Array): Frame {
  const datagram = Buffer.concat([new Uint8Array(udp.HEADER_LEN), payload])
  udp.setPorts(viewOf(datagram), 0, 40_000, port)
  udp.setLength(viewOf(datagram), 0, datagram.length)
  return inIp(ipv4.PROTOCOL_UDP, datagram)
}

const innermost = ({ bytes, first }: Frame) => bytes.subarray(frameLayout({ bytes, first }).packets.at(-1)?.at)
const behind = (hex: string, bytes: Uint8Array) => Buffer.concat([Buffer.from(hex, 'hex'), bytes])
const VARIANTS: Readonly<Record<string, (frame: Frame) => Frame>> = {
  'as recorded': (frame) => frame,
  'in IP': (frame) => inIp(ipv4.PROTOCOL_IPIP, innermost(frame)),
  'in UDP': (frame) => inUdp(9000, innermost(frame)),
  'in VXLAN on another port': (frame) =>
    inUdp(9000, behind(`0800000000000700${'02'.repeat(12)}0800`, innermost(frame))),
  'behind a VLAN tag': (frame) => ({
    bytes: behind(`${'02'.repeat(12)}810000070800`, innermost(frame)),
    first: 'ethernet',
  }),
  'behind the older cooked header': (frame) => ({
    bytes: behind(`0004${'00'.repeat(12)}0800`, innermost(frame)),
    first: 'sll',
  }),
}

const damagedFrames = fc
  .record({
    index: fc.nat(recorded.length - 1),
    variant: fc.oneof(fc.constant('as recorded'), fc.constantFrom(...Object.keys(VARIANTS))),
    flips: fc.array(fc.tuple(fc.nat(HEADERS_BYTES), fc.nat(7)), { maxLength: 3 }),
    mendsIpChecksums: fc.boolean(),
    length: fc.oneof(fc.constant(Infinity), fc.nat(2 * HEADERS_BYTES)),
    hasSnapLength: fc.boolean(),
  })
  .map(({ index, variant, flips, mendsIpChecksums, length, hasSnapLength }): Frame => {
    const frame = VARIANTS[variant]!(recorded[index]!)
    const bytes = Uint8Array.from(frame.bytes)
    for (const [at, bit] of flips) bytes[at % bytes.length]! ^= 1 << bit
    for (const { version, at } of frameLayout(frame).packets)
      if (mendsIpChecksums && version === 4) mendIpChecksum(bytes, at)
    return { bytes: bytes.subarray(0, length), first: frame.first, wireLength: hasSnapLength ? bytes.length + 1 : 0 }
  })

test('a frame that the reader accepts has the layout and the line of its dissection, and no problem', () => {
  const numRuns = rounds(12_000)
  let accepted = 0
  const property = fc.property(damagedFrames, (frame) => {
    const usual = usualLayout(frame)
    if (usual === null) return
    accepted++
    const headers = dissectFrame(frame)
    expect(headers.flatMap(({ fields }) => fields.filter(({ problem }) => problem))).toEqual([])
    expect({ ...usual, view: null }).toEqual({ ...dissectedLayout(frame, headers), view: null })
    expect(usualSummary(usual)).toBe(frameSummary(headers))
  })
  fc.assert(property, { numRuns, unbiased: true })
  expect(accepted).toBeGreaterThan(numRuns / 5)
})

test('the values of any frame are those that its dissection shows', () => {
  const property = fc.property(damagedFrames, (frame) => {
    const layout = frameLayout(frame)
    const packet = observeFrame(layout, sightingOf(null, frame.first, layout), 1)
    if (packet === null || packet.message.kind === 'arp') return
    const { source, destination, message } = packet
    const headers = dissectFrame(frame).filter(({ side }) => side !== 'quoted')
    const ip = headers.findLast((header) => isIpHeader(header) && fieldValue(header, 'destination') !== '')!
    const hosts = { source: fieldValue(ip, 'source'), destination: fieldValue(ip, 'destination') }
    expect({ source: source.host, destination: destination.host }).toEqual(hosts)
    const summary = summarizePacket({ bytes: frame.bytes.subarray(ip.at), length: frame.bytes.length })
    if (message.kind !== 'tcp') return
    const segment = headers.findLast(({ layer }) => layer === 'TCP')!
    const shown = (name: string) => Number(fieldValue(segment, name))
    expect(summary).toMatchObject({
      ...hosts,
      sourcePort: shown('sourcePort'),
      destinationPort: shown('destinationPort'),
    })
    expect(Number(source.port)).toBe(shown('sourcePort'))
    expect(Number(destination.port)).toBe(shown('destinationPort'))
    expect(message).toMatchObject({
      sequence: shown('sequence'),
      acknowledgment: shown('flags') & tcp.FLAG_ACK ? shown('acknowledgment') : null,
      hasZeroWindow: shown('window') === 0,
    })
  })
  fc.assert(property, { numRuns: rounds(3000), unbiased: true })
})

test.for(Object.keys(VARIANTS))('intact TCP needs no dissection: %s', (variant) => {
  const segments = recorded.filter((frame) => {
    const { packets, wrongChecksum } = dissectedLayout(frame, dissectFrame(frame))
    const { transport, version, end } = packets.at(-1) ?? {}
    const fits = variant === 'as recorded' || (version === 4 && end === frame.bytes.length)
    return fits && transport === 'TCP' && wrongChecksum === null
  })
  expect(segments.length).toBeGreaterThan(20)
  expect(segments.map(VARIANTS[variant]!).filter((frame) => usualLayout(frame) === null)).toEqual([])
})

test('no ID makes a DNS query a tunnel', () => {
  const query = Buffer.from('0000010000010000000000000377656204746573740000010001', 'hex')
  const isTunnel = (id: number) => {
    query.writeUint16BE(id)
    return dissectFrame(inUdp(53, query)).some(({ side }) => side !== null)
  }
  expect(Array.from({ length: 256 }, (_, firstByte) => firstByte << 8).filter(isTunnel)).toEqual([])
})

test('a payload that has the version and the checksum of IPv4 by chance is no tunnel', () => {
  const payload = new Uint8Array(100).fill(0x45)
  mendIpChecksum(payload, 0)
  expect(dissectFrame(inUdp(443, payload)).map(({ layer }) => layer)).toEqual(['IPv4', 'UDP', 'payload'])
})
