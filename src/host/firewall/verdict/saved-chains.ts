// The files from which this host loads its firewall at boot. A rule that a remedy adds to a chain must also go into its file.
import { existsSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { orNull } from '../../../base/or-null.ts'
import { readRegularFile } from '../../../base/own-file.ts'
import { namesIn } from '../../reservations.ts'
import type { ChainName, SavedLine, SavedRules } from './ruleset.ts'

/** By program: the file, and the unit that loads it. Those of iptables belong to Debian's iptables-persistent. */
const SAVED_RULES: Readonly<Record<string, { readonly file: string; readonly unit: string }>> = {
  nft: { file: '/etc/nftables.conf', unit: 'nftables' },
  iptables: { file: '/etc/iptables/rules.v4', unit: 'netfilter-persistent' },
  ip6tables: { file: '/etc/iptables/rules.v6', unit: 'netfilter-persistent' },
}

/**
 * Returns `undefined` unless an enabled unit loads the chain of nft, or the table of iptables. A rule for any other would
 * make the whole file fail to load.
 * @param root the directory that has `etc`
 */
export function readSavedRules(name: ChainName, root = '/'): SavedRules | undefined {
  const saved = SAVED_RULES[name.program]
  if (saved === undefined || !isEnabled(saved.unit, root)) return undefined
  const file = join(root, saved.file)
  const all = readLines(file)
  const lines = name.program === 'nft' ? linesOfChain(withIncludes(all, root), name) : linesOfTable(all, name)
  return lines.length > 0 ? { file, lines } : undefined
}

function isEnabled(unit: string, root: string): boolean {
  return ['sysinit', 'multi-user'].some((target) =>
    existsSync(join(root, `etc/systemd/system/${target}.target.wants/${unit}.service`)),
  )
}

/** A file that cannot be read has no rules. */
function readLines(file: string): SavedLine[] {
  const allLines = (orNull(() => readRegularFile(file)) ?? '').split('\n')
  const lines = allLines.map((line, index) => ({ file, text: line.replace(/#.*/, '').trimEnd(), allLines, index }))
  // A line that continues another one is no rule.
  return lines.filter(({ index }) => !allLines[index - 1]?.endsWith('\\'))
}

/**
 * Follows one level of absolute includes, which may have one `*` in the name of the file. Leaves out a file that is included
 * twice, because a rule in it would also land in another chain.
 */
function withIncludes(lines: readonly SavedLine[], root: string): SavedLine[] {
  const all = lines.flatMap((line) => {
    const { text } = line
    const pattern = /^\s*include\s+"(\/[^"]+)"/.exec(text)?.[1]
    if (pattern === undefined) return line
    const directory = join(root, dirname(pattern))
    const [start = '', end] = basename(pattern).split('*')
    const fits = (name: string) =>
      end === undefined ? name === start : name.startsWith(start) && name.endsWith(end) && !name.startsWith('.')
    const names = (orNull(() => namesIn(directory)) ?? []).filter(fits)
    return names.flatMap((name) => readLines(join(directory, name)))
  })
  const files = all.filter(({ index }) => index === 0).map(({ file }) => file)
  return all.filter(({ file }) => files.indexOf(file) === files.lastIndexOf(file))
}

function linesOfChain(lines: readonly SavedLine[], name: ChainName): SavedLine[] {
  let table = ''
  let chain: string | undefined
  return lines.filter(({ text }) => {
    // A table without a family is of the family `ip`.
    const [, family = 'ip', tableName] = /\btable\s+(?:(\w+)\s+)?([\w./-]+)\s*(?:\{|$)/.exec(text) ?? []
    if (tableName !== undefined) [table, chain] = [`${family} ${tableName}`, undefined]
    chain = /\bchain\s+([\w./-]+)\s*(?:\{|$)/.exec(text)?.[1] ?? chain
    return table === name.table && chain === name.chain
  })
}

function linesOfTable(lines: readonly SavedLine[], { table }: ChainName): SavedLine[] {
  const first = lines.findLastIndex(({ text }) => text === `*${table}`)
  const last = lines.findIndex(({ text }, index) => index > first && text === 'COMMIT')
  return first < 0 ? [] : lines.slice(first, last + 1)
}
