// Text in, the same bytes out: the output of the real programs, and forms of programs that cannot run in a test.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { hexOf } from '../../../../dataplane/index.ts'
import { guessFirstHeader } from '../../../../src/tools/explain/input.ts'
import { readPasted } from '../../../../src/tools/explain/pasted.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { unmetRequirement } from '../../../support/runner/requirements.mjs'
import { GOLDEN_FRAMES, goldenFrame } from '../../../support/wire/golden-frames.ts'
import { bytesFrom } from '../../../support/wire/hex-bytes.ts'
import { pcapOf } from '../../../support/wire/tshark.ts'

const PING = goldenFrame('vxlan-udpcsum/icmp-echo-request')
const FRAMES = GOLDEN_FRAMES.map(({ bytes }) => bytes)
/** Repeated lines, an odd length, all byte values, and characters that look like hex. */
const AWKWARD = Buffer.concat([
  PING,
  Buffer.alloc(76),
  Uint8Array.from({ length: 256 }, (_, byte) => byte),
  Buffer.from('0123456789abcdefab cd 12 ef'),
])
const read = (text: string) => readPasted(text).packets.map((packet) => hexOf(packet))
const asInChat = (text: string) =>
  `\`\`\`text\n${text
    .replace(/[ \t]+/g, ' ')
    .replace(/^/gm, '> ')
    .replaceAll('\n', '\r\n')}\n\`\`\``

function outputOf(command: string, input: Uint8Array, { skip }: TestContext): string {
  const cwd = temporaryDirectory()
  writeFileSync(`${cwd}/input`, input)
  const { status, stdout, stderr } = spawnSync('sh', ['-c', `${command} input`], { cwd, encoding: 'utf8' })
  if (status === 127) skip(unmetRequirement([command.split(' ')[0]]))
  expect(status, stderr).toBe(0)
  return stdout
}

test.for([
  'xxd',
  'xxd -a',
  'xxd -g1 -u',
  'xxd -g4 -c32',
  'xxd -p',
  'xxd -i',
  'xxd -i <',
  'hexdump',
  'hexdump -C',
  'od -tx1',
  'od -x',
  'od -Ax -tx1z',
  'od -Ad -tx1',
  'od -An -v -tx1',
  'base64',
  `python3 -c 'import sys; print(sys.stdin.buffer.read())' <`,
])('%s', (command, context) => {
  for (const bytes of [PING, AWKWARD]) {
    const text = outputOf(command, bytes, context)
    expect(read(text)).toEqual([hexOf(bytes)])
    // Blanks inside a string are data.
    if (!command.startsWith('python')) expect(read(asInChat(text))).toEqual([hexOf(bytes)])
  }
})

test.for([
  ['tcpdump -n -x -r - <', 14],
  ['tcpdump -n -X -r - <', 14],
  ['tcpdump -n -xx -r - <', 0],
  ['tcpdump -n -evv -XX -r - <', 0],
  ['tshark -n -P -x -r', 0],
] as const)('%s', { tags: ['tcpdump', 'tshark'] }, ([command, from], context) => {
  const text = outputOf(command, pcapOf(FRAMES), context)
  const expected = FRAMES.map((bytes) => hexOf(bytes.subarray(from)))
  expect(read(text)).toEqual(expected)
  expect(read(asInChat(text))).toEqual(expected)
})

test.each([
  '4500 0054 0a22 4000',
  '45000054\n0a224000',
  '45:00:00:54:0A:22:40:00',
  '0x450000540a224000',
  ',0x0000:  4500 0054\n,0x0004:  0a22 4000',
  ';0x0000:  4500 0054\n;0x0004:  0a22 4000',
  '""\t"0x0000:  4500 0054"\n""\t"0x0004:  0a22 4000"',
  '[69 0 0 84 10 34 64 0]',
  '[]byte{0x45, 0x0, 0x0, 0x54, 0xa, 0x22, 0x40, 0x0}',
  '/* Frame (8 bytes) */\nstatic const unsigned char pkt1[8] = {\n0x45, 0x00, 0x00, 0x54, /* E.}T */\n0x0a, 0x22, 0x40, 0x00\n};',
  '0x4010 <packet>:\t0x45\t0x00\t0x00\t0x54\n0x4014 <packet+4>:\t0x0a\t0x22\t0x40\t0x00',
  '\\x45\\x00\\x00\\x54\\x0a\\x22\\x40\\x00',
  '"\\x45\\x00\\x00\\x54" \\\n"\\x0a\\x22\\x40\\x00"',
  'read(7, "E\\0\\0T\\n\\"@\\0", 1500) = 8',
  '[ 12.5] skb len=8\n[ 12.5] skb headroom: 00000000: ff ff\n[ 12.5] skb linear:   00000000: 45 00 00 54 0a 22 40 00',
  'Mar  3 10:00:01 node kernel: rx: ffff888004a3c010: 45 00 00 54 0a 22 40 00  E..T."@.',
])('%j', (text) => expect(read(text)).toEqual(['450000540a224000']))

test('an empty line separates packets', () => expect(read('0000 0000\n\n4500')).toEqual(['00000000', '4500']))

test.each([
  [' \n', 'the input is empty'],
  ['A pod cannot reach the other node', 'found no packet in "A pod'],
  ['450000540A22400O', 'found no packet'],
  ['45000', '5 hex digits are not whole bytes'],
  ['0000: 4500 0054\n0008: 4001 d39f', 'line 2: offset 0008 does not follow'],
  ['00000000  45 00\n*\n7ffffff0', 'line 3: offset 7ffffff0 does not follow'],
])('refuses %j', (text, message) => expect(() => read(text)).toThrow(message))

test.each([
  ['ethernet', '', 0],
  ['ipv4', '', 14],
  ['udp', '', 34],
  ['vxlan', '', 42],
  ['ethernet', '', 50],
  ['ip', '', 64],
  ['virtio-net', '00000000000000000000', 64],
  ['sll', '0004 0001 0006 0a000000000a0000 0800', 14],
  ['sll2', '0800 0000 00000100 0001 04 06 0a000000000a0000', 14],
] as const)('recognises a start at %s %s, byte %d', (layer, prefix, from) => {
  for (const { name, bytes } of GOLDEN_FRAMES) {
    const guess = guessFirstHeader(Buffer.concat([bytesFrom(prefix), bytes.subarray(from)]))
    expect(guess, name).toMatchObject({ layer: layer === 'ip' ? `ipv${bytes[from]! >> 4}` : layer, certainty: 'sure' })
  }
})

test('admits a guess', () =>
  expect(guessFirstHeader(Buffer.from('Every byte of this is text, not a header.')).certainty).toBe('guess'))

test('what tshark has reassembled is no packet', (context) => {
  const dump = (bytes: Uint8Array) => outputOf('od -Ax -tx1', bytes, context)
  const frame = `Frame (${PING.length} bytes):\n${dump(PING)}`
  const text = `${frame}Reassembled IPv4 (${AWKWARD.length} bytes):\n${dump(AWKWARD)}\n${dump(PING)}`
  expect(read(text)).toEqual([hexOf(PING), hexOf(PING)])
})
