// Finds the programs of a node that are missing, BusyBox's or too old, before a command depends on them.
import type { Remedy } from '../base/remedy.ts'
import { attempt, isInstalled, MissingProgramError } from './command.ts'
import { PROGRAMS } from './programs.ts'

export interface ProgramFault {
  readonly program: string
  /** Says what is wrong, and what does not work therefore. */
  readonly message: string
  readonly remedy: Remedy
}

/** The programs that every node uses, apart from those of the firewall. */
const NODE_PROGRAMS = ['ip', 'bridge', 'ss']
/** Before 5.8, `ip -V` prints the date of its release in place of the version. This is the date of 5.0. */
const OLDEST_IPROUTE_DATE = 190319
const VERSION_LIMIT_MS = 5000

export async function readProgramFaults(): Promise<ProgramFault[]> {
  const faults = await Promise.all(NODE_PROGRAMS.map(findFault))
  return faults.filter((fault) => fault !== null)
}

async function findFault(program: string): Promise<ProgramFault | null> {
  try {
    await requireProgram(program)
    return null
  } catch (error) {
    // A program that is slow or may not be run fails again where it is used, and is reported there.
    if (!(error instanceof MissingProgramError)) return null
    return { program, message: `${error.message}; it is for ${PROGRAMS.get(program)?.neededBy}`, remedy: error.remedy }
  }
}

/**
 * For the programs of iproute2, which all know `-V`. BusyBox's respond with their usage.
 * @throws MissingProgramError also for one that is BusyBox's or too old
 */
async function requireProgram(program: string): Promise<void> {
  if (!isInstalled(program)) throw new MissingProgramError(program)
  const { stdout } = await attempt([program, '-V'], { timeoutMs: VERSION_LIMIT_MS })
  const date = /^ip utility, iproute2-ss(\d{6})/.exec(stdout)?.[1]
  if (date !== undefined && Number(date) < OLDEST_IPROUTE_DATE) {
    const predicate = `comes from an iproute2 older than 5.0 (ss${date}), whose JSON is missing or invalid`
    throw new MissingProgramError(program, predicate, 'Install iproute2 5.4 or newer.')
  }
}
