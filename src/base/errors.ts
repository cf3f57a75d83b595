// Errors for operators. Configuration, host and store failures are thrown as these errors; a refused packet returns a
// drop reason instead.
import { type Remedy, remedyText, steps } from './remedy.ts'

/** Exit codes of every command; docs/configuration.md lists them. */
export const EXIT = {
  ok: 0,
  failed: 1,
  usage: 2,
  timeout: 3,
  unreachable: 4,
  notPermitted: 5,
  interrupted: 130,
} as const

export type ErrorCode =
  | 'usage'
  | 'config-missing'
  | 'config-invalid'
  | 'input-too-large'
  | 'store-unreadable'
  | 'store-refused'
  | 'cloud-failed'
  | 'network-overlap'
  | 'lease-conflict'
  | 'out-of-subnets'
  | 'subnet-unassigned'
  | 'port-busy'
  | 'device-foreign'
  | 'device-busy'
  | 'file-foreign'
  | 'tun-unavailable'
  | 'driver-unavailable'
  | 'not-permitted'
  | 'host-command'
  | 'interface-unsuitable'
  | 'daemon-unreachable'
  | 'outside-clients'
  | 'takeover-failed'
  | 'change-failed'
  | 'setup-failed'
  | 'setup-timeout'
  | 'lab-state'
  | 'capture-invalid'
  | 'capture-unwritable'
  | 'interrupted'

const EXIT_BY_CODE: Readonly<Partial<Record<ErrorCode, number>>> = {
  usage: EXIT.usage,
  'config-invalid': EXIT.usage,
  'input-too-large': EXIT.usage,
  interrupted: EXIT.interrupted,
  'setup-timeout': EXIT.timeout,
  'daemon-unreachable': EXIT.unreachable,
  'not-permitted': EXIT.notPermitted,
}

/**
 * A failure with a stable `code`, a message that says what failed, and a `remedy` that says what to do next.
 * `retryable`: the same call may succeed later without a change.
 */
export class FlanneletteError extends Error {
  readonly code: ErrorCode
  readonly remedy: Remedy
  readonly retryable: boolean
  readonly exitCode: number

  constructor(
    code: ErrorCode,
    message: string,
    options: { remedy?: Remedy; retryable?: boolean; cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.name = 'FlanneletteError'
    this.code = code
    this.remedy = options.remedy ?? ''
    this.retryable = options.retryable ?? false
    this.exitCode = EXIT_BY_CODE[code] ?? EXIT.failed
  }

  /** Message and remedy. Callers use {@link inOneLine}, which takes any error. */
  get oneLine(): string {
    return withRemedy(this.message, this.remedy)
  }
}

/** Returns one line for a log. For a terminal, `steps(message, remedy)` keeps the commands apart. */
export function withRemedy(message: string, remedy?: Remedy | null): string {
  return remedyText(steps(message, remedy))
}

/**
 * Returns any error as one line, with its remedy if it has one. A `TypeError` or its like keeps its name, which tells a
 * defect of the program from a failure of the host.
 */
export function inOneLine(error: unknown): string {
  if (error instanceof FlanneletteError) return error.oneLine
  return error instanceof Error && error.name === 'Error' ? error.message : String(error)
}

/** Returns the two parts of any error. Only a `FlanneletteError` has a remedy. */
export function messageAndRemedy(error: unknown): Pick<FlanneletteError, 'message' | 'remedy'> {
  return error instanceof FlanneletteError ? error : { message: inOneLine(error), remedy: '' }
}

/** Returns the error for a wrong flag, argument or variable (exit code 2). */
export function usageError(message: string, remedy: Remedy): FlanneletteError {
  return new FlanneletteError('usage', message, { remedy })
}

/** The remedy of an error, `null` without one. */
export function remedyIn(error: unknown): Remedy | null {
  return error instanceof FlanneletteError && error.remedy !== '' ? error.remedy : null
}
