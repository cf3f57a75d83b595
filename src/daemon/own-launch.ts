// Finds out how this process was started, for the status.
import { fstatSync, readFileSync, readlinkSync } from 'node:fs'
import { readerOf } from '../base/log-line.ts'
import { orNull } from '../base/or-null.ts'
import { type Launch, launchOf } from '../model/status/launch.ts'

const STDERR = 2

/** Never fails. */
export function ownLaunch(): Launch {
  const { pid, env } = process
  const hasJournal = readerOf({ fd: STDERR }, env.JOURNAL_STREAM) === 'journal'
  const logFile = fstatSync(STDERR).isFile() ? orNull(() => readlinkSync(`/proc/self/fd/${STDERR}`)) : null
  const cgroups = orNull(() => readFileSync('/proc/self/cgroup', 'utf8')) ?? ''
  return launchOf({ pid, env, cgroups, hasJournal, logFile })
}
