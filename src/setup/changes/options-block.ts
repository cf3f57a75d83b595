// The marked block of `init` and `join` in the operator's file of options, and its removal. The operator edits that file,
// so the marks are recognised loosely, and the password of the store goes even without them. Text is Latin-1, as in files.ts.
import { existsSync, realpathSync } from 'node:fs'
import { dirname } from 'node:path'
import { removeOwnFile } from '../../base/own-file.ts'
import { fromLatin1, readWithMode, recordDirectories, replaceFile, SECRET_MODE, toLatin1 } from './files.ts'
import { type HostChange, type SetupRecord, setupError } from './record.ts'

const BEGIN = '# BEGIN flannelette: written by `init` or `join`, removed by `leave`'
const END = '# END flannelette'
const BEGIN_LINE = /^[ \t]*#[# \t]*BEGIN flannelette\b.*\r?\n?/im
const END_LINE = /^[ \t]*#[# \t]*END flannelette\b.*\r?\n?/im

/** `init` and `join` refuse a file that configures a store, so these lines are theirs. */
const STORE_LINE = /^[ \t]*(?:export[ \t]+)?FLANNELETTE_ETCD_[A-Z]+[ \t]*=[ \t]*(?!["']{2})\S.*\r?\n?/gm
/** Also matches in a comment. */
const SECRET = /(?:(?:PASSWORD|SECRET|TOKEN)\w*[ \t]*=|-password[ \t])[ \t"']*[^\s"']/i

interface AroundBlock {
  /** The text of the file without its block. */
  readonly outside: string
  /** The lines between the marks; `null` without marks. */
  readonly block: string | null
  /** Returns the text that the file would have with these lines in its block. */
  readonly textWith: (lines: string) => string
}

export function readAroundBlock(path: string): AroundBlock {
  const text = readWithMode(followed(path))?.text ?? ''
  const { block } = split(text, path)
  return {
    outside: fromLatin1(withBlock(text, null, path)),
    block: block === null ? null : fromLatin1(block),
    textWith: (lines) => fromLatin1(withBlock(text, toLatin1(lines), path)),
  }
}

/** Appends or replaces the block, and closes the file to other users. Returns false if it has these lines already. */
export function putBlock(record: SetupRecord, path: string, lines: string): boolean {
  const target = followed(path)
  const file = readWithMode(target)
  const previous = split(file?.text ?? '', path).block
  if (previous === toLatin1(lines) && file?.mode === SECRET_MODE) return false
  recordDirectories(record, dirname(target))
  const repetition = record.has('block') ? ({ isRepeated: true } as const) : {}
  record.add({ kind: 'block', target, previous, mode: file?.mode ?? null, ...repetition })
  replaceFile(target, withBlock(file?.text ?? '', toLatin1(lines), path), SECRET_MODE)
  return true
}

/** What the operator has written outside the block in the meantime stays. Returns warnings. */
export function restoreBlock({ target, previous, mode, isRepeated }: HostChange & { kind: 'block' }): string[] {
  const file = readWithMode(target)
  if (file === null) return []
  const warnings: string[] = []
  let text = withBlock(file.text, previous, target)
  if (previous === null && isRepeated !== true) {
    const hasLeftBlock = split(file.text, target).block?.includes('FLANNELETTE_ETCD_ENDPOINTS') !== true
    while (split(text, target).block !== null) text = withBlock(text, null, target)
    if (hasLeftBlock && text.search(STORE_LINE) >= 0) {
      text = text.replace(STORE_LINE, '')
      warnings.push(
        `the BEGIN and END markers in ${target} were changed, so only the options of the store were removed. Check the remaining lines.`,
      )
    }
  }
  const opensToOthers = mode !== null && (mode & ~file.mode & 0o077) !== 0
  const staysClosed = opensToOthers && SECRET.test(text)
  if (staysClosed) warnings.push(`${target} keeps the mode 0${file.mode.toString(8)}: it still has a password or a key`)
  const wantedMode = mode === null || staysClosed ? file.mode : mode
  if (text === '' && mode === null) removeOwnFile(target)
  else if (text !== file.text || file.mode !== wantedMode) replaceFile(target, text, wantedMode)
  return warnings
}

/** The line feed before the block belongs to it, so that a last line without one is restored too. */
function withBlock(text: string, lines: string | null, path: string): string {
  const { before, after } = split(text, path)
  if (lines !== null) return `${before}\n${BEGIN}\n${lines}${END}\n${after}`
  const wouldJoinLines = after !== '' && before !== '' && !before.endsWith('\n')
  return `${before}${wouldJoinLines ? '\n' : ''}${after}`
}

function split(text: string, path: string): { before: string; block: string | null; after: string } {
  const begin = BEGIN_LINE.exec(text)
  if (begin === null) return { before: text, block: null, after: '' }
  const rest = text.slice(begin.index + begin[0].length)
  const end = END_LINE.exec(rest)
  if (end === null)
    throw setupError(`${path} lacks the line "${END}"`, 'Add that line after the lines that init or join wrote.')
  return {
    before: text.slice(0, begin.index).replace(/\r?\n$/, ''),
    block: rest.slice(0, end.index),
    after: rest.slice(end.index + end[0].length),
  }
}

/** A link of the operator stays a link. */
function followed(path: string): string {
  return existsSync(path) ? realpathSync(path) : path
}
