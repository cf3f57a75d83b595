// Real captures get the same verdict as a file, in each form that tcpdump prints, and after pasting has changed the text.
import { readFileSync } from 'node:fs'
import { beforeEach, describe, expect, test } from 'vitest'
import { explainPacket } from '../../../../src/tools/explain/explanation.ts'
import { CaptureAnalysis } from '../../../../src/tools/explain/verdict/capture-verdict.ts'
import { runMain } from '../../../support/commands/command-line.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'
import { captureFile, needCaptureTools, toolLines } from '../../../support/trace/capture-tools.ts'
import { readPackets } from '../../../support/trace/single-packets.ts'

beforeEach(needCaptureTools)

const pathOf = (file: string) => `${ROOT}/test/golden/captures/${file}`

function printed(name: string, flags = '-nn', filter = ''): string {
  const argv = ['tcpdump', ...flags.split(' '), '-r', pathOf(`${name}.pcap`), filter]
  return `${toolLines(argv, { TZ: 'UTC' }).join('\n')}\n`
}

async function explained(input: string | Buffer) {
  const analysis = new CaptureAnalysis()
  const problems: string[] = []
  let packets = 0
  for await (const packet of readPackets([Buffer.from(input)], 'input')) {
    const explanation = explainPacket(packet, [])
    analysis.add(explanation, true)
    problems.push(...explanation.problems)
    packets++
  }
  const { hints, ...verdict } = analysis.verdict()!
  return { ...verdict, hints: hints.join(' '), packets, problems }
}

const brokenAt = (columns: number) => (text: string) => text.replace(new RegExp(`.{${columns}}(?=.)`, 'g'), '$&\n')
const reflowed = (text: string) => text.replace(/(?=.{73})(.{1,72}) /g, '$1\n')

const PASTES: Readonly<Record<string, (text: string) => string>> = {
  'in a report': (text) => `Pods time out (a > b: why?)\n\`\`\`console\n${text}^C\nroot@node1:~# \n\`\`\`\nAny idea?`,
  'with CRLF': (text) => text.replaceAll('\n', '\r\n'),
  'as HTML': (text) => text.replaceAll('>', '&gt;').replaceAll(' ', '\u00a0'),
  'on one line': (text) => text.replaceAll('\n', ' '),
  indented: (text) => text.replace(/^/gm, '    '),
  'from 80 columns': brokenAt(80),
  'from 97 columns, trimmed': (text) => brokenAt(97)(text).replace(/ +$/gm, ''),
  'in a mail': reflowed,
  'in a quoted mail': (text) => reflowed(text).replace(/^/gm, '> '),
}

describe.each([
  ['healthy', 'answered', true, '6 requests got a response, and TCP data is acknowledged'],
  ['healthy-any', 'answered', true, '6 requests got a response'],
  ['service-any', 'answered', true, '3 requests got a response'],
  ['one-way', 'inconclusive', false, 'only one direction'],
  ['blocked-ping', 'unanswered', false, 'no response to 3 pings from 10.244.1.2 to 10.244.2.2'],
  ['blocked-syn-any', 'unanswered', true, 'no response to 4 TCP SYNs from 10.244.1.2 to 10.244.2.2 port 80'],
  ['blocked-dns', 'unanswered', false, 'no response to 3 DNS requests'],
  ['loss', 'unanswered', true, 'no response to 1 of 3 pings'],
  ['return-server', 'response-lost', true, 'the client acknowledges none'],
  ['return-any', 'response-lost', true, 'arrives in the tunnel, but does not come out of it'],
  ['rejected', 'rejected', true, '192.0.2.2 reports "administratively prohibited"'],
  ['rejected-ipv6', 'rejected', true, 'fd00:2::1 reports "administratively prohibited"'],
  ['no-device', 'rejected', true, '"port unreachable" for 192.0.2.2 port 8472'],
  ['refused', 'refused', true, 'port 81 is refused'],
  ['mtu', 'large-packets-lost', true, '1398 bytes from 10.244.1.2 to 10.244.2.2 port 80 was sent 6 times'],
  ['mtu-midway', 'large-packets-lost', true, 'was sent 6 times'],
  ['mtu-ping', 'large-packets-lost', true, 'only those of 1408 bytes or more'],
])('%s', (name, kind, certain, words) => {
  const expected = { kind, certain, text: expect.stringContaining(words), problems: [] }

  test(`is ${kind} as a file and as text`, async () => {
    const file = await explained(readFileSync(pathOf(`${name}.pcap`)))
    expect(file).toMatchObject(expected)
    for (const flags of ['-nn', '-nnv -tt', '-nnevvv', '-nneS -tttt --number', '-nnA', '-nnXX']) {
      expect(await explained(printed(name, flags)), flags).toMatchObject({ ...expected, packets: file.packets })
    }
  })

  test.each(['-nn', '-nnvv'])('is the same after pasting the output of %s', async (flags) => {
    const text = printed(name, flags)
    const { packets } = await explained(text)
    for (const [how, paste] of Object.entries(PASTES)) {
      expect.soft(await explained(paste(text)), how).toMatchObject({ ...expected, packets })
    }
  })
})

test.each([
  ['healthy-names.txt', 'answered', '6 requests'],
  ['blocked-syn-names.txt', 'unanswered', 'from pod1 to pod2 port http'],
  ['checksum-names.txt', 'unanswered', '4 TCP SYNs'],
  ['checksum.pcap', 'bad-checksum', 'bad outer UDP checksum in 4 packets from 192.0.2.1'],
])('%s is %s', async (file, kind, words) => {
  const expected = { kind, certain: true, text: expect.stringContaining(words) }
  expect(await explained(readFileSync(pathOf(file)))).toMatchObject(expected)
})

test.each([
  ['checksum', '-nnvv', '', 'bad-checksum'],
  ['checksum', '-nn', '', 'unanswered'],
  ['mtu', '-nn -T vxlan', '', 'large-packets-lost'],
  ['mtu', '-nnt', '', 'large-packets-lost'],
  ['healthy-any', '-nnt', '', 'answered'],
  ['healthy-any', '-nnttt', '', 'answered'],
  ['healthy', '-nnq', '', 'inconclusive'],
  ['blocked-ping', '-nnt', '', 'unanswered'],
  ['rejected', '-nntv', '', 'rejected'],
  ['no-device', '-nn', 'icmp', 'icmp-error'],
])('%s with %s %s is %s', async (name, flags, filter, kind) => {
  expect(await explained(printed(name, flags, filter))).toMatchObject({ kind })
})

test('with host names, only an outer checksum of 0xffff is known to be wrong', async () => {
  const text = readFileSync(pathOf('checksum-names.txt'), 'utf8').replace(/udp cksum 0x\w+/g, 'udp cksum 0xffff')
  expect(await explained(text)).toMatchObject({ kind: 'bad-checksum', certain: true })
})

describe('a healthy network gets no fault', () => {
  test.each(['healthy', 'healthy-any', 'service-any'])('wherever the text of %s is cut off', async (name) => {
    const text = printed(name, '-nnvv')
    const step = Math.floor(text.length / 40)
    for (let at = 400; at < text.length - 700; at += step) {
      for (const part of [text.slice(0, at), text.slice(at)]) {
        expect(['answered', 'inconclusive'], `at ${at}`).toContain((await explained(part)).kind)
      }
    }
  })

  test('if lines were left out', async () => {
    const text = printed('healthy').replace(/.*\n.*echo reply.*/, '...')
    expect(await explained(text)).toMatchObject({ kind: 'answered' })
  })

  test('if the addresses were replaced, so that partial checksums no longer fit them', async () => {
    const text = printed('healthy', '-nnvv').replaceAll('192.0.2.', '198.51.100.').replaceAll('10.244.', '10.1.')
    expect(await explained(text)).toMatchObject({ kind: 'answered' })
  })

  test('if a filter of explain selects one direction', async () => {
    const { out } = await runMain('explain', pathOf('healthy.pcap'), '--inner', 'icmp and src host 10.244.1.2')
    expect(out).toContain('3 requests got a response')
  })
})

test.each([
  ['src 192.0.2.1', 'inconclusive', false],
  ['-Q out', 'inconclusive', false],
  ['| grep request', 'unanswered', false],
  ['udp dst port 8472', 'unanswered', true],
])('pings without replies below "tcpdump %s" are %s', async (words, kind, certain) => {
  const text = `[root@node1 ~]# tcpdump -nni eth0 ${words}\nlistening on eth0\n${printed('blocked-ping')}`
  expect(await explained(text)).toMatchObject({ kind, certain })
})

test('the captures of two hosts are compared, not mixed', async () => {
  const text = `On node1:\n${printed('return-client')}On node2:\n${printed('return-server')}`
  const hints = expect.stringContaining('Capture 2 has the response that capture 1 lacks')
  expect(await explained(text)).toMatchObject({ kind: 'response-lost', hints })
  expect(await explained(printed('healthy').repeat(3))).toMatchObject({ kind: 'answered' })
})

test.each([
  ['3 ARP requests', 'ARP, Request who-has 10.244.2.0 tell 10.244.1.0, length 28'],
  ['3 WireGuard handshakes', 'IP 192.0.2.1.51820 > 192.0.2.2.51820: UDP, length 148'],
])('names %s without a response', async (words, line) => {
  const text = [10, 15, 20].map((second) => `08:00:${second}.000000 ${line}\n`).join('')
  expect((await explained(text)).text).toContain(`no response to ${words}`)
})

test('a segment that arrives in the end is still reported', async () => {
  const acknowledgment = 'IP 10.244.2.2.80 > 10.244.1.2.PORT: Flags [.], ack 1399, win 64, length 0'
  const text = printed('mtu')
  const [, port] = /10\.244\.1\.2\.(\d+)/.exec(text)!
  expect(await explained(text + acknowledgment.replace('PORT', port!))).toMatchObject({ kind: 'retransmitted' })
})

test('other traffic does not make a tunnel without responses look healthy', async () => {
  const text = `${printed('healthy')}IP 192.0.2.1.8285 > 192.0.2.3.8285: UDP, length 84`
  expect((await explained(text)).text).toContain('tunnel packets go from 192.0.2.1 to 192.0.2.3 port 8285')
})

describe('the command', () => {
  const path = pathOf('blocked-syn-names.txt')

  test('ends text, JSON and a page with the verdict, and exits with 0', async () => {
    const page = captureFile()
    const { code, out } = await runMain('explain', path, '--html', page)
    expect(code).toBe(0)
    expect(out).toMatch(/flannel\.1 out.*calls OTV is VXLAN.*Verdict: no response.*leaving by eth0/s)
    expect(readFileSync(page, 'utf8')).toContain('Verdict: no response')
    const { packets, verdict } = JSON.parse((await runMain('explain', path, '--json')).out)
    expect(packets[0]).toMatchObject({ form: 'tcpdump text', interface: 'veth1', hex: '', headers: [] })
    expect(verdict).toMatchObject({ kind: 'unanswered', certain: true, packet: 1 })
  })

  test('refuses to filter text', async () => {
    const err = expect.stringContaining('need the bytes')
    expect(await runMain('explain', path, '--inner', 'tcp')).toEqual({ code: 2, out: '', err })
  })

  test('escapes control characters in names', async () => {
    const { out } = await runMain('explain', 'IP a\x07 > b\x08: ICMP echo request, id 1, seq 1, length 64')
    expect(out).toContain('from a\\x07 to b\\x08')
  })
})
