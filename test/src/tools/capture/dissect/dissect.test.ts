// Headers, writers and summaries of the kernel's frames, and of variations of them.
import { expect, test } from 'vitest'
import type { Layer } from '../../../../../dataplane/index.ts'
import { dissectFrame } from '../../../../../src/tools/capture/dissect/dissect.ts'
import { fieldWriter, type Header } from '../../../../../src/tools/capture/dissect/frame.ts'
import { frameSummary, headerTitle } from '../../../../../src/tools/capture/dissect/header-text.ts'
import { annotatedHexdump } from '../../../../../src/tools/trace/view/hexdump.ts'
import { GOLDEN_FRAMES, goldenFrame } from '../../../../support/wire/golden-frames.ts'
import { bytesFrom, patched } from '../../../../support/wire/hex-bytes.ts'
import { INNER_AT, problems } from '../../../../support/wire/layer-walk.ts'

const PING = goldenFrame('vxlan-noudpcsum/icmp-echo-request')
const SUMMARY = '10.244.1.0 → 10.244.2.0 ICMP echo request in 192.168.56.11 → 192.168.56.12 VXLAN VNI 1'
const headersOf = (bytes: Uint8Array, first: Layer = 'ethernet') => dissectFrame({ bytes, first })
const problemsOf = (headers: Header[]) => problems(headers.flatMap(({ fields }) => fields))

test('names the writer of each byte', () => {
  const headers = headersOf(Buffer.concat([PING, new Uint8Array(4)]))
  expect(headers.map((header) => `${header.length} ${headerTitle(header)}: ${header.writer}`)).toEqual([
    '14 outer Ethernet: link',
    '20 outer IPv4: node',
    '8 outer UDP: node',
    '8 VXLAN: vtep',
    '14 inner Ethernet: vtep',
    '20 inner IPv4: sender',
    '8 inner ICMP: sender',
    '56 inner payload: application',
    '4 padding: link',
  ])
  const rewritten = headers.flatMap((header) =>
    header.fields.filter((field) => fieldWriter(header, field) === 'router'),
  )
  expect(rewritten.map(({ at }) => at)).toEqual([22, 24, 72, 74])
})

test.each([
  ['vxlan-udpcsum/icmp-echo-request', SUMMARY],
  ['vxlan-udpcsum/tcp-syn-ack', '[SYN ACK] in'],
  ['vxlan-udpcsum/icmp-port-unreachable', '10.244.2.0 → 10.244.1.0 ICMP port unreachable in'],
  ['vxlan-udpcsum/udp-last-fragment', '10.244.2.0 (fragment) in'],
  ['vxlan-ipv6/neighbour-solicitation', 'ICMPv6 neighbour solicitation in'],
])('summarises %s', (name, text) => expect(frameSummary(headersOf(goldenFrame(name)))).toContain(text))

test.each([
  ['ethernet', '0a000000000b 0a000000000a 88a8 0005 8100 0064 0800'],
  ['sll', '0004 0001 0006 0a000000000a0000 0800'],
  ['sll2', '0800 0000 00000002 0001 04 06 0a000000000a0000'],
] as const)('reads through %s %s', (first, link) => {
  expect(frameSummary(headersOf(Buffer.concat([bytesFrom(link), PING.subarray(14)]), first))).toBe(SUMMARY)
})

test('finds a tunnel on any port, but only a valid one', () => {
  const moved = patched(PING, 36, '1234')
  expect(frameSummary(headersOf(moved))).toBe(SUMMARY)
  expect(headersOf(patched(moved, 42, '00')).map(headerTitle)).toEqual(['Ethernet', 'IPv4', 'UDP', 'payload'])
  const plain = Buffer.concat([bytesFrom('205d 205d 005c 0000'), PING.subarray(INNER_AT)])
  expect(frameSummary(headersOf(plain, 'udp'))).toContain('echo request in UDP 8285 → 8285')
})

test('missing bytes are a problem, unless a snap length removed them', () => {
  const bytes = PING.subarray(0, 70)
  expect(problemsOf(headersOf(bytes))).toContain('IPv4 totalLength: only 56 bytes are here')
  expect(problemsOf(dissectFrame({ bytes, first: 'ethernet', wireLength: PING.length }))).toEqual([])
})

test('a wrong checksum is a problem, a partial one is not', () => {
  expect(problemsOf(headersOf(patched(PING, 40, 'f1eb')))).toEqual([])
  const text = annotatedHexdump(
    { bytes: patched(PING, 40, 'f1ec'), first: 'ethernet' },
    { colour: false, unicode: false },
  )
  expect(text).toMatch(/0028 +f1 ec +checksum +0xf1ec\n +FAIL wrong, should be 0x/)
})

test('the hexdump fits 80 columns', () => {
  for (const { bytes } of GOLDEN_FRAMES) {
    const text = annotatedHexdump(
      { bytes, first: 'ethernet' },
      { colour: false, unicode: false, columns: 80 },
      { meanings: true },
    )
    expect(text.match(/.{81,}/g)).toBeNull()
  }
})
