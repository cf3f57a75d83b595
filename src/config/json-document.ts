// JSON as Go's decoder reads it, with positions: keys match field names regardless of case, the last of several equal
// keys wins, types are strict. Used for the network config and for lease values. The package jsonc-parser reads the
// text; this file builds a tree with offsets from its events, or reports the first error.

import * as jsonc from 'jsonc-parser'
import { MASK } from '../base/secrets.ts'
import { nameOddBlank, sanitize } from '../base/text.ts'
import { extensionsIn, withoutExtensions } from './json-comments.ts'

/** A value with the offset of its first character. A number keeps its text: `24` and `24.0` are not the same to Go. */
export type JsonNode =
  | { readonly kind: 'object'; readonly at: number; readonly members: readonly JsonMember[] }
  | { readonly kind: 'array'; readonly at: number; readonly items: readonly JsonNode[] }
  | { readonly kind: 'string'; readonly at: number; readonly text: string }
  | { readonly kind: 'number'; readonly at: number; readonly text: string }
  | { readonly kind: 'boolean'; readonly at: number; readonly value: boolean }
  | { readonly kind: 'null'; readonly at: number }

export interface JsonMember {
  readonly key: string
  /** Offset of the key. */
  readonly at: number
  readonly value: JsonNode
}

/** Counted from 1. */
export interface TextPosition {
  readonly line: number
  readonly column: number
}

/** A document that cannot be read, with the position and, if known, the field. */
export class JsonProblem extends Error {
  readonly sentence: string
  readonly field: string
  readonly position: TextPosition

  constructor(sentence: string, source: string, at: number, field = '') {
    const position = positionOf(source, at)
    super(`line ${position.line}, column ${position.column}: ${sentence}`)
    this.name = 'JsonProblem'
    this.sentence = sentence
    this.field = field
    this.position = position
  }
}

export function positionOf(source: string, at: number): TextPosition {
  const before = source.slice(0, at).split(/\r\n?|\n/)
  return { line: before.length, column: (before.at(-1)?.length ?? 0) + 1 }
}

/** Deeper nesting is refused: the parser is recursive, and a stack overflow would not be a helpful error. */
const MAX_DEPTH = 200

/** By the names of jsonc-parser's error codes; other codes are about a word or character that JSON does not have. */
const SENTENCES: Readonly<Record<string, string>> = {
  PropertyNameExpected: 'expected a key in double quotes',
  ValueExpected: 'expected a value',
  ColonExpected: 'expected ":"',
  CloseBraceExpected: 'expected "," or "}"',
  CloseBracketExpected: 'expected "," or "]"',
  EndOfFileExpected: 'something follows the end of the document',
  UnexpectedEndOfString: 'a string that does not end',
  UnexpectedEndOfNumber: 'a number that does not end',
  InvalidUnicode: 'a string with an unknown escape or a control character',
  InvalidEscapeCharacter: 'a string with an unknown escape or a control character',
  InvalidCharacter: 'a string with an unknown escape or a control character',
}

type Container =
  { kind: 'object'; at: number; members: JsonMember[] } | { kind: 'array'; at: number; items: JsonNode[] }

/** Parses a whole document, RFC 8259. @throws JsonProblem */
export function parseJson(source: string): JsonNode {
  const open: Container[] = []
  let root: JsonNode | undefined
  const keys: { key: string; at: number }[] = []
  const add = (node: JsonNode) => {
    const around = open.at(-1)
    if (around === undefined) root = node
    else if (around.kind === 'array') around.items.push(node)
    else around.members.push({ ...keys.pop()!, value: node })
  }
  const refuse = (sentence: string, at: number) => {
    const ended = at > 0 && at >= source.length ? 'the document ends here: ' : ''
    throw new JsonProblem(ended + sentence, source, at)
  }
  const begin = (container: Container) => {
    if (open.length > MAX_DEPTH) refuse('nested too deeply', container.at)
    add(container)
    open.push(container)
  }
  const visitor: jsonc.JSONVisitor = {
    onObjectBegin: (at) => begin({ kind: 'object', at, members: [] }),
    onObjectProperty: (key, at) => void keys.push({ key, at }),
    onObjectEnd: () => void open.pop(),
    onArrayBegin: (at) => begin({ kind: 'array', at, items: [] }),
    onArrayEnd: () => void open.pop(),
    onLiteralValue: (value: unknown, at, length) => add(literal(value, at, source.slice(at, at + length))),
    onError: (code, at) => {
      const name = jsonc.printParseErrorCode(code)
      const closer = open.at(-1)?.kind === 'array' ? 'CloseBracketExpected' : 'CloseBraceExpected'
      const sentence =
        SENTENCES[name === 'CommaExpected' ? closer : name] ?? `unexpected word or character: ${wordAt(source, at)}`
      refuse(...(causeOf(source, at) ?? [sentence, at]))
    },
  }
  jsonc.visit(source, visitor, { disallowComments: true })
  return root!
}

function wordAt(source: string, at: number): string {
  // The word may be a secret that lacks its quotes.
  if (/psk"\s*:\s*\S*$/i.test(source.slice(Math.max(0, at - 100), at))) return MASK
  return sanitize(source.slice(at, at + 40).split(/[\s,:"\]}]/)[0]!, 20)
}

/** Mistakes that the text at the place of an error shows. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^['\u2018\u2019]/, 'a single quote, where JSON has double quotes'],
  [/^[\u201c-\u201f]/, 'a curly quote, where JSON has straight quotes'],
  [/^#/, 'a comment with # is not allowed in JSON'],
  [/^```/, 'a code fence of Markdown is not allowed in JSON'],
  [/^\ufeff/, 'a byte order mark is not allowed in JSON'],
  [/^\\"/, 'a backslash before a quote, left over from a shell'],
  [/^(?:True|False|TRUE|FALSE|None|NULL)\b/, 'JSON writes true, false and null in lower case'],
  [/^\ufffd/, 'a byte that is not UTF-8; save the text as UTF-8'],
  [/^\/\*/, 'a comment that does not end'],
]

/** Returns the sentence and the offset of what an editor, a shell or a web page has done to the text, if that is known. */
function causeOf(source: string, at: number): [string, number] | null {
  if (source.trim() === '') return ['the document is empty', 0]
  if (source.slice(0, at + 4).includes('\0'))
    return ['the text has zero bytes, as in UTF-16 or UTF-32; save it as UTF-8', 0]
  const [first] = extensionsIn(source)
  if (first !== undefined && first.at <= at) return [`${first.cause} is not allowed in JSON`, first.at]
  if (/^(?:---|apiVersion:|kind:)/.test(source.slice(at))) return ['this is YAML, not JSON', at]
  const mistake = MISTAKES.find(([pattern]) => pattern.test(source.slice(at)))
  if (mistake !== undefined) return [mistake[1], at]
  // The parser takes an odd blank for a part of the word beside it.
  const blank = nameOddBlank(source.slice(at, at + 40).split(/[ \t\r\n,:"\]}]/)[0]!)
  return blank === null ? null : [`${blank} is not allowed in JSON`, at]
}

/** Returns the value of a local file of JSON, which may have comments and trailing commas. @throws JsonProblem */
export function parsePlainJson(source: string): unknown {
  return toPlain(parseJson(withoutExtensions(source)))
}

function literal(value: unknown, at: number, text: string): JsonNode {
  if (typeof value === 'string') return { kind: 'string', at, text: value }
  if (typeof value === 'number') return { kind: 'number', at, text }
  return typeof value === 'boolean' ? { kind: 'boolean', at, value } : { kind: 'null', at }
}

/** Returns the value of the last member whose key equals `name` regardless of case. */
export function memberOf(node: JsonNode, name: string): JsonNode | undefined {
  if (node.kind !== 'object') return undefined
  const wanted = name.toLowerCase()
  const isWanted = ({ key }: JsonMember) => key.length === wanted.length && key.toLowerCase() === wanted
  return node.members.findLast(isWanted)?.value
}

/** The plain JavaScript value, with keys as they were written. */
export function toPlain(node: JsonNode): unknown {
  switch (node.kind) {
    case 'object':
      return Object.fromEntries(node.members.map((member) => [member.key, toPlain(member.value)]))
    case 'array':
      return node.items.map(toPlain)
    case 'string':
      return node.text
    case 'number':
      return Number(node.text)
    case 'boolean':
      return node.value
    default:
      return null
  }
}
