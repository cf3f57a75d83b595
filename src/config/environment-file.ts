// The syntax in which systemd reads the file of `EnvironmentFile=`, and splits `$VARIABLE` in a command line
// (systemd.exec(5), systemd.service(5)). It is not that of a shell: nothing is expanded, `#` begins a comment only at the
// start of a line, and `export` is no keyword.
import type { Remedy } from '../base/remedy.ts'
import { nameOddBlank } from '../base/text.ts'

/** A line that does not have the effect that its author expects. The sentence never quotes it: it may hold a password. */
export interface LineProblem {
  /** From 1. */
  readonly line: number
  readonly message: string
  readonly remedy: Remedy
}

/** `NAME=VALUE`, by its offsets in the text. It ends before its line break. */
export interface Assignment {
  readonly name: string
  readonly start: number
  readonly end: number
}

export interface EnvironmentFile {
  readonly variables: Map<string, string>
  /** Those that set a variable, in the order of the text. */
  readonly assignments: readonly Assignment[]
  readonly problems: readonly LineProblem[]
}

/** Returns whether a backslash at the end of a comment takes the next line into it, as before systemd 254. */
export type ContinuesComments = () => boolean

const BLANKS = /[ \t\r\n]*/y
const COMMENT = /[#;][^\r\n]*/y
const CONTINUED_COMMENT = /[#;](?:\\[\s\S]?|[^\\\r\n])*/y
/** The first character belongs to the name, also if it is `=`. */
const NAME = /[\s\S][^=\r\n]*/y
const EQUALS = /=/y
const INDENT = /[ \t]*/y
const SINGLE_QUOTED = /'([^']*)('?)/y
const DOUBLE_QUOTED = /"((?:\\[\s\S]?|[^\\"])*)("?)/y
const UNQUOTED = /(?:\\[\s\S]?|[^\\\r\n])*/y

const VALID_NAME = /^[A-Za-z_]\w*$/
/** What a decoder of UTF-8 makes of other bytes. */
const NOT_UTF8 = '\ufffd'
const BYTE_ORDER_MARK = '\ufeff'
const RETYPE = 'Delete that character, or type a plain space in its place.'

class Scanner {
  readonly #text: string
  #position = 0
  /** The number of the line of the next character. */
  line = 1

  constructor(text: string) {
    this.#text = text
  }

  get position(): number {
    return this.#position
  }

  get isAtEnd(): boolean {
    return this.#position >= this.#text.length
  }

  peek(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#position
    return pattern.exec(this.#text)
  }

  take(pattern: RegExp): RegExpExecArray | null {
    const match = this.peek(pattern)
    if (match === null) return null
    this.#position += match[0].length
    this.line += match[0].split('\n').length - 1
    return match
  }
}

/** Returns the variables that a service gets from this text. Of two assignments the later one counts. */
export function parseEnvironmentFile(text: string, continuesComments: ContinuesComments): EnvironmentFile {
  const scanner = new Scanner(text)
  const variables = new Map<string, string>()
  const assignments: Assignment[] = []
  const problems: LineProblem[] = []
  for (scanner.take(BLANKS); !scanner.isAtEnd; scanner.take(BLANKS)) {
    const { line, position: start } = scanner
    const report = (message: string, remedy: Remedy): void => void problems.push({ line, message, remedy })
    if (scanner.peek(COMMENT) !== null) {
      if (!skipComment(scanner, continuesComments)) continue
      report('ends in a backslash, so this systemd takes the next line as a comment too', 'Remove the backslash.')
      continue
    }
    const name = withoutEndBlanks(scanner.take(NAME)![0])
    const hasMark = name.startsWith(BYTE_ORDER_MARK)
    if (hasMark)
      report('is ignored by systemd: it begins with a byte order mark', 'Save the file as UTF-8 without a BOM.')
    const oddInName = hasMark ? null : nameOddBlank(name)
    if (oddInName !== null) report(`is ignored by systemd: it has ${oddInName}`, RETYPE)
    const isReported = hasMark || oddInName !== null
    if (scanner.take(EQUALS) === null) {
      if (isReported) continue
      report('is ignored by systemd: it has no "="', 'Write NAME=VALUE, or end the line before it with a backslash.')
      continue
    }
    const { value, isClosed, hasComment } = readValue(scanner)
    if ((name + value).includes(NOT_UTF8)) return refusedFile(line, 'is not UTF-8')
    if (!isClosed) report('opens a quote that takes the rest of the file into its value', 'Close the quote.')
    if (isReported) continue
    // Another variable may be a password, which can have any character.
    const oddInFlags = name.endsWith('_OPTS') ? nameOddBlank(value) : null
    if (oddInFlags !== null) report(`has ${oddInFlags}, which does not separate flags`, RETYPE)
    if (hasComment)
      report('ends in a comment, which systemd takes as part of the value', 'Move the comment to a line of its own.')
    if (VALID_NAME.test(name)) {
      variables.set(name, value)
      assignments.push({ name, start, end: scanner.position })
    } else if (/^export\s/.test(name))
      report('is ignored by systemd, which does not know "export"', 'Remove the word "export".')
    else report('is ignored by systemd: its name is invalid', 'Use only letters, digits and "_" before the "=".')
  }
  const beforeNul = text.split('\0')[0]!
  return beforeNul === text
    ? { variables, assignments, problems }
    : refusedFile(beforeNul.split('\n').length, 'has a NUL byte')
}

function refusedFile(line: number, fault: string): EnvironmentFile {
  const problem = { line, message: `${fault}, so systemd ignores the whole file`, remedy: 'Save the file as UTF-8.' }
  return { variables: new Map(), assignments: [], problems: [problem] }
}

/** Returns whether the comment has taken a further line that is no comment itself. */
function skipComment(scanner: Scanner, continuesComments: ContinuesComments): boolean {
  const endsInBackslash = scanner.peek(COMMENT)![0].endsWith('\\')
  const [comment] = scanner.take(endsInBackslash && continuesComments() ? CONTINUED_COMMENT : COMMENT)!
  return /\n[ \t]*[^#;\s]/.test(comment)
}

/** A value is any number of quoted parts, then unquoted text, in which quotes are ordinary characters. */
function readValue(scanner: Scanner): { value: string; isClosed: boolean; hasComment: boolean } {
  let value = ''
  for (;;) {
    const [indent] = scanner.take(INDENT)!
    const single = scanner.take(SINGLE_QUOTED)
    const quoted = single ?? scanner.take(DOUBLE_QUOTED)
    if (quoted === null) {
      const [plain] = scanner.take(UNQUOTED)!
      return { value: value + unescapePlain(plain), isClosed: true, hasComment: /[ \t]#/.test(indent + plain) }
    }
    const [, content = '', closingQuote] = quoted
    value += single === null ? unescapeQuoted(content) : content
    if (closingQuote === '') return { value, isClosed: false, hasComment: false }
  }
}

function unescapeQuoted(text: string): string {
  return text.replace(/\\([\s\S]?)/g, (sequence, next: string) => {
    if (next === '' || next === '\n') return ''
    return '"\\`$'.includes(next) ? next : sequence
  })
}

/** Blanks at the end go, unless a backslash escapes or follows them. */
function unescapePlain(text: string): string {
  const parts = text.split(/\\([\s\S]?)/)
  const last = withoutEndBlanks(parts.pop()!)
  return parts.filter((part) => part !== '\n' && part !== '\r').join('') + last
}

function withoutEndBlanks(text: string): string {
  let end = text.length
  while (text[end - 1] === ' ' || text[end - 1] === '\t') end--
  return text.slice(0, end)
}

const WORD = /(?:\\[\s\S]?|'(?:\\[\s\S]?|[^\\'])*'?|"(?:\\[\s\S]?|[^\\"])*"?|[^\\'" \t\r\n])+/g
const QUOTED_OR_ESCAPED = /\\[\s\S]?|'((?:\\[\s\S]?|[^\\'])*)'?|"((?:\\[\s\S]?|[^\\"])*)"?/g

/** Returns the arguments that `$VARIABLE` gives: blanks outside quotes separate them, and a backslash escapes everywhere. */
export function splitArguments(value: string): string[] {
  const unquote = (part: string, single?: string, double?: string): string =>
    (single ?? double ?? part).replace(/\\([\s\S]?)/g, '$1')
  return (value.match(WORD) ?? []).map((word) => word.replace(QUOTED_OR_ESCAPED, unquote))
}
