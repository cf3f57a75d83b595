// The files from which this host loads its firewall at boot. A rule that a remedy adds to a chain must also go into its file.
import { existsSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { orNull } from '../../../base/or-null.ts'
import { readRegularFile } from '../../../base/own-file.ts'
import { namesIn } from '../../reservations.ts'
import type { ChainName } from './ruleset.ts'

/** By program: the file, and the unit that loads it. Those of iptables belong to Debian's iptables-persistent. */
const SAVED_RULES: Readonly<Record<string, { readonly file: string; readonly unit: string }>> = {
  nft: { file: '/etc/nftables.conf', unit: 'nftables' },
  iptables: { file: '/etc/iptables/rules.v4', unit: 'netfilter-persistent' },
  ip6tables: { file: '/etc/iptables/rules.v6', unit: 'netfilter-persistent' },
}

/**
 * Returns the file that an enabled unit loads, if that file defines the chain. A rule for any other chain would make the
 * whole file fail to load.
 * @param root the directory that has `etc`
 */
export function savedFileOf(name: ChainName, root = '/'): string | undefined {
  const saved = SAVED_RULES[name.program]
  if (saved === undefined || !isEnabled(saved.unit, root)) return undefined
  const text = readWithoutComments(join(root, saved.file))
  const isDefined = name.program === 'nft' ? nftDefines(withIncludes(text, root), name) : iptablesDefines(text, name)
  return isDefined ? saved.file : undefined
}

function isEnabled(unit: string, root: string): boolean {
  return ['sysinit', 'multi-user'].some((target) =>
    existsSync(join(root, `etc/systemd/system/${target}.target.wants/${unit}.service`)),
  )
}

/** A file that cannot be read defines no chain. */
function readWithoutComments(path: string): string {
  return (orNull(() => readRegularFile(path)) ?? '').replace(/#.*/g, '')
}

/** Follows one level of absolute includes, which may have one `*` in the name of the file. */
function withIncludes(text: string, root: string): string {
  return text.replace(/^\s*include\s+"(\/[^"]+)"/gm, (_, pattern: string) => {
    const directory = join(root, dirname(pattern))
    const [start = '', end] = basename(pattern).split('*')
    const fits = (name: string) =>
      end === undefined ? name === start : name.startsWith(start) && name.endsWith(end) && !name.startsWith('.')
    const names = (orNull(() => namesIn(directory)) ?? []).filter(fits)
    return names.map((name) => `\n${readWithoutComments(join(directory, name))}\n`).join('')
  })
}

function nftDefines(text: string, { table, chain }: ChainName): boolean {
  return text.split(/\btable\s+/).some((block) => {
    // A table without a family is of the family `ip`.
    const [, family = 'ip', name] = /^(?:(\w+)\s+)?([\w./-]+)\s*\{/.exec(block) ?? []
    const chains = [...block.matchAll(/\bchain\s+([\w./-]+)\s*\{/g)].map(([, found]) => found)
    return `${family} ${name}` === table && chains.includes(chain)
  })
}

function iptablesDefines(text: string, { table, chain }: ChainName): boolean {
  return text.split(/^\*/m).some((block) => block.startsWith(`${table}\n`) && block.includes(`\n:${chain} `))
}
