// Recorded changes of files, and their undoing: a whole file, or a block of lines in a file of the operator. Text is
// Latin-1 here, which keeps every byte of a file in any encoding.
import { chownSync, existsSync, realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { writeFileAtomically } from '../base/atomic-file.ts'
import { missingDirectories } from '../base/directories.ts'
import { readOwnBytes, removeOwnFile } from '../base/own-file.ts'
import { type HostChange, type SetupRecord, setupError } from './record.ts'

const BEGIN = '# BEGIN flannelette: written by `init` or `join`, removed by `leave`'
const END = '# END flannelette'

/** For files with a password or a key. */
export const SECRET_MODE = 0o600

/** Records the directories that are missing of these, so that they are removed again if they are empty. */
export function recordDirectories(record: SetupRecord, ...paths: string[]): void {
  for (const target of paths.flatMap((path) => missingDirectories(path).reverse())) {
    record.add({ kind: 'directory', target })
  }
}

/** Returns false if the file has this text already. */
export function putFile(record: SetupRecord, target: string, text: string, mode = 0o644): boolean {
  const previous = readWithMode(target)
  if (previous?.text === toLatin1(text)) return false
  recordDirectories(record, dirname(target))
  record.add({ kind: 'file', target, previous })
  replaceFile(target, toLatin1(text), mode)
  return true
}

export function restoreFile({ target, previous }: HostChange & { kind: 'file' }): void {
  if (previous === null) removeOwnFile(target)
  else replaceFile(target, previous.text, previous.mode)
}

/** Returns the text of a file without its block, and the lines of the block. */
export function readAroundBlock(path: string): { readonly outside: string; readonly block: string | null } {
  const text = readWithMode(followed(path))?.text ?? ''
  const { block } = split(text, path)
  return { outside: fromLatin1(withBlock(text, null, path)), block: block === null ? null : fromLatin1(block) }
}

/** Appends or replaces the block, and closes the file to other users. Returns false if it has these lines already. */
export function putBlock(record: SetupRecord, path: string, lines: string): boolean {
  const target = followed(path)
  const file = readWithMode(target)
  const previous = split(file?.text ?? '', path).block
  if (previous === toLatin1(lines) && file?.mode === SECRET_MODE) return false
  recordDirectories(record, dirname(target))
  record.add({ kind: 'block', target, previous, mode: file?.mode ?? null })
  replaceFile(target, withBlock(file?.text ?? '', toLatin1(lines), path), SECRET_MODE)
  return true
}

/** What the operator has written outside the block in the meantime stays. */
export function restoreBlock({ target, previous, mode }: HostChange & { kind: 'block' }): void {
  const file = readWithMode(target)
  if (file === null) return
  const text = withBlock(file.text, previous, target)
  if (text === '' && mode === null) removeOwnFile(target)
  else if (text !== file.text || file.mode !== mode) replaceFile(target, text, mode ?? file.mode)
}

/** The line feed before the block belongs to it, so that a last line without one is restored too. */
function withBlock(text: string, lines: string | null, path: string): string {
  const { before, after } = split(text, path)
  if (lines !== null) return `${before}\n${BEGIN}\n${lines}${END}\n${after}`
  const wouldJoinLines = after !== '' && before !== '' && !before.endsWith('\n')
  return `${before}${wouldJoinLines ? '\n' : ''}${after}`
}

function split(text: string, path: string): { before: string; block: string | null; after: string } {
  const begin = text.indexOf(`${BEGIN}\n`)
  if (begin < 0) return { before: text, block: null, after: '' }
  const end = text.indexOf(END, begin)
  if (end < 0) throw setupError(`${path} lacks the line "${END}"`, 'add it behind the lines that init or join wrote')
  return {
    before: text.slice(0, begin).replace(/\n$/, ''),
    block: text.slice(begin + BEGIN.length + 1, end),
    after: text.slice(end + END.length).replace(/^\n/, ''),
  }
}

/** A link of the operator stays a link. */
function followed(path: string): string {
  return existsSync(path) ? realpathSync(path) : path
}

function readWithMode(path: string): { text: string; mode: number } | null {
  const stats = statSync(path, { throwIfNoEntry: false })
  return stats === undefined ? null : { text: readOwnBytes(path).toString('latin1'), mode: stats.mode & 0o7777 }
}

/** An existing file keeps its owner. */
function replaceFile(path: string, text: string, mode: number): void {
  const previous = statSync(path, { throwIfNoEntry: false })
  writeFileAtomically(path, Buffer.from(text, 'latin1'), { mode, durable: true })
  if (previous !== undefined) chownSync(path, previous.uid, previous.gid)
}

const toLatin1 = (text: string): string => Buffer.from(text).toString('latin1')
const fromLatin1 = (text: string): string => Buffer.from(text, 'latin1').toString()
