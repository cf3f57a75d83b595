// Filters select the packets that tcpdump selects, with libpcap and without it.
import fc from 'fast-check'
import { beforeEach, describe, expect, test } from 'vitest'
import { type BpfProgram, bpfMatcher, isBpfProgram } from '../../../../../dataplane/index.ts'
import { runBasicProgram } from '../../../../../src/tools/trace/filter/basic-expression.ts'
import {
  compileExpression,
  compileFilter,
  type FilterSubject,
} from '../../../../../src/tools/trace/filter/trace-filter.ts'
import { fragmentHeader, IPV6, icmpEcho, ip, tcpPacket, udpPacket, viewOf } from '../../../../support/engine/packets.ts'
import { rounds } from '../../../../support/seed.ts'
import { captureFile, needCaptureTools, toolLines } from '../../../../support/trace/capture-tools.ts'
import { seededRandom } from '../../../../support/wire/seeded-random.ts'
import { pcapOf } from '../../../../support/wire/tshark.ts'

const LINKTYPE_RAW = 101
const random = seededRandom(1)
const below = (limit: number) => Math.floor(random() * limit)
const VALID = [
  {},
  { source: '10.244.2.3', destination: '192.168.7.1', sourcePort: 80, destinationPort: 53, flags: 2 },
  { options: new Uint8Array(8).fill(1) },
  { fragmentWord: 100 },
  IPV6,
  { source: IPV6.destination, destination: 'fe80::1', sourcePort: 80 },
  { ...IPV6, extensions: [fragmentHeader(0, 1)] },
].flatMap((options) =>
  [icmpEcho, tcpPacket, udpPacket].map((make) => make({ ...options, payload: new Uint8Array(40) })),
)
const MUTATED = VALID.flatMap((packet) =>
  Array.from({ length: 20 }, () => packet.map((byte) => (below(8) === 0 ? below(256) : byte))),
)
const WHOLE = [...VALID, ...MUTATED]
const TRUNCATED = MUTATED.map((packet) => packet.subarray(0, 1 + below(50)))
const withoutLibpcap = async () => null

function expectSameAsTcpdump(program: BpfProgram | null, expression: string, packets: readonly Uint8Array[]): void {
  const matches = bpfMatcher(JSON.parse(JSON.stringify(program)))
  const selected = [...packets.keys()].filter((index) => {
    const packet = packets[index]!
    return matches(viewOf(Uint8Array.of(1, 2, 3, ...packet)), 3, packet.length, packet.length)
  })
  // The time of a packet is its index.
  const lines = toolLines(['tcpdump', '-nqtt', '-r', captureFile(pcapOf(packets, LINKTYPE_RAW)), '--', expression])
  expect(selected).toEqual(lines.flatMap((line) => /^(\d+)\.000000 /.exec(line)?.[1] ?? []).map(Number))
  expect([0, packets.length]).not.toContain(selected.length)
}

describe('beside tcpdump', () => {
  beforeEach(needCaptureTools)

  test.each([
    'icmp and host 10.244.2.3',
    'not (tcp portrange 50-90 or net fd00:10::/32)',
    'tcp[tcpflags] & tcp-syn != 0',
    'greater 84',
    'ip[2:2] - ((ip[0] & 0xf) << 2) - ((tcp[12] & 0xf0) >> 2) = 40',
    'ip[16:4] > 0x80000000',
    'ip[16:4] >= ip[12:4]',
    '(ip[16:4] * ip[12:4]) % 7 < 3',
    'ip[16:4] / ip[1] > 1000000',
    'ip[16:4] % ip[1] != 1',
    'ip[16:4] >> ip[9] != 0',
    'ip[16:4] << ip[8] = 0',
    '((ip[16:4] + ip[16:4]) ^ ip[12:4]) | 1 > 0x80000000',
    '-ip[1] > 5',
    'ip[ip[1] - 1] = 0',
    'ip[len - 4:4] = 0',
  ])('%s', async (expression) => {
    expectSameAsTcpdump(await compileExpression(expression), expression, [...WHOLE, ...TRUNCATED])
  })

  test.each([
    'ip and not udp and not icmp',
    'ip6 and not icmp6',
    'tcp',
    'port 80',
    'udp dst port 53',
    'not tcp src port 80',
    ' icmp  and host 10.244.2.3',
    'dst net 192.168.0.0/17',
    'src host fd00:10:244:2::3',
    'dst net fd00:10:244::/47',
  ])('without libpcap: %s', async (expression) => {
    const program = (await compileExpression(expression, withoutLibpcap))!
    expectSameAsTcpdump(program, expression, WHOLE)
    const matches = bpfMatcher(program)
    const differs = (packet: Uint8Array) =>
      runBasicProgram(program, packet) !== matches(viewOf(packet), 0, packet.length, packet.length)
    expect([...WHOLE, ...TRUNCATED].filter(differs)).toEqual([])
  })

  test.each([
    ['tcp port', 'pcap-filter(7)'],
    ['ip.addr == 10.0.0.1', 'display filter'],
    ['10.244.2.3', "'host' before"],
    ['host 10.244.2.0/24', "'net 10.244.2.0/24'"],
    ['reason no-route', '--reason'],
    ['ether host 2:0:0:0:0:1', 'only the IP header'],
    ['ip6 protochain 6', 'not use protochain'],
  ])('%s is refused with a hint', async (inner, remedy) => {
    const refusal = { code: 'usage', message: expect.stringContaining(inner), remedy: expect.stringContaining(remedy) }
    await expect(compileFilter({ inner })).rejects.toMatchObject(refusal)
  })
})

test.each(['tcp or udp', 'port 65536', 'port 010', 'host a', 'tcp and'])('%s needs libpcap', async (expression) => {
  await expect(compileExpression(expression, withoutLibpcap)).rejects.toThrow('libpcap is not installed')
})

test('a packet must meet every part of a filter, at any of its capture points', async () => {
  const whole = (bytes: Uint8Array) => ({ bytes, length: bytes.length })
  const parts = { inner: 'icmp', outer: 'udp', verdict: 'dropped', reason: 'no-route,too-big', peer: '::1,192.0.2.2' }
  const { matches } = await compileFilter(parts)
  const inner = [tcpPacket(), icmpEcho()].map(whole)
  const subject: FilterSubject = {
    inner,
    outer: [whole(udpPacket())],
    verdict: 'dropped',
    reason: 'too-big',
    peers: [ip('192.0.2.2')],
  }
  expect(matches(subject)).toBe(true)
  for (const change of [{ inner: [] }, { outer: inner }, { verdict: 'sent' }, { reason: null }, { peers: [1] }]) {
    expect(matches({ ...subject, ...change })).toBe(false)
    expect((await compileFilter({ inner: ' ' })).matches({ ...subject, ...change })).toBe(true)
  }
  await expect(compileFilter({ reason: 'no-rout' })).rejects.toMatchObject({ remedy: 'Did you mean no-route?' })
  await expect(compileFilter({ peer: 'x' })).rejects.toThrow('not an IP address')
})

describe('a program from another process', () => {
  const ACCEPT = [6, 0, 0, 1] as const

  test.each([
    ['no list', null],
    ['no instruction', []],
    ['no return', [[0, 0, 0, 0]]],
    ['source text', [[32, 0, 0, 'process.exit()'], ACCEPT]],
    ['a negative offset', [[32, 0, 0, -4], ACCEPT]],
    ['a jump backwards', [[5, 0, 0, 0xffff_ffff], ACCEPT]],
    ['a jump beyond the end', [[21, 0, 1, 0], ACCEPT]],
    ['a seventeenth scratch word', [[2, 0, 0, 16], ACCEPT]],
    ['an unknown opcode', [[0xf5, 0, 0, 0], ACCEPT]],
    ['too many instructions', Array(4097).fill(ACCEPT)],
  ])('is refused with %s', (_, program) => {
    expect(() => bpfMatcher(program as BpfProgram)).toThrow(RangeError)
  })

  test('never reads outside the packet', () => {
    const operand = fc.oneof(fc.nat(20), fc.constantFrom(2 ** 31, 2 ** 32 - 1))
    const instruction = fc
      .tuple(fc.nat(180), fc.nat(1), fc.nat(1), operand)
      .filter((one) => isBpfProgram([one, ACCEPT, ACCEPT]))
    const property = fc.property(fc.array(instruction), fc.uint8Array(), (program, packet) => {
      expect(bpfMatcher([...program, ACCEPT, ACCEPT])(viewOf(packet), 0, packet.length, 1500)).toBeTypeOf('boolean')
    })
    fc.assert(property, { numRuns: rounds(1000) })
  })
})
