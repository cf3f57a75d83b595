// Builds flags as an operator gives them, and catches the errors that wrong input causes.
import { expect } from 'vitest'
import { FlanneletteError } from '../../../src/base/errors.ts'
import { type Environment, FlagValues } from '../../../src/config/flag-values.ts'

/** Values by flag name; a list for a repeated flag. */
export type Flags = Readonly<Record<string, string | string[]>>

export function flagValues(flags: Flags, environment: Environment = {}): FlagValues {
  return new FlagValues(new Map(Object.entries(flags).map(([name, value]) => [name, [value].flat()])), environment)
}

/** Returns the result of `decode`, or the FlanneletteError that it throws. Any other error fails the test. */
export function resultOrError<T>(decode: () => T): T | FlanneletteError {
  try {
    return decode()
  } catch (error) {
    if (error instanceof FlanneletteError) return error
    throw error
  }
}

/** Expects that `decode` refuses its input with this code and exit code 2, and returns the error. */
export function refusalOf(decode: () => unknown, code: 'usage' | 'config-invalid' = 'usage'): FlanneletteError {
  const error = resultOrError(decode)
  expect(error).toMatchObject({ code, exitCode: 2 })
  return error as FlanneletteError
}
