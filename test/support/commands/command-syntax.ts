// Checks a printed command without running it: bash reads its syntax, and our own parser reads each call of flannelette.
import { spawnSync } from 'node:child_process'
import { CommanderError } from 'commander'
import type { CliCommand } from '../../../src/command/command.ts'
import { normalizeFlags, program } from '../../../src/main.ts'

/** Stands for a value that is not known: one word, or a list of them. */
export const ANY_VALUE = 'any-value'

/** An operator, or a word with its quoted parts. */
const TOKEN = /[;|&()]+|\d?[<>]+|(?:\$'[^']*'|'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s;|&()<>'"\\])+/g
const QUOTED = /\$?'([^']*)'|"((?:\\.|[^"\\])*)"|\\(.)/g

/** Returns what is wrong with a line for a shell; nothing if it is valid. */
export async function syntaxProblems(line: string): Promise<string[]> {
  const { status, stderr } = spawnSync('bash', ['-n', '-c', line], { encoding: 'utf8' })
  if (status !== 0) return [stderr.trim()]
  const tokens: string[] = line.match(TOKEN) ?? []
  if (tokens.some((token) => token.startsWith('#'))) return ['a comment belongs in the sentence of the step']
  const problems = await Promise.all(ownCalls(tokens).map(parserProblem))
  return problems.filter((problem) => problem !== null)
}

/** Returns the arguments of each call of flannelette: at the start of a command, or after `sudo` or `--`. */
function ownCalls(tokens: readonly string[]): string[][] {
  return tokens.flatMap((token, index) => {
    if (token !== 'flannelette' || !/^(?:[;|&(]+|sudo|--)$/.test(tokens[index - 1] ?? ';')) return []
    const rest = tokens.slice(index + 1)
    const end = rest.findIndex((word) => /^(?:[;|&()]|\d?[<>])/.test(word))
    return [rest.slice(0, end < 0 ? undefined : end).map((word) => word.replace(QUOTED, '$1$2$3'))]
  })
}

/** Commander's complaints that an unknown value can cause, because it may stand for flags or for several words. */
const DEPENDS_ON_VALUES = /excessArguments|missingArgument|missingMandatoryOptionValue/

async function parserProblem(argv: readonly string[]): Promise<string | null> {
  const ignore = () => {}
  const root = await program({ out: ignore, err: ignore }, ignore, argv)
  disarm(root)
  try {
    await root.parseAsync(normalizeFlags(argv), { from: 'user' })
    return null
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    const isOpen = argv.includes(ANY_VALUE) && DEPENDS_ON_VALUES.test(error.code)
    return error.exitCode === 0 || isOpen || error.message.includes(`'${ANY_VALUE}'`) ? null : error.message
  }
}

/** Removes every action and hook, and lets placeholders and unknown values pass the checks of values. */
function disarm(command: CliCommand): void {
  if (Reflect.get(command, '_actionHandler') !== null) command.action(() => {})
  for (const input of [...command.options, ...command.registeredArguments]) {
    const parse = input.parseArg
    if (parse === undefined) continue
    const isOpen = (value: string) => value.includes(ANY_VALUE) || /\b[A-Z]{2,}\b|^[A-Z]$/.test(value)
    input.parseArg = (value, previous) => (isOpen(value) ? previous : parse(value, previous))
  }
  Reflect.set(command, '_lifeCycleHooks', {})
  command.commands.forEach(disarm)
}
