// The log of a command that runs as a service beside the daemon.
import { systemClock } from '../base/clock.ts'
import { createLog, type Log } from '../base/log.ts'
import { readerOf } from '../base/log-line.ts'
import { surviveLostOutput } from './interruption.ts'

/** The service goes on even if its log cannot be written. */
export function openServiceLog(): Log {
  surviveLostOutput()
  const reader = readerOf(process.stderr, process.env.JOURNAL_STREAM)
  return createLog({ format: 'auto', level: 'info', clock: systemClock(), sink: process.stderr, reader })
}
