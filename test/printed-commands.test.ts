// Names from outside stay single words in every printed command: by a rule for the sources, and as a shell splits them.

import { describe, expect, test } from 'vitest'
import { shellCommand } from '../src/base/shell-command.ts'
import { shellLines } from '../src/base/wrap.ts'
import { stepText } from '../src/daemon/node/cleanup.ts'
import { acceptDevicesCommand } from '../src/host/firewall/remedy/accept-rules.ts'
import { describeRoute } from '../src/host/routes/route-entry.ts'
import { CONDITION_CODES, CONDITIONS, type Condition, condition, remedyOf } from '../src/model/status/conditions.ts'
import { commandsOf } from '../src/model/status/launch.ts'
import { examine } from '../src/tools/doctor/checks/all.ts'
import { decodeHint } from '../src/tools/trace/wireshark/wireshark-profile.ts'
import { healthy, status, withStatus } from './support/commands/doctor-facts.ts'
import { AWKWARD_DEVICES, AWKWARD_NAMES, callsOf } from './support/commands/printed-command.ts'
import { commandsOfSteps } from './support/commands/remedy-steps.ts'
import { commandsAreWordLists } from './support/rules/shell-rules.ts'

describe('the rule, which house-rules.test.ts applies to the sources', () => {
  /** The samples write `#{` for the start of a placeholder. */
  const complaintsAbout = (code: string) =>
    commandsAreWordLists([{ path: 'src/a.ts', text: `export const text = ${code.replaceAll('#{', '${')}` }])

  test.each([
    '`if no program needs it: ip route delete #{route}`',
    '`ip #{family}route show root #{subnet}`',
    '`ip link set #{shellWord(name)} up`',
    '`sysctl -w net.ipv4.conf.#{name}.rp_filter=2`',
    "`tcpdump -ni any 'host #{address}'`",
    "'run: kubectl describe node ' + name",
    "`#{shellCommand('etcdctl', 'del')} #{key}`",
    "`sh -c '#{shellCommand('cat', path)}'`",
    "words.map(shellWord).join(' ')",
  ])('refuses %s', (code) => {
    expect(complaintsAbout(code)).toHaveLength(1)
  })

  test.each([
    "`delete it: #{shellCommand('ip', 'link', 'delete', name)}, then start #{unit}`",
    "`#{shellCommand('echo', text)} > #{shellWord(path)}`",
    '`run flannelette doctor on #{peer}`',
    '`systemctl restart #{UNIT}`',
    '`the bridge #{name} is down`',
  ])('accepts %s', (code) => {
    expect(complaintsAbout(code)).toEqual([])
  })
})

describe.each(AWKWARD_DEVICES)('the device %s is one word', (dev) => {
  test('in the remedy of every conflicting route', () => {
    const route = describeRoute({ dst: '10.244.2.0/24', dev, protocol: 'static' })
    const codes = CONDITION_CODES.filter((code) => /^(direct-|network-)?route-conflict/.test(code))
    expect(codes).toHaveLength(4)
    for (const code of codes) {
      const [subject] = CONDITIONS[code].example
      const remedy = remedyOf({ code, subject, data: { route, others: 0 } } as Condition)
      expect(commandsOfSteps(remedy).flatMap(callsOf)).toEqual([
        ['ip', 'route', 'delete', '10.244.2.0/24', 'dev', dev, 'proto', 'static'],
      ])
    }
  })

  test('in a remedy of doctor', () => {
    const facts = withStatus({ node: { ...status().node!, underlayInterface: dev } })
    const { links } = healthy()
    const down = links.map((link) => ({ ...link, ifname: dev, flags: [] }))
    const findings = examine({ ...facts, links: down })
    const { remedy } = findings.find(({ check }) => check === 'underlay-interface')!
    expect(commandsOfSteps(remedy).flatMap(callsOf)).toEqual([['ip', 'link', 'set', dev, 'up']])
  })
})

test.each(AWKWARD_NAMES)('the name %j of a file, a lab or a cloud interface is one word', (name) => {
  const lines = [
    stepText({ kind: 'file', path: name }),
    commandsOf({ by: 'other', logFile: name }).log,
    commandsOf({ by: 'lab', lab: name, host: name }).log,
    ...commandsOfSteps(remedyOf(condition('cloud-source-check-on', name, {}))),
  ]
  expect(callsOf(lines.join('\n'))).toEqual([
    ['rm', '-f', name],
    ['tail', name],
    ['flannelette', 'lab', 'logs', name, '--name', name],
    ['aws', 'ec2', 'modify-network-interface-attribute', '--network-interface-id', name, '--no-source-dest-check'],
  ])
  expect(callsOf(commandsOfSteps(decodeHint([], name)).join('\n'))).toEqual([['tshark', '-r', name]])
})

test.each(['tcpdump -ni', 'df -h', 'kubectl describe node', 'chmod 400', 'tail'])(
  '%s keeps its words in a narrow terminal',
  (start) => {
    const words = [...start.split(' '), "it's a name; with, blanks", '$(x) y']
    for (let width = 12; width < 60; width += 6) {
      expect(callsOf(shellLines(shellCommand(...words), width).join('\n'))).toEqual([words])
    }
  },
)

test('a file or unit whose name starts with a dash is no option', () => {
  expect(stepText({ kind: 'file', path: '-r' })).toBe('rm -f ./-r')
  expect(commandsOf({ by: 'systemd', unit: '-x' }).start).toBe('systemctl start -- -x')
})

test('no command names a chain whose name nft would read as further commands', () => {
  const commandFor = (chain: string) => acceptDevicesCommand({ program: 'nft', table: 'inet filter', chain }, 'tap')
  expect(callsOf(commandFor('input')!)).toEqual([['nft', 'insert rule inet filter input iifname "tap*" accept']])
  expect(commandFor('input accept; list ruleset')).toBeNull()
})
