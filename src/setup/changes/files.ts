// Recorded changes of whole files, and their undoing. Text is Latin-1 here, which keeps every byte of a file in any
// encoding.
import { statSync } from 'node:fs'
import { dirname } from 'node:path'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { missingDirectories } from '../../base/directories.ts'
import { readOwnBytes, removeOwnFile } from '../../base/own-file.ts'
import type { HostChange, SetupRecord } from './record.ts'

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

export function readWithMode(path: string): { text: string; mode: number } | null {
  const stats = statSync(path, { throwIfNoEntry: false })
  return stats === undefined ? null : { text: readOwnBytes(path).toString('latin1'), mode: stats.mode & 0o7777 }
}

/** An existing file keeps its owner. */
export function replaceFile(path: string, text: string, mode: number): void {
  const owner = statSync(path, { throwIfNoEntry: false })
  writeFileAtomically(path, Buffer.from(text, 'latin1'), { mode, durable: true, owner })
}

export const toLatin1 = (text: string): string => Buffer.from(text).toString('latin1')
export const fromLatin1 = (text: string): string => Buffer.from(text, 'latin1').toString()
