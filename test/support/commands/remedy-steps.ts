// Reads and runs the steps of a remedy, as an operator would. No test looks for commands in text.
import { type Remedy, type Step, Steps, stepsOf } from '../../../src/base/remedy.ts'
import { shellWord } from '../../../src/base/text.ts'

/** A remedy, a list of steps from JSON, or what carries either: a finding, a condition, an obstacle or an error. */
export type Advice =
  | Remedy
  | readonly Step[]
  | { readonly remedy?: Remedy | null | undefined; readonly steps?: readonly Step[] }
  | null
  | undefined

export function stepsIn(advice: Advice): readonly Step[] {
  if (!advice || typeof advice === 'string' || advice instanceof Steps) return stepsOf(advice)
  return 'length' in advice ? advice : (advice.steps ?? stepsOf(advice.remedy))
}

/** Returns the command of each step that has one. */
export function commandsOfSteps(advice: Advice): string[] {
  return stepsIn(advice).flatMap(({ command }) => command ?? [])
}

function matcher(description: string, matches: (remedy: Remedy) => boolean): unknown {
  return {
    $$typeof: Symbol.for('jest.asymmetricMatcher'),
    asymmetricMatch: (value: unknown) => (typeof value === 'string' || value instanceof Steps) && matches(value),
    toString: () => description,
    toAsymmetricMatcher: () => description,
  }
}

/** For `toEqual` and `toMatchObject`: matches a remedy whose text has this key phrase. */
export function remedyMatching(phrase: string | RegExp): unknown {
  return matcher(`a remedy with ${phrase}`, (remedy) =>
    typeof phrase === 'string' ? String(remedy).includes(phrase) : phrase.test(String(remedy)),
  )
}

/** For `toEqual` and `toMatchObject`: matches a remedy with exactly these commands. */
export function remedyWithCommands(...commands: readonly string[]): unknown {
  return matcher(
    `a remedy that runs ${commands.join(', ')}`,
    (remedy) => commandsOfSteps(remedy).join('\n') === commands.join('\n'),
  )
}

/**
 * A sentence with its host, and below it the command, which is indented further. `init` leaves an empty line before the
 * commands for other hosts, and may print several. An indented line that ends with a colon is a sentence below a heading.
 */
const PRINTED_STEP = /^(.*?)(?: \(on ([^()\n]+)\))?:(\n {2,}\S.*|\n(?:\n {2}\S.*)+)(?<!:)$/gm

/** Reads back the steps that a command has printed to a pipe. That output does not mark placeholders. */
export function printedSteps(output: string): Step[] {
  return [...output.matchAll(PRINTED_STEP)].flatMap(([, text = '', host, lines = '']) =>
    lines
      .trim()
      .split('\n')
      .map((line) => ({ text: text.trim(), command: line.trim(), ...(host && { host }) })),
  )
}

/** Runs a line in a shell of one host. It must throw or reject if the line fails. */
export type Shell = (line: string) => unknown

export interface StepOptions {
  /** The shells of other hosts, by the `host` of a step. */
  readonly hosts?: Readonly<Record<string, Shell>>
  /** The value for each placeholder. */
  readonly fill?: Readonly<Record<string, string>>
  /** Chooses among alternatives. It sees only the steps that have a command. */
  readonly only?: (step: Step, index: number) => boolean
}

/**
 * Runs the commands of a remedy in order, `here` or on the host that a step names. Resolves with the result of each.
 * Nothing runs if there is no command, a host is unknown, or a command with a placeholder gets no value.
 */
export async function runSteps(advice: Advice, here: Shell, options: StepOptions = {}): Promise<unknown[]> {
  const { hosts = {}, fill = {}, only = () => true } = options
  const chosen = stepsIn(advice)
    .filter(({ command }) => command !== undefined)
    .filter(only)
  if (chosen.length === 0) throw new Error(`no command to run in ${JSON.stringify(stepsIn(advice))}`)
  const calls = chosen.map(({ command, host, hasPlaceholder }) => {
    const shell = host === undefined ? here : hosts[host]
    if (shell === undefined) throw new Error(`no shell on ${host} for: ${command}`)
    return { shell, line: hasPlaceholder ? filled(command!, fill) : command! }
  })
  const results: unknown[] = []
  for (const { shell, line } of calls) results.push(await shell(line))
  return results
}

function filled(command: string, values: Readonly<Record<string, string>>): string {
  const line = command.replace(/\b[A-Z][A-Z0-9_]*\b/g, (name) => (name in values ? shellWord(values[name]!) : name))
  if (line === command) throw new Error(`no value for the placeholder in: ${command}`)
  return line
}
