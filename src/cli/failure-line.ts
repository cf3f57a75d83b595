// The last line of a command that failed. `run` writes it in the format of its log if a program reads standard error,
// so that the stream has one format.

import { type ErrorCode, FlanneletteError, withRemedy } from '../base/errors.ts'
import { jsonLine, klogLine, type LogFormat, type LogReader, logFormOf } from '../base/log-line.ts'
import { prefixed, type Remedy, remedyText, Steps, sh, step, steps, stepsOf } from '../base/remedy.ts'
import type { Terminal } from '../base/terminal.ts'
import { escapeControls } from '../base/text.ts'
import { paragraph } from '../base/wrap.ts'
import { flagOf, variablesOf } from '../config/flag-table.ts'
import type { Environment } from '../config/flag-values.ts'

export interface Failure {
  readonly code: ErrorCode | 'unexpected'
  /** What failed, without the remedy. */
  readonly message: string
  /** May be empty. */
  readonly remedy: Remedy
}

const NOT_PERMITTED = ['EACCES', 'EPERM']

/** Remedies for refusals of the operating system that are no defect of this program, by errno(3). */
const SYSTEM_REMEDIES: Readonly<Record<string, Remedy>> = {
  ENOSPC: 'Free some space on that file system.',
  EDQUOT: 'Free some space on that file system, or raise the quota.',
  EROFS: 'Mount the file system writable, or choose another path.',
  EMFILE: 'Raise the limit of open files (RLIMIT_NOFILE).',
  ENFILE: 'Raise the sysctl fs.file-max, and save it in /etc/sysctl.d.',
  EIO: step('Look for disk errors in the kernel log.', sh`dmesg`),
}

/** Returns a refusal of the operating system as an error with its exit code and remedy; any other error as it is. */
export function classifyFailure(error: unknown): unknown {
  const isOurs = error instanceof FlanneletteError
  const { code = '', syscall } = ((isOurs ? error.cause : error) ?? {}) as NodeJS.ErrnoException
  if (syscall === undefined || (isOurs && error.code === 'not-permitted')) return error
  const { message } = error as Error
  // Root lacks no right that another user could give it: the remedy of our error is the better one then.
  if (NOT_PERMITTED.includes(code) && !(isOurs && process.geteuid?.() === 0)) {
    const remedy = steps(
      'Run the command as root.',
      isOurs && error.remedy && prefixed('Alternatively, ', error.remedy),
    )
    return new FlanneletteError('not-permitted', message, { remedy, cause: error })
  }
  const remedy = SYSTEM_REMEDIES[code]
  return isOurs || remedy === undefined
    ? error
    : new FlanneletteError('host-command', message, { remedy, cause: error })
}

export type FailureForm = 'plain' | 'json' | 'klog'

/** Returns the log format that a command line requests, even a wrong one. `reader` reads standard error. */
export function failureFormOf(argv: readonly string[], environment: Environment, reader: LogReader): FailureForm {
  if (argv[0] !== 'run') return 'plain'
  const flag = flagOf('log-format')!
  const variables = variablesOf(flag).map((name) => environment[name])
  const wanted = givenFormat(argv) ?? variables.find(Boolean) ?? ''
  const isKnown = flag.choices?.includes(wanted) === true
  const form = logFormOf(isKnown ? (wanted as LogFormat) : 'auto', reader)
  return form === 'json' || form === 'klog' ? form : 'plain'
}

/** The last occurrence counts. */
function givenFormat(argv: readonly string[]): string | undefined {
  let given: string | undefined
  for (const [index, word] of argv.entries()) {
    const [, isFlag, value] = /^--?(log-format)(?:=(.*))?$/.exec(word) ?? []
    if (isFlag !== undefined) given = value ?? argv[index + 1]
  }
  return given
}

/**
 * One line with its line feed. `wallMs`: milliseconds since 1970. With a `terminal`, the steps of a remedy that has
 * commands follow on further lines.
 */
export function failureLine(
  { code, message, remedy }: Failure,
  form: FailureForm,
  wallMs: number,
  terminal?: Terminal,
): string {
  const isListed = form === 'plain' && terminal !== undefined && remedy instanceof Steps
  const sentence = form === 'json' || isListed ? message : withRemedy(message, remedy)
  // Commander puts its suggestion on a separate line; texts of other programs may contain any character.
  const text = escapeControls(sentence.trim().replace(/\s*\n\s*/g, ' '))
  if (form === 'plain') return `flannelette: ${text}\n${isListed ? paragraph(remedy, terminal, '  ') : ''}`
  if (form === 'klog') return klogLine({ level: 'fatal', wallMs, event: 'failed', message: text, fields: { code } })
  const fields = { code, remedy: remedyText(remedy), steps: stepsOf(remedy) }
  return jsonLine({ level: 'fatal', wallMs, event: 'failed', message: text, fields })
}
