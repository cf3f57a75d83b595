// Every command in a step is valid: those that the sources mark with `sh`, and those of the conditions with real values.
import { expect, test } from 'vitest'
import { CONDITION_CODES, CONDITIONS, type Condition, remedyOf } from '../src/model/status/conditions.ts'
import { ANY_VALUE, syntaxProblems } from './support/commands/command-syntax.ts'
import { commandsOfSteps } from './support/commands/remedy-steps.ts'
import { commandTemplates } from './support/rules/shell-rules.ts'
import { lineAt, projectFiles, type SourceFile, type SyntaxNode } from './support/rules/source-tree.ts'

const LIMIT_MS = 120_000

/** Returns the line of a template, with a sample for each value. */
function sampleOf({ quasi }: SyntaxNode): string {
  const texts = (quasi as SyntaxNode).quasis as { readonly value: { readonly cooked: string } }[]
  return texts.map(({ value }) => value.cooked).join(ANY_VALUE)
}

async function problemsIn(file: SourceFile): Promise<string[]> {
  const problems: string[] = []
  for (const template of commandTemplates(file)) {
    const line = sampleOf(template)
    const quoted: string[] = line.match(/\\.|'[^']*'|"(?:\\.|[^"\\])*"/g) ?? []
    const found = await syntaxProblems(line)
    if (quoted.some((part) => part.includes(ANY_VALUE))) found.push('a value between quotes could end them')
    if (line.includes('\n')) found.push('a command is one line')
    problems.push(...found.map((problem) => `${file.path}:${lineAt(file.text, template.start)}: ${problem}`))
  }
  return problems
}

/** The samples write `#{` for the start of a value. */
const problemsOf = (line: string) => problemsIn({ path: 'a.ts', text: `sh\`${line.replaceAll('#{', '${')}\`` })

test.each([
  'flannelette status lists the peers',
  'flannelette statsu',
  'flannelette doctor --no-such-flag #{value}',
  'flannelette status -o jsno',
  'flannelette remove-node',
  'flannelette lab exec #{host} -- flannelette doctr',
  'ip link | (grep eth0',
  'ip link # lists the links',
  "nft 'add rule #{rule}'",
])(
  'the check refuses %s',
  async (line) => {
    expect(await problemsOf(line)).toHaveLength(1)
  },
  LIMIT_MS,
)

test.each([
  'flannelette #{words}',
  'flannelette doctor #{flags}',
  'flannelette status -o #{form} | less',
  'flannelette init --help',
  'systemctl restart flannelette',
  "echo 'a # b' > #{path}",
])(
  'the check accepts %s',
  async (line) => {
    expect(await problemsOf(line)).toEqual([])
  },
  LIMIT_MS,
)

test(
  'every command that the sources mark is valid',
  async () => {
    const files = projectFiles().filter(({ path, text }) => /^src\/.*\.tsx?$/.test(path) && text.includes('sh`'))
    expect(files.flatMap(commandTemplates)).not.toEqual([])
    const problems: string[] = []
    for (const file of files) problems.push(...(await problemsIn(file)))
    expect(problems).toEqual([])
  },
  LIMIT_MS,
)

test(
  'every command of a condition is valid',
  async () => {
    const lines = CONDITION_CODES.flatMap((code) => {
      const [subject, data] = CONDITIONS[code].example
      const roles = [undefined, 'first', 'joined', 'external'] as const
      const launch = { by: 'systemd', unit: 'flannelette' } as const
      return roles.flatMap((role) => commandsOfSteps(remedyOf({ code, subject, data } as Condition, role, launch)))
    })
    expect(lines).not.toEqual([])
    for (const line of new Set(lines)) expect.soft(await syntaxProblems(line), line).toEqual([])
  },
  LIMIT_MS,
)
