// Finds what may stand at the cursor of a command line, from the tree of commands.
import type { Argument, Option } from 'commander'
import type { CliCommand } from '../../command/command.ts'

export type Completion = readonly [value: string, meaning?: string]

/** Values of the flags before the cursor, by long name without dashes. */
export type TypedFlags = ReadonlyMap<string, string>

/** Returns the values for the placeholder of an argument or flag, such as `host` of `<host>`. */
type ValueSource = (placeholder: string, flags: TypedFlags) => Promise<readonly Completion[]>

const FILE_PLACEHOLDERS = ['path', 'file', 'directory', 'command']

/** What the words before the cursor mean. */
interface Position {
  command: CliCommand
  /** The number of arguments so far. */
  operands: number
  /** The option whose value comes next. */
  pending: Option | undefined
  /** True after `--`. */
  flagsEnded: boolean
  readonly flags: Map<string, string>
}

/** Returns the words that begin like the last of `words`, which may be empty; `files` if it is the name of a file. */
export async function completions(
  root: CliCommand,
  words: readonly string[],
  source: ValueSource,
): Promise<readonly Completion[] | 'files'> {
  const current = words.at(-1) ?? ''
  const { command, operands, pending, flagsEnded, flags } = positionAfter(root, words.slice(0, -1))
  const matching = (all: readonly Completion[]) => all.filter(([value]) => value.startsWith(current))
  const valuesOf = async (item: Option | Argument, prefix = '') => {
    const placeholder = 'flags' in item ? (/[<[](.*)[>\]]/.exec(item.flags)?.[1] ?? '') : item.name()
    if (FILE_PLACEHOLDERS.includes(placeholder)) return 'files'
    const values = item.argChoices?.map((choice): Completion => [choice]) ?? (await source(placeholder, flags))
    return matching(values.map(([value, meaning = '']) => [prefix + value, meaning]))
  }
  if (pending !== undefined) return valuesOf(pending)
  const isFlag = current.startsWith('-') && !flagsEnded
  const { option, value } = optionIn(command, current)
  if (isFlag && option !== undefined && value !== undefined) return valuesOf(option, current.replace(/=.*/, '='))
  if (!isFlag && command.commands.length > 0)
    return matching(command.listedCommands.map((one) => [one.name(), one.description()]))
  const argument = command.registeredArguments.find(({ variadic }, index) => variadic || index === operands)
  if (!isFlag && argument !== undefined) return valuesOf(argument)
  const options = command.createHelp().visibleOptions(command)
  return matching(options.map(({ long, short, description }) => [long ?? short!, description]))
}

function positionAfter(root: CliCommand, words: readonly string[]): Position {
  const at: Position = { command: root, operands: 0, pending: undefined, flagsEnded: false, flags: new Map() }
  for (const word of words) {
    const subcommand = at.command.commands.find((one) => one.name() === word)
    if (at.pending !== undefined) {
      at.flags.set(at.pending.name(), word)
      at.pending = undefined
    } else if (word === '--') at.flagsEnded = true
    else if (word.startsWith('-') && !at.flagsEnded) {
      const { option, value } = optionIn(at.command, word)
      if (option !== undefined && value !== undefined) at.flags.set(option.name(), value)
      else if (option?.required === true) at.pending = option
    } else if (subcommand !== undefined) at.command = subcommand
    else if (at.command.commands.length === 0) at.operands++
  }
  return at
}

/** Reads `-o`, `--output`, `--output=json`, and flannel's `-iface`. */
function optionIn(command: CliCommand, word: string) {
  const [name = '', value] = word.split(/=(.*)/)
  return { option: command.options.find(({ short, long }) => [short, long, long?.slice(1)].includes(name)), value }
}
