// Options of several commands.
import { type Command, InvalidArgumentError, Option } from 'commander'
import { currentLabHost, type LabContext } from '../lab/lab-state.ts'

/** Returns an option whose default is the first of its choices. */
export function choiceOption(flags: string, about: string, choices: readonly string[]): Option {
  return new Option(flags, about).choices(choices).default(choices[0])
}

/** Returns the option `-o`. */
export function outputOption(forms: readonly string[] = ['text', 'json']): Option {
  return choiceOption('-o, --output <form>', 'form of the result', forms)
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 }

/** Milliseconds of a Go duration: `300ms`, `90s`, `1m30s`, `1.5h`. @throws InvalidArgumentError also without a unit */
export function parseDuration(text: string): number {
  if (text === '0') return 0
  if (!/^(\d+(\.\d+)?(ms|s|m|h))+$/.test(text)) {
    throw new InvalidArgumentError('It must be a duration, such as 30s or 1m30s.')
  }
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h)/g)]
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit!]!, 0)
}

/**
 * Returns the value of a flag for a file of this node. On a host of a lab the default files are those of the machine,
 * which is another node: `inLab` then replaces the default.
 */
export function nodeFile(command: Command, flag: string, inLab: (context: LabContext) => string): string {
  const context = command.getOptionValueSource(flag) === 'default' ? currentLabHost() : null
  return context === null ? (command.getOptionValue(flag) as string) : inLab(context)
}
