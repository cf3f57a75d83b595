// No command that changes the running kernel is printed without a word about the next boot. A new command for one of these
// programs must get a note in src/base/reboot-notes.ts, or be listed here as one that needs none.
import { expect, test } from 'vitest'
import { rebootNoteOf } from '../src/base/reboot-notes.ts'
import { sh, step, steps, stepsOf, withLastingForm } from '../src/base/remedy.ts'
import { commandTemplates } from './support/rules/shell-rules.ts'
import { lineAt, projectFiles, type SyntaxNode } from './support/rules/source-tree.ts'

const KERNEL_PROGRAMS = 'ip|bridge|tc|sysctl|ethtool|modprobe|rmmod|nft|ip6?tables|ebtables|ipset|ipvsadm|conntrack|wg'
/** A template may get its program from a value. */
const RUNS_KERNEL_PROGRAM = new RegExp(`^(nsenter \\S+ )?(${KERNEL_PROGRAMS}|firewall-cmd) `)
const PROGRAM_IN_VALUE = [
  [/^VALUE (?=(route|rule|link|address|neighbour) )/, 'ip '],
  [/^VALUE (?=-[AIDPFN] )/, 'iptables '],
] as const

const NEEDS_NO_NOTE = [
  // These only read.
  /\b(show|list|get|monitor)\b|^ip6?tables -S |^sysctl [^-]|^ipvsadm -L|^wg gen/,
  /\b(ip|tc) (-\w+ )*(address|link|neigh|route|qdisc)(;|$)|^ip -V$/,
  // The operator's own namespace is no fault, and a reboot also deletes stale entries.
  /^ip netns add |^conntrack -D /,
  // These change the saved settings of firewalld, or get all their options from values.
  /^firewall-cmd (--permanent|--runtime-to-permanent|--reload|VALUE( VALUE)?$)/,
]

function sampleOf({ quasi }: SyntaxNode): string {
  const texts = (quasi as SyntaxNode).quasis as { readonly value: { readonly cooked: string } }[]
  const line = texts.map(({ value }) => value.cooked).join('VALUE')
  return PROGRAM_IN_VALUE.reduce((sample, [start, program]) => sample.replace(start, program), line)
}

test('every command of the sources that changes the kernel gets a note', () => {
  const files = projectFiles().filter(({ path, text }) => /^src\/.*\.tsx?$/.test(path) && text.includes('sh`'))
  const changing = files
    .flatMap((file) =>
      commandTemplates(file).map((template) => ({
        place: `${file.path}:${lineAt(file.text, template.start)}`,
        line: sampleOf(template),
      })),
    )
    .filter(({ line }) => RUNS_KERNEL_PROGRAM.test(line) && !NEEDS_NO_NOTE.some((pattern) => pattern.test(line)))
  expect(changing.length).toBeGreaterThan(50)
  expect(changing.filter(({ line }) => rebootNoteOf(line) === undefined)).toEqual([])
}, 120_000)

test.each([
  ['iptables -I FORWARD 11 -j ACCEPT', true],
  ['ip6tables-legacy -t raw -A PREROUTING -j ACCEPT', true],
  ['nft insert rule inet filter input handle 4 accept', true],
  [`nft 'add rule inet filter input iifname "a b" accept'`, true],
  [`firewall-cmd --zone="$(firewall-cmd --get-default-zone)" '--add-rich-rule=rule accept'`, true],
  ['ip -6 rule add to fd00::/48 lookup main', true],
  [`firewall-cmd --permanent '--add-rich-rule=rule accept'`, false],
  ['ufw allow 8472/udp', false],
  ['ip route get 192.0.2.2', false],
])('a command that is put together from values gets a note only if it needs one: %s', (line, needsNote) => {
  expect(rebootNoteOf(line) !== undefined).toBe(needsNote)
})

test('a remedy has each note once, after the last command that needs it, unless it has a lasting form', () => {
  const change = steps(step('Load a.', sh`modprobe a`), step('Load b.', sh`modprobe b`), 'Try again.')
  const texts = (remedy: typeof change) => stepsOf(remedy).map(({ text }) => text)
  expect(texts(change)).toEqual(['Load a.', 'Load b.', rebootNoteOf('modprobe a'), 'Try again.'])
  expect(texts(withLastingForm(change, 'Save that.'))).toEqual(['Load a.', 'Load b.', 'Try again.', 'Save that.'])
  expect(withLastingForm(change, null)).toBe(change)
})
