// How the lab's results read, on terminals of every kind.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { table } from '../../../src/base/table.ts'
import { mark, shown, terminalOf } from '../../../src/base/terminal.ts'
import { formatBitrate } from '../../../src/base/text.ts'
import { packageVersion } from '../../../src/base/version.ts'
import {
  aliasLine,
  iperfText,
  labStatusText,
  pingMatrix,
  pingText,
  suggestions,
  uninstalledProgram,
} from '../../../src/cli/lab/output.ts'
import type { LabReport } from '../../../src/learn/lab/lab.ts'
import { LAB_DEFAULTS, type LabOptions, planLab } from '../../../src/learn/lab/plan.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const PLAIN = { colour: false, unicode: true }
const ASCII = { colour: false, unicode: false }
const COLOUR = { colour: true, unicode: true }
const result = (from: string, to: string, received: number) => {
  return { from, to, sent: 1, received, averageMs: received === 0 ? null : 0.25 }
}

describe('a table', () => {
  test('lines its columns up and leaves no blanks at the ends', () => {
    const lines = table(
      ['A', 'LONG', 'C'],
      [
        ['x', 'y', ''],
        ['wide', 'z', 'last'],
      ],
      PLAIN,
    )
    expect(lines).toBe('A     LONG  C\nx     y\nwide  z     last\n')
  })

  test('does not count colour as width', () => {
    const [head, first] = table(['A', 'B'], [[mark(true, COLOUR), 'b']], COLOUR).split('\n')
    expect(head).toBe('A  B')
    expect(first).toMatch(/m {2}b$/)
  })
})

describe('the ping matrix', () => {
  const results = [result('a', 'b', 1), result('b', 'a', 0)]

  test('has a row for each sender and a column for each receiver', () => {
    expect(pingMatrix(results, PLAIN)).toBe('ms  a  b\na   ·  ✓ 0.25\nb   ✗  ·\n1 of 2 pings answered\n')
  })

  test('has an ASCII form', () => {
    expect(pingMatrix(results, ASCII)).toBe('ms  a     b\na   -     OK 0.25\nb   FAIL  -\n1 of 2 pings answered\n')
  })

  test('of one pair is a sentence', () => {
    expect(pingText(result('a', 'b', 0), PLAIN)).toBe('✗ a to b: 0 of 1 answered, no answer\n')
  })
})

describe('a terminal', () => {
  test.each([
    [{ LANG: 'C.UTF-8' }, true, { colour: true, unicode: true }],
    [{ LANG: 'C.UTF-8' }, false, { colour: false, unicode: true }],
    [{ LANG: 'en_US.utf8', NO_COLOR: '1' }, true, { colour: false, unicode: true }],
    [{ LC_ALL: 'C', LANG: 'C.UTF-8' }, true, { colour: true, unicode: false }],
    [{ TERM: 'dumb' }, true, { colour: false, unicode: false }],
    [{ FORCE_COLOR: '1' }, false, { colour: true, unicode: false }],
    [{ FORCE_COLOR: '0' }, false, { colour: false, unicode: false }],
  ])('with %o, interactive %s', (env, isTTY, expected) => {
    expect(terminalOf({ isTTY }, env)).toMatchObject(expected)
  })

  test('without Unicode gets stand-ins, with it the text itself', () => {
    expect(shown('5 µs → x', ASCII)).toBe('5 us -> x')
    expect(shown('5 µs → x', PLAIN)).toBe('5 µs → x')
  })
})

test.each([
  [0, '0.00 bit/s'],
  [999, '999 bit/s'],
  [1000, '1.00 kbit/s'],
  [98_765_432, '98.8 Mbit/s'],
  [9_410_000_000, '9.41 Gbit/s'],
  [999_900_000, '1000 Mbit/s'],
  [12_345_000_000_000, '12345 Gbit/s'],
])('%d bit/s reads %s', (bits, text) => {
  expect(formatBitrate(bits)).toBe(text)
})

test('socket buffer overflows are shown apart from network loss', () => {
  const measured = { from: 'a', to: 'b', protocol: 'udp', seconds: 1, bitsPerSecond: 1e8, bytes: 1 } as const
  const udp = { ...measured, retransmits: null, packets: 100, lostPackets: 3 }
  expect(iperfText({ ...udp, overflowedPackets: 2 }, PLAIN)).toBe(
    'a to b: UDP 100 Mbit/s in 1.0 s, 3 of 100 datagrams lost, 2 of them by a full socket buffer in b\n',
  )
  expect(iperfText({ ...udp, overflowedPackets: 0 }, PLAIN)).toMatch(/datagrams lost\n$/)
})

describe('the status of a lab', () => {
  const host = (name: string, counters: Record<string, number>, dataplane = 'userspace') => {
    const planned = { name, dataplane, underlayAddress: '192.168.56.11', subnet: '10.244.1.0/24' }
    const driver = dataplane === 'kernel' ? 'kernel' : 'plain'
    const status = { state: 'ready', dataplane, driver, peers: [], counters }
    return { ...planned, alive: true, daemonPid: 7, status } as never
  }
  const text = (...hosts: never[]) =>
    labStatusText({ name: 'lab', options: LAB_DEFAULTS, hosts, pods: [], faults: [] }, PLAIN)

  test('says which dataplane a host has chosen, and why', () => {
    const status = { state: 'ready', dataplane: 'userspace', driver: 'offload', peers: [], counters: {} }
    const why = 'auto: this kernel has no vxlan devices'
    const chooser = { ...(host('host2', {}) as object), dataplane: 'auto', status: { ...status, dataplaneWhy: why } }
    const printed = text(host('host1', {}), chooser as never)
    expect(printed).toMatch(/^host2 +userspace +offload /m)
    expect(printed).toContain('\n\nhost2: userspace (auto: this kernel has no vxlan devices)\n')
    expect(text(host('host1', {}))).not.toContain('host1:')
  })

  test.each([
    ['vxlan', 'userspace'],
    ['host-gw', '-'],
    ['aws-vpc', '-'],
  ] as const)('with %s shows the dataplane of a stopped host as %s', (backend, shown) => {
    const hosts = [{ ...(host('host1', {}) as object), alive: false, status: null } as never]
    const report = { name: 'lab', options: { ...LAB_DEFAULTS, backend }, hosts, pods: [], faults: [] }
    expect(labStatusText(report, PLAIN).split('\n')[1]!.split(/ +/)[1]).toBe(shown)
  })

  test('lists why packets were dropped, most frequent first', () => {
    const drops = { 'outbound.dropped.no-route': 2, 'inbound.dropped.too-big': 0, 'outbound.dropped-bytes.no-route': 9 }
    const lines = text(host('host1', drops), host('host2', { 'inbound.dropped.vni-unknown': 12 })).split('\n')
    const start = lines.findIndex((line) => line.startsWith('DROPPED'))
    expect(lines.slice(start, start + 4)).toEqual([
      'DROPPED  ON     DIRECTION  REASON',
      '12       host2  inbound    vni-unknown',
      '2        host1  outbound   no-route',
      '',
    ])
  })

  test('names the driver, and no number where drops are not counted', () => {
    const lines = text(host('host1', { 'inbound.lost.rx-queue-full': 3 }), host('host2', {}, 'kernel')).split('\n')
    expect(lines.slice(0, 3).map((line) => line.split(/ {2,}/))).toEqual([
      ['HOST', 'DATAPLANE', 'DRIVER', 'DAEMON', 'UNDERLAY', 'SUBNET', 'PEERS', 'DROPPED'],
      ['host1', 'userspace', 'plain', '✓ ready, pid 7', '192.168.56.11', '10.244.1.0/24', '0', '3'],
      ['host2', 'kernel', '-', '✓ ready, pid 7', '192.168.56.11', '10.244.1.0/24', '0', '-'],
    ])
  })

  test('has no such list when nothing was dropped', () => {
    expect(text(host('host1', { 'outbound.dropped.no-route': 0 }))).not.toMatch(/REASON/)
  })
})

describe('suggestions', () => {
  const report = (name: string): LabReport => {
    const options = { ...LAB_DEFAULTS, name }
    const pods = planLab(options).pods.map((pod) => ({ ...pod, address: '10.244.3.3', ipv6Address: null }))
    return { name, options, hosts: [], pods, faults: [] }
  }

  test('can be pasted', () => {
    expect(suggestions(report('lab'), '').split('\n')).toEqual(
      expect.arrayContaining([
        '  flannelette lab iperf pod1.1 pod3.2',
        '  flannelette lab exec pod1.1 -- ping -c 3 10.244.3.3',
      ]),
    )
  })

  test("end with the lesson's command if a lab with etcd has no kernel VTEP", () => {
    const [command] = /flannelette lab up --etcd.*\n/.exec(textOf('docs/by-hand.md'))!
    const printedWith = (flags: Partial<LabOptions>): string => {
      const options = { ...LAB_DEFAULTS, ...flags }
      return suggestions({ ...report('lab'), options, hosts: planLab(options).hosts as never }, '')
    }
    expect(printedWith({ etcd: true })).toContain(command)
    expect(printedWith({ etcd: true, kernel: ['host1'] })).not.toContain(command)
    expect(printedWith({})).not.toContain(command)
  })

  test('name the lab where it is not the usual one, before the words of a program', () => {
    expect(suggestions(report('demo'), '').split('\n')).toEqual(
      expect.arrayContaining([
        '  flannelette lab heal --name demo',
        '  flannelette lab exec pod1.1 --name demo -- ping -c 3 10.244.3.3',
      ]),
    )
  })

  test('begin with an alias that starts this build, if it runs from a clone', () => {
    const lines = suggestions(report('lab'), aliasLine(uninstalledProgram('/src/f/dist/src/main.js'))).split('\n')
    expect(lines[2]).toBe('  flannelette lab status')
    const script = `shopt -s expand_aliases\n${lines[1]}\nflannelette --version`
    expect(execFileSync('bash', ['-c', script], { encoding: 'utf8' })).toBe(`${packageVersion()}\n`)
  })

  test('have no alias if the shell finds the program', () => {
    const directory = temporaryDirectory()
    writeFileSync(join(directory, 'flannelette'), '')
    vi.stubEnv('PATH', directory)
    onTestFinished(() => void vi.unstubAllEnvs())
    expect(aliasLine(uninstalledProgram('/usr/lib/flannelette/dist/src/launcher.cjs'))).toBe('')
  })
})
