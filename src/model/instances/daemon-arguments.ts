// Flags and variables of a running daemon, read from its process.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { orNull } from '../../base/or-null.ts'
import { API_SOCKET } from '../state/file-names.ts'

/** Returns the command line of a process. @throws Error when there is no such process, or it may not be read */
export function wordsOf(pid: number): string[] {
  return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').filter(Boolean)
}

/**
 * Returns the value of a flag in a command line: `--name value` or `--name=value`, also with one dash; `null` without
 * it.
 */
export function optionOf(words: readonly string[], name: string): string | null {
  for (const [index, word] of words.entries()) {
    const [, found, value] = /^--?([\w-]+)(?:=(.*))?$/.exec(word) ?? []
    if (found === name) return value ?? words[index + 1] ?? null
  }
  return null
}

/** Returns a daemon's local socket: from its flags or variables, else in its state directory. `pid`: `null` if unknown. */
export function apiSocketOf(pid: number | null, stateDirectory: string): string {
  const standard = join(stateDirectory, API_SOCKET)
  if (pid === null) return standard
  return orNull(() => optionOf(wordsOf(pid), 'api-socket') ?? inEnvironment(pid)) ?? standard
}

function inEnvironment(pid: number): string | null {
  const variables = readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0')
  return variables.map((variable) => /^FLANNEL(?:L?ETTE|D)_API_SOCKET=(.+)$/.exec(variable)?.[1]).find(Boolean) ?? null
}
