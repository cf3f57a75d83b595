// Wrapped text stays valid for copying.
import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { paragraph, shellLines, wrapLines } from '../../../src/base/wrap.ts'

test('further lines are indented by the label as the terminal shows it', () => {
  expect(paragraph('one two three', { colour: false, unicode: false, columns: 10 }, '→ ')).toBe(
    '-> one two\n   three\n',
  )
})

test('a long word stays whole, and a long list is split after a comma', () => {
  expect(wrapLines('in /var/lib/flannelette at http://a:1,http://b:2', 12)).toEqual([
    'in',
    '/var/lib/flannelette',
    'at',
    'http://a:1,',
    'http://b:2',
  ])
})

test.for([
  "iptables -I INPUT -p udp --dport 8472 -m comment --comment 'pods, by VXLAN' -j ACCEPT",
  "firewall-cmd '--first=a b c d' '--second=e f g'",
])('a shell reads the lines of "%s" as the same command', (command) => {
  const argumentsOf = (text: string) => execFileSync('sh', ['-c', `printf '<%s>' ${text}`], { encoding: 'utf8' })
  for (const width of [20, 45, 70]) {
    const lines = shellLines(command, width)
    expect(lines.filter(({ length }) => length > width)).toEqual([])
    expect(argumentsOf(lines.join('\n    '))).toBe(argumentsOf(command))
  }
})

test('an option stays on one line with its value', () => {
  expect(shellLines('flannelette lab heal host1 --name demo', 36)).toEqual([
    'flannelette lab heal host1 \\',
    '--name demo',
  ])
})
