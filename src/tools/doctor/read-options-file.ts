// Reads the environment file of the unit for doctor. A reload that fails leaves the old daemon running and the wrong flags in
// the file, where the next restart or reboot finds them. So doctor tries each file with which no running daemon has started.
import { statSync } from 'node:fs'
import { FlanneletteError } from '../../base/errors.ts'
import { startTimeOf } from '../../host/process.ts'
import { readUnitEnvironment } from '../../host/unit-environment.ts'
import type { StartFacts } from '../../model/status/start-facts.ts'
import type { Facts } from './facts.ts'

/** The unit that reads the file. One of flanneld has its own. */
const UNIT = 'flannelette'

interface OptionsFileRequest {
  readonly path: string
  /** The unit that has started the daemon; `null` for `--preflight`, where another check tries the start. */
  readonly unit: string | null
  readonly daemon: number | null
  /** Reads what a start with the file would meet. @throws FlanneletteError for flags that a start would refuse */
  readonly readStart: (() => Promise<StartFacts>) | undefined
}

export async function readOptionsFile(request: OptionsFileRequest): Promise<NonNullable<Facts['optionsFile']>> {
  const { path, unit, daemon, readStart } = request
  const { problems, variables } = readUnitEnvironment(path)
  // If the file sets nothing, a drop-in may hold the flags.
  const hasFlags = unit === UNIT && [...variables.values()].some(Boolean)
  // Unlike mtime, ctime is also new for an older file that was moved here.
  const isUntried = daemon === null || statSync(path).ctimeMs > (startTimeOf(daemon) ?? 0)
  if (readStart === undefined || !hasFlags || !isUntried) return { path, problems }
  try {
    return { path, problems, obstacles: (await readStart()).obstacles }
  } catch (error) {
    if (!(error instanceof FlanneletteError)) throw error
    return { path, problems, obstacles: [{ message: error.message.replace(`${path}: `, ''), remedy: error.remedy }] }
  }
}
