// The flags with which the daemon of this host would start, for `doctor --preflight`: those on doctor's command line, else
// those in the environment file of the systemd unit. Variables count as they do for `run`.

import { FlanneletteError, usageError } from '../base/errors.ts'
import { sh, step } from '../base/remedy.ts'
import { CliCommand } from '../command/command.ts'
import { type EnvironmentFile, splitArguments } from '../config/environment-file.ts'
import { DEFAULT_ENVIRONMENT_FILE } from '../config/flag-table.ts'
import { type Environment, FlagValues, fromGoFlags, type GivenFlags } from '../config/flag-values.ts'
import { refuseMisspeltVariables } from '../config/misspelt-variables.ts'
import { runOptions } from '../config/options.ts'
import type { StartRequest } from '../daemon/preflight.ts'
import { parseUnitEnvironment, readUnitEnvironment } from '../host/unit-environment.ts'
import { withSetupRole } from '../model/state/setup-record.ts'
import type { UnitStart } from '../setup/changes/node-options.ts'
import { addRunFlags, givenFlags } from './run.ts'

const EMPTY_FILE: EnvironmentFile = { variables: new Map(), assignments: [], problems: [] }

/** @throws FlanneletteError `usage` for flags that a start would refuse; Error if the file cannot be read */
export function startRequestOf(given: GivenFlags, file: string, environment: Environment): StartRequest {
  const { variables, problems } = given.size > 0 ? EMPTY_FILE : readFile(file)
  const { values, options } = namingLines(file, problems, () => {
    const flags = given.size > 0 ? given : parseRunFlags(flagWords(variables), file)
    const values = new FlagValues(flags, { ...environment, ...Object.fromEntries(variables) })
    return { values, options: given.size > 0 ? runOptions(values) : withSetupRole(runOptions(values)) }
  })
  // The unit does not see the variables of this shell, so the verdict names those on which it depends.
  const ofShell = values.settings
    .filter(({ origin, source }) => origin === 'environment' && !variables.has(source))
    .map(({ source }) => source)
  const origins = [
    ...(given.size > 0 ? ['these flags'] : []),
    ...([...variables.values()].some(Boolean) ? [`the flags of ${file}`] : []),
    ...(ofShell.length > 0 ? [`${ofShell.join(', ')} of this environment`] : []),
  ]
  return { options, origin: origins.join(' and ') || `no flags (${file} sets none)` }
}

/** Returns the start of the unit with this text in its environment file. @throws FlanneletteError `usage` */
export function unitStartOf(text: string): UnitStart {
  const { variables: parsed, problems } = parseUnitEnvironment(text)
  const words = flagWords(parsed)
  const variables = Object.fromEntries(parsed)
  const file = DEFAULT_ENVIRONMENT_FILE
  const values = namingLines(file, problems, () => new FlagValues(parseRunFlags(words, file), variables))
  return { words, variables, values }
}

/** Adds to an error of `parse` the first line that systemd reads otherwise than its author expects, which is the likely cause. */
function namingLines<Result>(file: string, [problem]: EnvironmentFile['problems'], parse: () => Result): Result {
  try {
    return parse()
  } catch (error) {
    if (problem === undefined || !(error instanceof FlanneletteError)) throw error
    throw usageError(`${error.message} (line ${problem.line} of ${file} ${problem.message})`, problem.remedy)
  }
}

/** Returns the arguments that the unit makes of its variables. @throws FlanneletteError `usage` */
function flagWords(variables: ReadonlyMap<string, string>): string[] {
  refuseMisspeltVariables(Object.fromEntries(variables))
  return splitArguments(variables.get('FLANNELETTE_OPTS') ?? '')
}

/** A missing file sets nothing, as for the unit. */
function readFile(file: string): EnvironmentFile {
  try {
    return readUnitEnvironment(file)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT' && file === DEFAULT_ENVIRONMENT_FILE) return EMPTY_FILE
    throw error
  }
}

/** @throws FlanneletteError `usage`, whose message begins with `file` */
export function parseRunFlags(words: readonly string[], file: string): GivenFlags {
  const command = addRunFlags(new CliCommand('run'))
    .exitOverride()
    .configureOutput({ outputError: () => {} })
  try {
    command.parse(fromGoFlags(words), { from: 'user' })
  } catch (error) {
    const why = (error as Error).message.replace(/^error: /, '').replace(/\s*\n\s*/g, ' ')
    throw usageError(
      `${file}: ${why}`,
      step('Correct the file. The help lists the valid flags.', sh`flannelette run --help`),
    )
  }
  return givenFlags(command)
}
