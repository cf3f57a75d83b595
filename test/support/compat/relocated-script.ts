// Lets a shell script of a build run on a temporary directory, so that it cannot touch the files of the machine.
import { readFileSync } from 'node:fs'

/** Matches the start of an absolute path, quoted or not, and also as the default of a variable. */
const HOST_PATH = /(?<![\w}/.])\/(etc|run|var)\//g

/** Returns the text of a script, with its paths in /etc, /run and /var moved below `hostRoot`. */
export function relocatedScript(path: string, hostRoot: string): string {
  return readFileSync(path, 'utf8').replace(HOST_PATH, `${hostRoot}/$1/`)
}
