// Finds the built command line of this package, for commands that start it again.

import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { FlanneletteError } from './errors.ts'
import { sh, step } from './remedy.ts'

/**
 * Returns the built command line of this package; sources run by a test runner have it below dist/.
 * @throws FlanneletteError `lab-state` when it is not built
 */
export function mainProgram(): string {
  const inSources = import.meta.url.endsWith('.ts')
  const path = fileURLToPath(new URL(inSources ? '../../dist/src/main.js' : '../main.js', import.meta.url))
  if (existsSync(path)) return path
  throw new FlanneletteError('lab-state', `there is no ${path}`, {
    remedy: step('Build the program first.', sh`npm run build`),
  })
}

/** Returns a command line whose `flannelette` is this build, which need not be installed. */
export function withOwnProgram(words: readonly string[]): string[] {
  const [program, ...rest] = words
  return program === 'flannelette' ? [process.execPath, mainProgram(), ...rest] : [...words]
}
