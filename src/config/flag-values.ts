// The value of each flag and its source: command line, environment or default, in that order. This file checks values
// by their kind; src/config/options.ts interprets them together.
import { durationMs } from '../base/duration.ts'
import { usageError } from '../base/errors.ts'
import { nearest } from '../base/text.ts'
import { FLAGS, type Flag, flagOf, VARIABLE_PREFIX, variablesOf } from './flag-table.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** Values of the command line by flag name, in the order of the command line. */
export type GivenFlags = ReadonlyMap<string, readonly string[]>

/** One value, and the text by which the operator gave it: `--workers 4`, `FLANNELD_IFACE=eth1`. */
export interface GivenValue {
  readonly text: string
  readonly asWritten: string
}

export interface FlagSetting {
  readonly flag: Flag
  readonly origin: 'flag' | 'environment' | 'default'
  /** Name of the flag or variable that set the value, or `default`. */
  readonly source: string
  /** Empty for an unset flag without default; several only for a list. */
  readonly values: readonly GivenValue[]
}

export class FlagValues {
  readonly settings: readonly FlagSetting[]
  readonly notices: readonly string[]
  readonly environment: Environment

  /** @throws FlanneletteError `usage` naming flag or variable of an invalid value */
  constructor(given: GivenFlags, environment: Environment) {
    this.environment = environment
    const notices = unknownVariables(environment)
    this.settings = FLAGS.map((flag) => resolveFlag(flag, given.get(flag.name), environment, notices))
    for (const setting of this.settings) {
      for (const value of setting.values) check(setting.flag, value)
      if (setting.flag.effect === 'none' && !hasDefaultValue(setting)) notices.push(`${setting.source} has no effect`)
    }
    this.notices = notices
  }

  list(name: string): readonly GivenValue[] {
    return this.#setting(name).values
  }

  /** The last value; `null` if unset. */
  last(name: string): GivenValue | null {
    return this.list(name).at(-1) ?? null
  }

  /** Returns whether a flag or a variable has set the value, even to its default. */
  isGiven(name: string): boolean {
    return this.#setting(name).origin !== 'default'
  }

  source(name: string): string {
    const { source, origin } = this.#setting(name)
    return origin === 'default' ? `--${name}` : source
  }

  /** The text of the last value; empty if unset. */
  text(name: string): string {
    return this.last(name)?.text ?? ''
  }

  boolean(name: string): boolean {
    return readBoolean(this.text(name)) === true
  }

  /** The value in the unit of the flag. */
  integer(name: string): number {
    return readNumber(this.#setting(name).flag, this.text(name))
  }

  /** As {@link integer}; `null` for `auto`. */
  integerUnlessAuto(name: string): number | null {
    return this.text(name) === 'auto' ? null : this.integer(name)
  }

  /** `Choice` is the union of the flag's choices. */
  choice<Choice extends string>(name: string): Choice {
    return this.text(name) as Choice
  }

  #setting(name: string): FlagSetting {
    const setting = this.settings.find(({ flag }) => flag.name === name)
    if (setting === undefined) throw new Error(`no flag ${name}`)
    return setting
  }
}

/** Returns the values as `config show` prints them, without passwords, also those inside URLs. */
export function shownValues({ flag, values }: FlagSetting): string[] {
  return values.map(({ text }) => (flag.secret ? '********' : text.replace(/(:\/\/)[^/@,]*@/g, '$1********@')))
}

function resolveFlag(flag: Flag, given: readonly string[] | undefined, environment: Environment, notices: string[]) {
  if (given !== undefined) {
    const source = `--${flag.name}`
    const values = given.map((text) => ({ text, asWritten: `${source} ${flag.secret ? '********' : text}` }))
    return setting(flag, 'flag', source, flag.kind === 'list' ? values : values.slice(-1))
  }
  const [source, ...overruled] = variablesOf(flag).filter((name) => (environment[name] ?? '') !== '')
  if (source === undefined) {
    return setting(flag, 'default', 'default', [{ text: flag.default, asWritten: `--${flag.name} ${flag.default}` }])
  }
  for (const other of overruled) notices.push(`${source} and ${other} are both set: ${source} counts`)
  const text = environment[source] ?? ''
  return setting(flag, 'environment', source, [{ text, asWritten: `${source}=${flag.secret ? '********' : text}` }])
}

/** An empty text counts as unset: systemd units pass variables that may be empty. */
function setting(flag: Flag, origin: FlagSetting['origin'], source: string, given: readonly GivenValue[]): FlagSetting {
  const mayBeEmpty = flag.kind === 'text' || flag.kind === 'list'
  return { flag, origin, source, values: mayBeEmpty ? given.filter(({ text }) => text !== '') : given }
}

function check(flag: Flag, { text, asWritten }: GivenValue): void {
  const { kind, choices, range, acceptsAuto, unit = 'a number' } = flag
  if (acceptsAuto && text === 'auto') return
  if (kind === 'boolean' && readBoolean(text) === null) {
    throw usageError(`${asWritten} is neither true nor false`, `Use true or false${acceptsAuto ? ', or auto' : ''}.`)
  }
  if (choices !== undefined && !choices.includes(text)) {
    throw usageError(`${asWritten} is not a valid choice`, `Choose one of ${choices.join(', ')}.`)
  }
  if (range === undefined) return
  const [least, most] = range
  const number = readNumber(flag, text)
  if (Number.isInteger(number) && number >= least && number <= most) return
  const problem = Number.isInteger(number) ? 'is out of range' : 'is not a whole number'
  throw usageError(`${asWritten} ${problem}`, `Use ${unit} from ${least} to ${most}${acceptsAuto ? ', or auto' : ''}.`)
}

const TIME_UNIT_MS: Readonly<Record<string, number>> = { seconds: 1000, minutes: 60_000 }

/** Returns a number or a duration in the unit of the flag; NaN for any other text. */
function readNumber({ unit = '', range, acceptsLess }: Flag, text: string): number {
  if (/^-?\d+$/.test(text)) return acceptsLess ? Math.max(Number(text), range?.[0] ?? 0) : Number(text)
  const unitMs = TIME_UNIT_MS[unit]
  return unitMs === undefined ? Number.NaN : (durationMs(text, unitMs) ?? Number.NaN) / unitMs
}

/** Go's strconv.ParseBool. */
function readBoolean(text: string): boolean | null {
  if (/^(1|t|T|true|TRUE|True)$/.test(text)) return true
  return /^(0|f|F|false|FALSE|False)$/.test(text) ? false : null
}

export function hasDefaultValue({ flag, values }: FlagSetting): boolean {
  return values.every(({ text }) => text === flag.default || String(readBoolean(text)) === flag.default)
}

/** Variables that Kubernetes sets in every pod for a service called flannelette, of the unit, and of test runs. */
const OTHER_VARIABLE = /^FLANNELETTE_(SERVICE_(HOST|PORT)(_\w+)?|PORT(_\d+_\w+)?|OPTS|TEST_\w+)$/

/**
 * Reports variables with our prefix that set nothing, and variables with flannel's prefix whose name is close to that
 * of a flag: other programs of flannel read more variables with that prefix.
 */
function unknownVariables(environment: Environment): string[] {
  const known = FLAGS.flatMap(variablesOf)
  return Object.keys(environment).flatMap((name) => {
    const prefix = VARIABLE_PREFIX.exec(name)?.[0]
    if (prefix === undefined || known.includes(name) || OTHER_VARIABLE.test(name)) return []
    const candidates = known.filter((other) => other.startsWith(prefix))
    const ending = (variable: string) => variable.slice(prefix.length)
    if (prefix === 'FLANNELD_' && nearest(ending(name), candidates.map(ending)) === null) return []
    const close = nearest(name, candidates)
    return [`${name} sets nothing${close === null ? '' : `: did you mean ${close}?`}`]
  })
}

export function withoutFlagVariables(environment: Environment): Record<string, string | undefined> {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !VARIABLE_PREFIX.test(name)))
}

/**
 * Converts arguments of Go's flag package to commander's form: one or two dashes, values after `=` or as the next word.
 * @throws FlanneletteError `usage` for a boolean whose value is a separate word, which ends Go's flag parsing
 */
export function fromGoFlags(words: readonly string[]): string[] {
  const out: string[] = []
  for (let i = 0; i < words.length; i++) {
    const word = words[i]!
    const [, name, value] = /^--?([A-Za-z][\w-]*)(?:=([\s\S]*))?$/.exec(word) ?? []
    if (word === '--') return [...out, ...words.slice(i)]
    const flag = name === undefined ? undefined : flagOf(name)
    if (name === undefined || /^-o(text|json|yaml)$/.test(word)) out.push(word)
    else if (flag === undefined)
      out.push(name.length > 1 ? `--${name}` : `-${name}`, ...(value === undefined ? [] : [value]))
    else if (value !== undefined) out.push(`--${name}=${value}`)
    else if (flag.kind === 'boolean') out.push(`--${name}=${bareBoolean(flag, words[i + 1])}`)
    else if (name === 'v' && !/^-?\d+$/.test(words[i + 1] ?? '')) out.push('--v=1')
    else if (i + 1 < words.length) out.push(`--${name}=${words[++i]}`)
    else out.push(`--${name}`)
  }
  return out
}

function bareBoolean({ name, acceptsAuto }: Flag, next: string | undefined): string {
  if (next === undefined || (readBoolean(next) === null && !(acceptsAuto && next === 'auto'))) return 'true'
  throw usageError(`--${name} takes its value after an equals sign`, `Write --${name}=${next}.`)
}
