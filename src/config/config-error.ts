// Errors in a network config: of the JSON, and of values that break a rule.

import { FlanneletteError } from '../base/errors.ts'
import type { Remedy } from '../base/remedy.ts'
import { JsonProblem, type TextPosition } from './json-document.ts'

/** A `config-invalid` error about the network config, with field and position. */
export class ConfigError extends FlanneletteError {
  /** `SubnetLen`, `Backend.VNI`; empty when the JSON itself is wrong. */
  readonly field: string
  /** The message without prefix and position, with the full name of the field: `Backend.Port`, not `Port`. */
  readonly detail: string
  /** Position in the text; `null` if only the field is known. */
  readonly position: TextPosition | null

  constructor(field: string, sentence: string, remedy: Remedy, position: TextPosition | null, detail = sentence) {
    const where = position === null ? '' : `line ${position.line}, column ${position.column}: `
    super('config-invalid', `network config: ${where}${sentence}`, { remedy })
    this.field = field
    this.detail = detail
    this.position = position
  }
}

const REMEDY =
  'Correct the JSON of the network config. It is in the file that you gave, in net-conf.json on Kubernetes, or in the store.'

/** Runs a decoder and converts its JsonProblem to a ConfigError. `within`: the object that the decoder reads. */
export function asConfigError<T>(decode: () => T, within = ''): T {
  try {
    return decode()
  } catch (error) {
    if (!(error instanceof JsonProblem)) throw error
    const { field, sentence, position } = error
    // Messages about a field begin with its name.
    const prefix = within === '' || field === '' ? '' : `${within}.`
    throw new ConfigError(field === '' ? within : prefix + field, sentence, REMEDY, position, prefix + sentence)
  }
}

/** Returns the error about a field whose value breaks a rule; `why` follows its name. */
export function invalid(field: string, why: string, remedy = REMEDY): ConfigError {
  return new ConfigError(field, `${field} ${why}`, remedy, null)
}
