// `flannelette explain` from its arguments to its output, with frames of the kernel.
import { readFileSync, writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { hexOf } from '../../../../dataplane/index.ts'
import { PcapngWriter } from '../../../../src/tools/trace/wireshark/pcapng-writer.ts'
import { runMain } from '../../../support/commands/command-line.ts'
import { IPV6, icmpEcho } from '../../../support/engine/packets.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'
import { goldenStateDirectory } from '../../../support/trace/golden-node.ts'
import { NAMES, tracedPair } from '../../../support/trace/traced-pair.ts'
import { goldenFrame } from '../../../support/wire/golden-frames.ts'
import { patched } from '../../../support/wire/hex-bytes.ts'
import { pcapOf } from '../../../support/wire/tshark.ts'

const PING = goldenFrame('vxlan-noudpcsum/icmp-echo-request')
const WRONG_VNI = patched(PING, 46, '000002')
const CAPTURE = pcapOf([PING, goldenFrame('vxlan-udpcsum/tcp-syn-ack'), WRONG_VNI])

beforeEach(() => void vi.stubEnv('NO_COLOR', '1').stubEnv('LC_ALL', 'C.UTF-8').stubEnv('COLUMNS', '120'))
afterEach(() => void vi.unstubAllEnvs())

function fileOf(content: Uint8Array): string {
  const path = `${temporaryDirectory()}/input`
  writeFileSync(path, content)
  return path
}

const documentOf = async (...argv: string[]) => JSON.parse((await runMain('explain', '--json', ...argv)).out)
const numbersIn = (text: string) => text.match(/^ {0,3}\d+/gm)?.map(Number) ?? []

test('the output in docs/explain.md is real', async () => {
  const { out } = await runMain('explain', hexOf(PING), '--state-dir', await goldenStateDirectory(2))
  const blocks = readFileSync(`${ROOT}/docs/explain.md`, 'utf8').match(/(?<=```text\n)[^`]+/g)!
  for (const excerpt of blocks.flatMap((block) => block.split('…\n'))) expect(out).toContain(excerpt)
})

test.each([
  [[], [1, 2, 3]],
  [
    ['-c', '2'],
    [1, 2],
  ],
  [
    ['--inner', 'icmp'],
    [1, 3],
  ],
  [['--outer', 'src host 192.168.56.12'], [2]],
  [['--inner', 'icmp', '--outer', 'src host 192.168.56.12'], []],
  [
    ['--peer', '192.168.56.11'],
    [1, 2, 3],
  ],
  [['--peer', '192.168.56.13,10.244.1.2'], []],
  [['--verdict', 'sent'], [2]],
  [['--reason', 'vni-unknown'], [3]],
  [['--packet', '4'], []],
])('%j selects %j', async (flags, numbers) => {
  const { code, out } = await runMain(
    'explain',
    fileOf(CAPTURE),
    '--state-dir',
    await goldenStateDirectory(2),
    ...flags,
  )
  expect(numbersIn(out)).toEqual(numbers)
  expect(code).toBe(numbers.length > 0 ? 0 : 1)
})

test.each([
  ['written to the TUN', PING, 2, {}],
  ['sent to 192.168.56.12', PING, 1, {}],
  ['sent to 192.168.56.12', PING.subarray(64), 1, {}],
  ['dropped: too-big', patched(goldenFrame('vxlan-udpcsum/udp-first-fragment'), 70, '4000'), 1, { MTU: 1400 }],
  ['dropped: vni-unknown', PING, 2, { VNI: 7 }],
  ['dropped by the kernel: the tunnel listens on port 4789', PING, 2, { Port: 4789 }],
  ['dropped by the kernel: outer UDP checksum: wrong', patched(PING, 40, '0001'), 2, {}],
  ['not simulated: the outer IP header is missing', PING.subarray(42), 2, {}],
  ['not simulated: the kernel reassembles', patched(PING, 20, '2000'), 2, {}],
  ['not simulated: neither outer address', patched(PING, 33, '63'), 2, {}],
] as const)('predicts "%s"', async (text, bytes, host, backend) => {
  const { packets } = await documentOf(hexOf(bytes), '--state-dir', await goldenStateDirectory(host, backend))
  expect(packets[0].prediction.text).toContain(text)
})

test.each([
  ['98 bytes at pod and bridge, 84 at the TUN, 106 at the UDP socket, 134 as outer IP packet, 148 at', hexOf(PING)],
  ['-d udp.port==4660,vxlan', hexOf(patched(PING, 36, '1234'))],
  ['A partial checksum', hexOf(patched(PING, 40, 'f1eb'))],
  ['An outer fragment', hexOf(patched(PING, 20, '2000'))],
  ['the inner packet is not available', hexOf(patched(PING, 20, '00b9'))],
  ['illegal over IPv6 unless the tunnel allows it', `6000000000721140${'fd'.repeat(32)}${hexOf(PING.subarray(34))}`],
])('hints "%s"', async (text, hex) => expect((await documentOf(hex)).packets[0].hints.join()).toContain(text))

test.each([NAMES, new Map()])('--peer selects both capture points of a trace with $size names', async (names) => {
  const { a, b, onA, onB, journeys } = tracedPair()
  a.send(icmpEcho())
  b.receive()
  const writer = new PcapngWriter([onA.node, onB.node], names)
  const path = fileOf(Buffer.concat([writer.start(), writer.add(journeys()[0]!), writer.end(0)]))
  expect(numbersIn((await runMain('explain', path, '--peer', '192.0.2.1')).out)).toEqual([3, 4])
})

test('a truncated capture yields its whole packets in every form, then the error', async () => {
  const path = fileOf(CAPTURE.subarray(0, -1))
  const { code, out, err } = await runMain('explain', path, '--html', `${path}.html`)
  expect([code, numbersIn(out)]).toEqual([1, [1, 2]])
  expect(err).toMatch(/truncated .* after 2 packets/)
  expect(readFileSync(`${path}.html`, 'utf8')).toContain('The first 2 packets')
  expect(await documentOf(path)).toMatchObject({ complete: false, packets: [{ hex: hexOf(PING) }, { number: 2 }] })
})

/** Returns the capture of three pings: delivered, dropped and lost. */
function fileOfTrace(): string {
  const { a, b, onA, onB, journeys } = tracedPair()
  a.send(icmpEcho())
  b.receive()
  for (const destination of ['10.244.9.9', '10.244.2.9']) a.send(icmpEcho({ destination }))
  const writer = new PcapngWriter([onA.node, onB.node], NAMES)
  return fileOf(Buffer.concat([writer.start(), ...journeys().map((journey) => writer.add(journey)), writer.end(0)]))
}

test.each([
  ['--verdict=sent', 'a:eth0', []],
  ['--verdict=delivered', 'b:flannel.1', []],
  ['--verdict=lost', 'a:eth0', ['lost according to the trace']],
  ['--verdict=dropped', 'a:flannel.1', ['dropped according to the trace']],
  ['--reason=too-big,no-route', 'a:flannel.1', ['dropped according to the trace']],
])('%s selects by what a trace recorded', async (flag, name, problems) => {
  const { packets } = await documentOf(fileOfTrace(), flag)
  expect(packets).toMatchObject([{ interface: name, problems }])
  expect(packets[0].hints.join().includes('placeholders')).toBe(name === 'a:eth0')
})

test('a capture without verdicts is not mistaken for one without drops', async () => {
  expect((await runMain('explain', fileOf(CAPTURE), '--verdict=dropped')).err).toContain('add --simulate')
  expect((await runMain('explain', fileOfTrace(), '--reason=too-big')).err).toMatch(/none matches\n$/)
})

test('reads a big-endian capture in nanoseconds', async () => {
  const headers = 'a1b23c4d 00020004 00000000 00000000 0000ffff 00000001 00000001 075bcd15 00000094 00000094'
  const file = fileOf(Buffer.from(headers.replaceAll(' ', '') + hexOf(PING), 'hex'))
  expect((await documentOf(file)).packets).toMatchObject([{ time: '1970-01-01T00:00:01.123456789Z', hex: hexOf(PING) }])
})

test.each([
  ['ipv4', icmpEcho()],
  ['ipv6', icmpEcho(IPV6)],
  ['ethernet', patched(PING, 0, '45000094')],
  ['ethernet', patched(PING, 0, '62000000000102000000000288cc')],
])('a packet that is labelled as Ethernet starts at %s', async (layer, bytes) => {
  expect((await documentOf(fileOf(pcapOf([bytes])))).packets[0].start.layer).toBe(layer)
})

test('reads text in UTF-16', async () => {
  const file = fileOf(Buffer.from(`\ufeff${hexOf(PING)}\r\n`, 'utf16le'))
  expect((await documentOf(file)).packets).toMatchObject([{ hex: hexOf(PING) }])
})

test('a document says that it reached its limit', async () => {
  const { out, err } = await runMain('explain', '--json', fileOf(pcapOf(Array(501).fill(PING.subarray(0, 6)))))
  expect(JSON.parse(out).complete).toBe(false)
  expect(err).toContain('stopped after 500 packets')
})

test.each([
  ['cannot read missing.pcap: no such file or directory (ENOENT)', () => ['missing.pcap']],
  ['EISDIR', () => [temporaryDirectory()]],
  ['zcat FILE | flannelette explain', () => [fileOf(gzipSync(CAPTURE))]],
  ['zstdcat FILE', () => [fileOf(patched(PING, 0, '28b52ffd'))]],
  ['editcap FILE -', () => [fileOf(Buffer.from('snoop\0\0\0'))]],
  ['has more than 1 MiB', () => ['/dev/zero']],
  ['pass it with --inner', () => [fileOf(CAPTURE), 'icmp']],
  ['has no readable lease.json', () => [hexOf(PING), '--state-dir', temporaryDirectory()]],
])('refuses with "%s"', async (text, argv) => {
  expect(await runMain('explain', ...argv())).toEqual({ code: 2, out: '', err: expect.stringContaining(text) })
})

test('the worst connection gives the verdict, also if the network has no fault', async () => {
  const text = `10:00:00.000000 IP 10.244.2.2.80 > 10.244.1.2.40000: Flags [.], seq 1:1001, ack 1, win 64, length 1000
10:00:00.001000 IP 10.244.1.2.40000 > 10.244.2.2.80: Flags [.], ack 1001, win 0, length 0
10:00:24.001000 IP 10.244.1.2.40000 > 10.244.2.2.80: Flags [.], ack 1001, win 64, length 0`
  const { out } = await runMain('explain', text)
  expect(out).toMatch(/^! +Verdict: .*window of 10\.244\.1\.2 was closed for 24\.0 s/m)
  expect(out).not.toContain('no fault')
})
