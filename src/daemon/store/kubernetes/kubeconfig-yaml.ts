// The YAML of a kubeconfig as a plain value, in bounded time and stack whatever the file holds. No error quotes the text, which
// holds secrets.
import { Composer, type CST, type Document, Lexer, LineCounter, Parser, visit } from 'yaml'
import { refusePastLimit } from '../../../base/input-limits.ts'
import { nameOddBlank } from '../../../base/text.ts'

/** The composer recurses for each level, and an overflow of its stack can abort the process. A kubeconfig has about ten. */
const MAX_DEPTH = 100
/** Documents that are searched for one with content. */
const MAX_DOCUMENTS = 100

/** Returns the first document that has content; `null` without one. @throws Error with the reason as a clause */
export function parseYaml(text: string): unknown {
  const lexemes: string[] = []
  // YAML also ends a line at a lone CR, which the package does not.
  for (const lexeme of new Lexer().lex(text.replace(/\r(?!\n)/g, '\n')))
    refusePastLimit('the kubeconfig', 'kubeconfigTokens', lexemes.push(lexeme))
  const lines = new LineCounter()
  const document = withoutStackTraces(() => firstDocument(syntaxTree(lexemes, lines)))
  if (document === null) return null
  const place = (offset: number) => {
    const { line, col } = lines.linePos(offset)
    return `line ${line}, column ${col}`
  }
  visit(document, {
    Scalar(role, { type, source = '', range }) {
      const mistake = type === 'PLAIN' ? pastingMistake(source, role === 'key') : null
      if (mistake !== null) throw new Error(`it has ${mistake} at ${place(range![0])}`)
    },
  })
  const [error] = document.errors
  if (error === undefined) return plainValue(document)
  throw new Error(`it is not YAML at ${place(error.pos[0])} (${error.code.toLowerCase().replaceAll('_', ' ')})`)
}

/**
 * YAML takes punctuation that it does not know for a part of an unquoted key or value, and the setting would be lost without
 * an error. Returns the name of such punctuation; inside a value, it may be meant.
 */
function pastingMistake(scalar: string, isKey: boolean): string | null {
  if (/^[\u2018-\u201f]/.test(scalar)) return 'a curly quote'
  if (scalar.startsWith('```')) return 'a code fence of Markdown'
  if (/(?:^|\s)\/[/*]/.test(scalar) && (isKey || /^(?:true|false)\s/.test(scalar)))
    return 'a comment that does not begin with #'
  const [beginning = ''] = /^(?:[\w-]*[:-])?./.exec(scalar) ?? []
  return nameOddBlank(isKey ? scalar : beginning + scalar.slice(-1))
}

/** Ends after the first token that belongs to no document. */
function* syntaxTree(lexemes: readonly string[], lines: LineCounter): Generator<CST.Token> {
  lines.addNewLine(0)
  const parser = new Parser(lines.addNewLine)
  for (const lexeme of lexemes) {
    const tokens = [...parser.next(lexeme)]
    yield* tokens
    if (tokens.some(({ type }) => type === 'error')) break
    if (parser.stack.length > MAX_DEPTH) throw new Error(`it is nested more than ${MAX_DEPTH} levels deep`)
  }
  yield* parser.end()
}

function firstDocument(tokens: Iterable<CST.Token>): Document | null {
  // kubectl follows merge keys, and lets the last of two equal keys count.
  const composer = new Composer({ merge: true, uniqueKeys: false, logLevel: 'silent' })
  let count = 0
  for (const document of composer.compose(tokens)) {
    const { contents, errors } = document
    if (contents?.range[0] !== contents?.range[1] || errors.length > 0) return document
    if (++count === MAX_DOCUMENTS) throw new Error(`it begins with ${MAX_DOCUMENTS} empty documents`)
  }
  return null
}

/** The composer makes an Error for each wrong token, and capturing their stacks takes seconds for a large file. */
function withoutStackTraces<T>(work: () => T): T {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return work()
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}

function plainValue(document: Document): unknown {
  try {
    return document.toJS()
  } catch {
    throw new Error('it has an alias that cannot be resolved, or too many of them')
  }
}
