// Reads an environment file as the systemd of this host does.
import { spawnSync } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { readOwnBytes } from '../base/own-file.ts'
import { type EnvironmentFile, parseEnvironmentFile } from '../config/environment-file.ts'

/** From this version on, a comment ends with its line. */
const SINGLE_LINE_COMMENTS = 254
const LIMIT_MS = 5000

/** Without systemd the current rule holds. Called only for a comment that ends in a backslash. */
function continuesComments(): boolean {
  const { stdout } = spawnSync('systemctl', ['--version'], { encoding: 'utf8', timeout: LIMIT_MS })
  return Number(/^systemd (\d+)/.exec(stdout ?? '')?.[1]) < SINGLE_LINE_COMMENTS
}

export function parseUnitEnvironment(text: string): EnvironmentFile {
  return parseEnvironmentFile(text, continuesComments)
}

/** systemd knows neither a byte order mark nor UTF-16. @throws ForeignFileError, InputTooLargeError, Error of open(2) */
export function readUnitEnvironment(path: string): EnvironmentFile {
  return parseUnitEnvironment(readOwnBytes(realpathSync(path)).toString())
}
