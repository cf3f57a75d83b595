// The flags of a flanneld that say where its files are and how it reaches its store, from its command line and its variables.
import { flagNames } from '../../config/flag-table.ts'
import type { Environment } from '../../config/flag-values.ts'

export type Flags = Map<string, readonly string[]>

export const USED_FLAGS = flagNames(/^(etcd-|kube|net-config-path$|subnet-file$|iface$|public-ip$)/)

/** Reads flags as Go does, and skips all others than `USED_FLAGS`: each release of flanneld has different ones. */
export function flagsIn(words: readonly string[], environment: Environment): Flags {
  const flags: Flags = new Map()
  for (const [index, word] of words.entries()) {
    const [, name = '', attached] = /^--?([\w-]+)(?:=(.*))?$/s.exec(word) ?? []
    if (!USED_FLAGS.includes(name)) continue
    const value = attached ?? (name === 'kube-subnet-mgr' ? 'true' : (words[index + 1] ?? ''))
    flags.set(name, [...(flags.get(name) ?? []), value])
  }
  for (const name of USED_FLAGS) {
    const value = environment[`FLANNELD_${name.toUpperCase().replaceAll('-', '_')}`]
    if (value && !flags.has(name)) flags.set(name, [value])
  }
  return flags
}
