// Reads and writes rules with nft: one table of this daemon for each family, replaced as a whole in one transaction.

import type { IpFamily } from '../../base/ip-family.ts'
import { attempt, type InNamespace } from '../command.ts'
import { readTableSizes } from './large-tables.ts'
import { programFailure, runProgram } from './program-failure.ts'
import {
  type AddressMatch,
  type Firewall,
  type FirewallCommand,
  type FirewallSettings,
  kernelFamilies,
  MASQUERADE_MARK,
  NETFILTER_NAMES,
  type Rule,
  type RuleSet,
} from './rules.ts'

/**
 * Loads a ruleset text; either all of it takes effect or nothing.
 * @throws FlanneletteError `host-command` with nft's first error line
 */
export async function loadRuleset(ruleset: string, where: InNamespace = {}): Promise<void> {
  await runProgram(['nft', '-f', '-'], { ...where, input: ruleset })
}

/**
 * Returns text that replaces a table: created if absent so that the delete cannot fail, then deleted, then `body` if
 * any.
 */
export function replaceTable(family: string, name: string, body: string): string {
  const deleted = `table ${family} ${name} {}\ndelete table ${family} ${name}\n`
  return body === '' ? deleted : `${deleted}table ${family} ${name} {\n${body}\n}\n`
}

export interface TableName {
  readonly family: 'ip' | 'ip6' | 'inet' | 'bridge'
  readonly name: string
}

/** The tables of the first instance have flannel's names. */
export function tableName(family: IpFamily, instance = 1): string {
  return `flannel-${family}${instance === 1 ? '' : `-${instance}`}`
}

/**
 * Returns the commands that delete the tables of the selected instances.
 * @throws FlanneletteError `host-command`, `not-permitted`
 */
export async function tableRemovals(
  where: InNamespace,
  isRemoved: (instance: number) => boolean,
): Promise<FirewallCommand[]> {
  // For `list tables`, nft 1.0.6 loads every rule of the host.
  const tables = await readTableSizes(where, ({ name }) => name.startsWith('flannel-'))
  const listing =
    tables?.map(({ family, name }) => `table ${family} ${name}`).join('\n') ??
    (await runProgram(['nft', 'list', 'tables'], where))
  return [...listing.matchAll(/^table (?:ip flannel-ipv4|ip6 flannel-ipv6)(?:-([2-9]|[1-9]\d+))?$/gm)]
    .filter(([, instance]) => isRemoved(Number(instance ?? 1)))
    .map(([table]) => ({ argv: ['nft', 'delete', ...table.split(' ')] }))
}

const CHAINS = {
  masquerade: {
    name: 'postrtg',
    hook: 'type nat hook postrouting priority srcnat; policy accept;',
    numericHook: 'type nat hook postrouting priority 100; policy accept;',
    comment: 'chain to manage traffic masquerading by flannel',
  },
  forward: {
    name: 'forward',
    hook: 'type filter hook forward priority filter; policy accept;',
    numericHook: 'type filter hook forward priority 0; policy accept;',
    comment: 'chain to accept flannel traffic',
  },
} as const

/** What this host's nft and kernel accept. */
interface Dialect {
  /** False before nft 0.9.7, which has no comments on tables and chains; the oldest versions have no named priorities. */
  readonly isCurrent: boolean
  readonly randomFully: boolean
}

/** Returns the lines of a family's table between its braces, in the order and spelling of `nft list` (nft(8)). */
function tableBody(
  family: IpFamily,
  table: string,
  sets: readonly RuleSet[],
  { isCurrent, randomFully }: Dialect,
): string {
  const chains = sets
    .filter((set) => set.family === family)
    .map(({ name, rules }) => {
      const { name: chain, hook, numericHook, comment } = CHAINS[name]
      const head = isCurrent ? [`comment "${comment}"`, hook] : [numericHook]
      const lines = [...head, ...rules.map((rule) => ruleText(family, rule, randomFully))]
      return `\tchain ${chain} {\n${lines.map((line) => `\t\t${line}\n`).join('')}\t}`
    })
  return (isCurrent ? [`\tcomment "rules for ${table}"`, ...chains] : chains).join('\n\n') || '\t'
}

function ruleText(family: IpFamily, { marked, source, destination, verdict }: Rule, randomFully: boolean): string {
  const words: string[] = []
  if (marked) words.push(`meta mark 0x${MASQUERADE_MARK.slice(2).padStart(8, '0')}`)
  if (source !== undefined) words.push(matchText(family, 'saddr', source))
  if (destination !== undefined) words.push(matchText(family, 'daddr', destination))
  return [...words, verdict, ...(verdict === 'masquerade' && randomFully ? ['fully-random'] : [])].join(' ')
}

export function matchText(family: IpFamily, field: string, { not, prefix }: AddressMatch): string {
  return `${NETFILTER_NAMES[family]} ${field} ${not ? '!= ' : ''}${prefix}`
}

interface NftablesOptions extends FirewallSettings {
  /** The families that get a table; default: those of the kernel. */
  readonly families?: readonly IpFamily[]
}

export class Nftables implements Firewall {
  readonly program = 'nft'
  readonly #options: NftablesOptions
  readonly #where: InNamespace
  /** nft's listing of a table right after it was written: it may differ from the loaded text. */
  readonly #listed = new Map<IpFamily, string>()
  #dialect: Dialect | null = null

  constructor(options: NftablesOptions, where: InNamespace = {}) {
    this.#options = options
    this.#where = where
  }

  async sync(wanted: readonly RuleSet[]): Promise<readonly string[]> {
    const dialect = await this.#identify()
    const faults: string[] = []
    const texts: string[] = []
    const families = this.#options.families ?? kernelFamilies()
    for (const family of families) {
      const nftFamily = NETFILTER_NAMES[family]
      const table = tableName(family, this.#options.instance)
      const body = tableBody(family, table, wanted, dialect)
      const present = await this.#list(family)
      const right = this.#listed.get(family) ?? normalized(`table ${nftFamily} ${table} {\n${body}\n}`)
      if (present === right) continue
      faults.push(`table ${nftFamily} ${table} ${present === null ? 'is missing' : 'differs'}`)
      texts.push(replaceTable(nftFamily, table, body))
    }
    if (texts.length === 0) return []
    await loadRuleset(texts.join(''), this.#where)
    for (const family of families) {
      const listing = await this.#list(family)
      if (listing !== null) this.#listed.set(family, listing)
    }
    return faults
  }

  async creation(wanted: readonly RuleSet[]): Promise<FirewallCommand> {
    const dialect = await this.#identify()
    const tables = (this.#options.families ?? kernelFamilies()).map((family) => {
      const table = tableName(family, this.#options.instance)
      return replaceTable(NETFILTER_NAMES[family], table, tableBody(family, table, wanted, dialect))
    })
    return { argv: ['nft', '-f', '-'], input: tables.join('') }
  }

  async #identify(): Promise<Dialect> {
    this.#dialect ??= {
      isCurrent: !/ v0\.([0-8]\b|9(\.[0-6]\b|(?!\.)))/.test(await runProgram(['nft', '--version'], this.#where)),
      randomFully: this.#options.randomFully === true && (await this.#knowsFullyRandom()),
    }
    return this.#dialect
  }

  #list(family: IpFamily): Promise<string | null> {
    return listTable({ family: NETFILTER_NAMES[family], name: tableName(family, this.#options.instance) }, this.#where)
  }

  /** Tried with `--check`, which loads nothing. */
  async #knowsFullyRandom(): Promise<boolean> {
    const chain = `chain masqueradeTest { ${CHAINS.masquerade.numericHook} masquerade fully-random; }`
    const input = `table ip ${tableName('ipv4', this.#options.instance)} { ${chain}; }\n`
    return (await attempt(['nft', '--check', '-f', '-'], { ...this.#where, input })).exitCode === 0
  }
}

/** Returns a table as nft lists it, without the values of counters; `null` when there is none. @throws FlanneletteError */
export async function listTable({ family, name }: TableName, where: InNamespace): Promise<string | null> {
  const argv = ['nft', 'list', 'table', family, name]
  const result = await attempt(argv, where)
  if (result.exitCode === 0) return normalized(result.stdout.replace(/ packets \d+ bytes \d+/g, ''))
  if (/No such file or directory/.test(result.stderr)) return null
  throw programFailure(argv, result, where.namespace)
}

function normalized(listing: string): string {
  const lines = listing.split('\n').map((line) => line.trim().replace(/\s+/g, ' '))
  return lines.filter((line) => line !== '').join('\n')
}
