// Finds the names of the services in a Compose file. That needs no parser of YAML, because a file that is not understood only
// leaves them unknown.
import { readFileSync, statSync } from 'node:fs'
import { orNull } from '../base/or-null.ts'

const MAX_BYTES = 2 ** 20

/** Returns none if the file is gone, or was never on this host. A label gives the path, so it may be that of anything. */
export function readServiceNames(path: string): string[] {
  const stats = orNull(() => statSync(path))
  if (!stats?.isFile() || stats.size === 0 || stats.size > MAX_BYTES) return []
  const lines = (orNull(() => readFileSync(path, 'utf8')) ?? '').split('\n').filter((line) => /^\s*[^\s#]/.test(line))
  const start = lines.findIndex((line) => line.startsWith('services:'))
  const rest = start < 0 ? [] : lines.slice(start + 1)
  const end = rest.findIndex((line) => !line.startsWith(' '))
  const keys = rest.slice(0, end < 0 ? undefined : end).map((line) => /^( +)["']?([\w.-]+)["']?:/.exec(line))
  return keys.flatMap((key) => (key !== null && key[1] === keys[0]?.[1] ? key[2]!.toLowerCase() : []))
}
