// Variables that begin with FLANNELLETTE_, with a double L. Stored files of options have them, and the daemon does not read them.
// The package corrects its file. Anywhere else they are refused, because a node without its flags could join the wrong network.
import { usageError } from '../base/errors.ts'
import type { Assignment, EnvironmentFile } from './environment-file.ts'
import type { Environment } from './flag-values.ts'

const MISSPELT_PREFIX = 'FLANNELLETTE_'

/** Replaces a part of the text of a file. */
interface Edit extends Pick<Assignment, 'start' | 'end'> {
  readonly text: string
}

const isMisspelt = (name: string): boolean => name.startsWith(MISSPELT_PREFIX)
const corrected = (name: string): string => name.replace(MISSPELT_PREFIX, 'FLANNELETTE_')

/** An empty variable sets nothing, and passes. @throws FlanneletteError `usage` */
export function refuseMisspeltVariables(environment: Environment): void {
  const names = Object.keys(environment).filter((name) => isMisspelt(name) && environment[name])
  if (names.length === 0) return
  throw usageError(
    `flannelette does not read ${names.join(' and ')}, with a double L`,
    `Use ${names.map(corrected).join(' and ')} instead.`,
  )
}

/** Returns a text that sets the same flags with the right names. `file` is the parsed text. */
export function withCorrectedVariables(text: string, file: EnvironmentFile): string {
  const edits = [...file.variables.keys()].filter(isMisspelt).flatMap((name) => editsFor(name, file))
  // From the end, so that the offsets of the remaining edits hold.
  edits.sort((one, other) => other.start - one.start)
  let result = text
  for (const edit of edits) result = result.slice(0, edit.start) + edit.text + result.slice(edit.end)
  return result
}

/** Of two assignments only the later one counts, so a variable that has both spellings cannot just be renamed. */
function editsFor(misspelt: string, { variables, assignments }: EnvironmentFile): Edit[] {
  const name = corrected(misspelt)
  const wrong = assignments.filter((assignment) => assignment.name === misspelt)
  const right = assignments.findLast((assignment) => assignment.name === name)
  if (right === undefined) return wrong.map(({ start }) => ({ start, end: start + misspelt.length, text: name }))

  const edits = wrong.map(({ start, end }) => ({ start, end, text: '' }))
  const value = mergedValue(name, variables.get(misspelt)!, variables.get(name)!)
  if (value !== variables.get(name)) {
    edits.push({ start: right.start, end: right.end, text: `${name}="${value.replace(/["\\`$]/g, '\\$&')}"` })
  }
  return edits
}

/** Both lists of flags count, the misspelt one first. For a single flag the right spelling wins, unless it is empty. */
function mergedValue(name: string, ofMisspelt: string, ofRight: string): string {
  if (name === 'FLANNELETTE_OPTS' && ofMisspelt !== '' && ofRight !== '') return `${ofMisspelt} ${ofRight}`
  return ofRight || ofMisspelt
}
