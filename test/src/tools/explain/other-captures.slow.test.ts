// Captures from other hosts and overlays, compared with tshark in headers, addresses and packet numbers.
import { beforeEach, expect, test } from 'vitest'
import { fieldValue, isIpHeader } from '../../../../src/tools/capture/dissect/frame.ts'
import { type Explanation, explainPacket, explanationText } from '../../../../src/tools/explain/explanation.ts'
import { IPV6, icmpEcho, ipv4Packet, ipv6Packet, tcpPacket, udpPacket } from '../../../support/engine/packets.ts'
import { captureFile, needCaptureTools, tsharkFields } from '../../../support/trace/capture-tools.ts'
import { readPackets } from '../../../support/trace/single-packets.ts'
import { bytesFrom, patched } from '../../../support/wire/hex-bytes.ts'

const ETHERNET = 1
const RAW_IP = 101
const NFLOG = 239
const HOSTS = { source: '192.0.2.1', destination: '192.0.2.2' }
const PING = icmpEcho({ source: '10.244.1.2', destination: '10.244.2.3' })
const MACS = '0a000000000b 0a000000000a'

const joined = (...parts: (string | Uint8Array)[]) =>
  Buffer.concat(parts.map((part) => (typeof part === 'string' ? bytesFrom(part) : part)))
const words = (...values: number[]) => Buffer.from(Uint32Array.from(values).buffer)
const toPort = (destinationPort: number, ...parts: (string | Uint8Array)[]) =>
  udpPacket({ ...HOSTS, sourcePort: 50000, destinationPort, payload: joined(...parts) })
const inVxlan = (port: number, packet: Uint8Array) => toPort(port, `08000000 00000100 ${MACS} 0800`, packet)

function block(type: number, body: Uint8Array): Buffer {
  const padded = joined(body, new Uint8Array(-body.length & 3))
  return joined(words(type, padded.length + 12), padded, words(padded.length + 12))
}

const packetBlock = (bytes: Uint8Array, wireLength = bytes.length) =>
  block(6, joined(words(0, 0, 0, bytes.length, wireLength), bytes))

function pcapng(linkType: number, ...blocks: Uint8Array[]): Buffer {
  return joined(
    block(0x0a0d0d0a, words(0x1a2b3c4d, 1, 0xffffffff, 0xffffffff)),
    block(1, words(linkType, 0)),
    ...blocks,
  )
}

async function explained(file: Uint8Array): Promise<Explanation[]> {
  const all: Explanation[] = []
  for await (const packet of readPackets([file], 'the capture')) all.push(explainPacket(packet, []))
  return all
}

/** Returns a TCP packet of 100 kB whose length field is 0, with `extension` behind an IPv6 header. */
function bigTcp(version: 4 | 6, extension = ''): Uint8Array {
  const segment = joined(tcpPacket().subarray(20), new Uint8Array(100_000))
  if (version === 6) return joined(ipv6Packet(extension === '' ? 6 : 0, new Uint8Array(0), IPV6), extension, segment)
  return joined('4500 0000 0000 4000 4006 21fa 0af40102 0af40215', segment)
}

/** tshark does not list VXLAN-GPE among the protocols of a frame, so both kinds of VXLAN are compared by their VNIs. */
const NAMES: Readonly<Record<string, string>> = {
  eth: 'Ethernet',
  ip: 'IPv4',
  ipv6: 'IPv6',
  udp: 'UDP',
  tcp: 'TCP',
  icmp: 'ICMP',
  icmpv6: 'ICMPv6',
  geneve: 'Geneve',
  gre: 'GRE',
  nflog: 'NFLOG',
}

/** The summary of each packet contains the text. */
const PACKETS: readonly (readonly [text: string, packet: Uint8Array])[] = [
  [
    'echo request in 192.0.2.1 → 192.0.2.2 Geneve VNI 7',
    toPort(6081, `0200 6558 00000700 01028001 00000005 ${MACS} 0800`, PING),
  ],
  ['ICMPv6 echo request in 192.0.2.1 → 192.0.2.2 Geneve', toPort(6081, '0000 86dd 00000700', icmpEcho(IPV6))],
  ['echo request in 192.0.2.1 → 192.0.2.2 VXLAN-GPE VNI 9', toPort(4790, '0c000001 00000900', PING)],
  ['VXLAN-GPE VNI 9', toPort(4790, `0c000003 00000900 ${MACS} 0800`, PING)],
  ['echo request in 192.0.2.1 → 192.0.2.2 GRE', ipv4Packet(47, joined('2000 0800 00000001', PING), HOSTS)],
  ['echo request in 192.0.2.1 → 192.0.2.2', ipv4Packet(4, PING, HOSTS)],
  ['echo request in fd00:', ipv6Packet(4, PING, IPV6)],
  [
    'request in 192.0.2.1 → 192.0.2.2 VXLAN VNI 1 in 192.0.2.1 → 192.0.2.2 VXLAN VNI 1',
    inVxlan(8472, inVxlan(4789, PING)),
  ],
  ['Geneve VNI 7 in 192.0.2.1 → 192.0.2.2 VXLAN VNI 1', inVxlan(4789, toPort(6081, '0000 0800 00000700', PING))],
  ['TCP', bigTcp(4)],
  ['TCP', bigTcp(6, '0600 c204 000186bc')],
]

function layersOf({ headers }: Explanation): string[] {
  return headers.map(({ layer }) => layer).filter((layer) => Object.values(NAMES).includes(layer))
}

/** The tshark of Debian 13 decodes the IP header behind MPLS, but leaves it out of `frame.protocols`. */
function layersIn(protocols: string): string[] {
  const complete = protocols.replace('mpls:icmpv6', 'mpls:ipv6:icmpv6').replace(/mpls:(icmp|udp)/, 'mpls:ip:$1')
  return complete.split(':').flatMap((name) => NAMES[name] ?? [])
}

async function expectAsTshark(file: Uint8Array): Promise<Explanation[]> {
  const ours = await explained(file)
  const theirs = tsharkFields(
    ['-r', captureFile(file), '-d', 'udp.port==8472,vxlan'],
    ['frame.number', 'frame.protocols', 'ip.src', 'vxlan.vni'],
  )
  const values = ({ headers }: Explanation, layerStart: string, name: string) =>
    headers
      .filter(({ layer }) => layer.startsWith(layerStart))
      .map((header) => fieldValue(header, name))
      .join('|')
  const packets = theirs.map(
    ([number, protocols, ...fields]) => [Number(number), layersIn(protocols!), ...fields] as const,
  )
  expect(
    ours.map((one) => [one.number, layersOf(one), values(one, 'IPv4', 'source'), values(one, 'VXLAN', 'vni')]),
  ).toEqual(packets.filter(([, layers]) => layers.length > 0))
  expect(ours.flatMap(({ problems }) => problems)).toEqual([])
  return ours
}

beforeEach(needCaptureTools)

test('other tunnels, tunnels in tunnels and BIG TCP are decoded as tshark decodes them', async () => {
  const ours = await expectAsTshark(pcapng(RAW_IP, ...PACKETS.map(([, packet]) => packetBlock(packet))))
  expect(ours.map(({ summary }) => summary)).toEqual(PACKETS.map(([text]) => expect.stringContaining(text)))
  expect(ours[0]!.hints).toEqual([expect.stringContaining('Geneve is the tunnel of another overlay')])
  expect(ours.at(-1)!.hints).toEqual([expect.stringContaining('BIG TCP')])
})

test('MPLS and NSH are named, with the labels and the packets that tshark finds', async () => {
  const nsh = (next: string) => `0fc6 01${next} 00004dff ${'00'.repeat(16)}`
  const frames = [
    [joined(MACS, '8847 00010040 00011140', PING), 'echo request over MPLS label 17 over MPLS label 16'],
    [joined(MACS, '8848 00012140', icmpEcho(IPV6)), 'ICMPv6 echo request over MPLS label 18'],
    [joined(MACS, '894f', nsh('01'), PING), 'echo request over NSH path 77 index 255'],
    [joined(MACS, '894f', nsh('03'), MACS, '0800', PING), 'echo request over NSH path 77 index 255'],
    [joined(MACS, '8847 00010140', inVxlan(8472, PING)), 'VXLAN VNI 1 over MPLS label 16'],
    [
      joined(MACS, '0800', toPort(4790, '0c000004 00000900', nsh('01'), PING)),
      'index 255 in 192.0.2.1 → 192.0.2.2 VXLAN-GPE',
    ],
  ] as const
  const file = pcapng(ETHERNET, ...frames.map(([frame]) => packetBlock(frame)))
  const ours = await expectAsTshark(file)
  expect(ours.map(({ summary }) => summary)).toEqual(frames.map(([, text]) => expect.stringContaining(text)))
  const values = ({ headers }: Explanation, name: string) => headers.flatMap((header) => fieldValue(header, name) || [])
  expect(ours.map((packet) => [values(packet, 'label').join('|'), values(packet, 'servicePath').join('|')])).toEqual(
    tsharkFields(['-r', captureFile(file)], ['mpls.label', 'nsh.spi']),
  )
})

test('MPLS and NSH are named also with unknown content, and at any length', async () => {
  const frames = [joined(MACS, '8847 00010140 00000000'), joined(MACS, '894f 0fc0 0201 00004dff', PING)]
  const [mpls, nsh] = await explained(pcapng(ETHERNET, ...frames.map((frame) => packetBlock(frame))))
  expect([mpls!.summary, mpls!.problems]).toEqual(['MPLS label 16', []])
  expect([nsh!.summary, nsh!.problems]).toEqual(['NSH path 77 index 255', [expect.stringContaining('NSH headerWords')]])
  const cut = frames.flatMap((frame) => [15, 16, 17, 18, 21].map((length) => packetBlock(frame.subarray(0, length))))
  for (const { summary } of await explained(pcapng(ETHERNET, ...cut))) expect(summary).toMatch(/^(MPLS|NSH) /)
})

test('BIG TCP is whole without a jumbo option, under a snap length, and inside VXLAN', async () => {
  const outer = `4500 0000 0000 4000 4011 b6e9 c0000201 c0000202 c350 2118 0000 0000 08000000 00000100 ${MACS} 0800`
  const packets = [bigTcp(6), bigTcp(4), joined(outer, bigTcp(4))]
  const blocks = packets.flatMap((bytes) => [packetBlock(bytes), packetBlock(bytes.subarray(0, 128), bytes.length)])
  for (const { problems, headers } of await explained(pcapng(RAW_IP, ...blocks))) {
    expect(problems).toEqual([])
    expect(headers.slice(-2).map(({ layer }) => layer)).toEqual(['TCP', 'payload'])
  }
})

test('Geneve and VXLAN-GPE are found on the port of VXLAN and on any other', async () => {
  const packets = [
    toPort(8472, '0c000001 00000900', PING),
    toPort(999, '0c000001 00000900', PING),
    toPort(999, '0000 0800 00000700', PING),
  ]
  const ours = await explained(pcapng(RAW_IP, ...packets.map((bytes) => packetBlock(bytes))))
  expect(ours.map(({ headers }) => headers[2]!.layer)).toEqual(['VXLAN-GPE', 'VXLAN-GPE', 'Geneve'])
})

test('NFLOG is decoded in both byte orders, and its prefix stays text', async () => {
  const little = joined('02000005 08000100 08000100 0a000a00 64726f70 1b000000 08000400 00000002 58000900', PING)
  const [ours] = await expectAsTshark(pcapng(NFLOG, packetBlock(little)))
  const text = explanationText(ours!, { colour: false, unicode: false })
  expect(text).toContain('NFLOG  group 5 drop?, written by the capture program')
  expect(text).toMatch(/inputIndex +2 /)
  const [big] = await explained(pcapng(NFLOG, packetBlock(joined('07000005 00080001 08000100 00580009', PING))))
  expect(big!.summary).toBe(ours!.summary)
})

test('packets have the numbers of Wireshark, which also counts some blocks without a packet', async () => {
  const journal = block(9, Buffer.from('__REALTIME_TIMESTAMP=1700000000000000\nMESSAGE=hello\n\n'))
  const others = [
    journal,
    block(0xbad, words(32473, 1)),
    block(0x40000bad, words(32473, 1)),
    block(5, words(0, 0, 0)),
    block(0x7777, words(0)),
  ]
  const events = [0x204, 0x216, 0x221].map((type) => block(type, new Uint8Array(32)))
  const ours = await expectAsTshark(
    pcapng(RAW_IP, ...[...others, ...events].flatMap((other) => [other, packetBlock(PING)])),
  )
  expect(ours.at(-1)!.number).toBeGreaterThan(ours.length)
})

test('a link type that is not decoded is named, and no packet is made up', async () => {
  const [ours] = await explained(pcapng(253, packetBlock(patched(new Uint8Array(64), 12, '0800 45'))))
  expect(ours!.problems).toEqual([expect.stringContaining('link type 253 is not decoded')])
  expect(ours!.headers.some(isIpHeader)).toBe(false)
})

test.each([
  ['VLAN tags', joined(`${MACS} 8100`, Buffer.alloc(4_000_000, bytesFrom('0001 8100')))],
  [
    'IPv6 extension headers',
    joined(
      `${MACS} 86dd`,
      ipv6Packet(60, new Uint8Array(0), IPV6),
      Buffer.alloc(4_000_000, bytesFrom('3c00 0104 00000000')),
    ),
  ],
  [
    'tunnels',
    joined(
      `${MACS} 0800`,
      Array.from({ length: 900 }).reduce<Uint8Array>((inner) => inVxlan(4789, inner), PING),
    ),
  ],
])('a packet of endless %s is decoded up to the limit, which is named', async (_, frame) => {
  const [ours] = await explained(pcapng(ETHERNET, packetBlock(frame)))
  expect(ours!.headers).toHaveLength(65)
  expect(ours!.problems).toEqual([expect.stringContaining('more than 64 headers')])
})

test('hex digits in UTF-16 with no-break spaces between them are text', async () => {
  const digits = Array.from(tcpPacket(), (byte) => byte.toString(16).padStart(2, '0')).join('\u00a0')
  const { value } = await readPackets([Buffer.from(`\ufeff${digits}`, 'utf16le')], 'the text').next()
  expect(value).toMatchObject({ form: 'hex digits', frame: { bytes: { length: tcpPacket().length } } })
})
