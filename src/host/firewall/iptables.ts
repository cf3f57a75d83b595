// Reads and writes rules with iptables or ip6tables, of either variant: reads by `-S`, writes by iptables-restore,
// which changes a table in one step and keeps all chains that are not in its input. It waits for the lock that all
// users of these programs share.

import { readFileSync } from 'node:fs'
import type { IpFamily } from '../../base/ip-family.ts'
import { orNull } from '../../base/or-null.ts'
import { attempt, type InNamespace, MissingProgramError } from '../command.ts'
import { sharedReadings } from '../shared-readings.ts'
import {
  type Chain,
  type ChainListing,
  type Chains,
  type ChainText,
  chainsOf,
  chainText,
  instancesInListing,
  type OptionalPart,
  planRepair,
  printedForm,
  type Repair,
} from './iptables-text.ts'
import { readTableSizes } from './large-tables.ts'
import type { NftChainHead } from './nft-census.native.ts'
import { KernelRefusal, programFailure, runProgram } from './program-failure.ts'
import {
  type Firewall,
  type FirewallCommand,
  type FirewallSettings,
  NETFILTER_NAMES,
  type RuleSet,
  type RuleSetName,
} from './rules.ts'

/** Seconds to wait for the lock of another program that changes rules. */
const LOCK_WAIT_S = 5
/** Exit code for a missing chain; other codes are failures (3: no such table, 4: the lock). */
const NO_CHAIN = 1
/** All our chains begin with this, and our rules in a base chain lead to one of them or have flanneld's comment. */
const OWN_PREFIX = 'FLANNEL'
const OWN_LINE = /FLANNEL|flanneld/
const RULE_SETS: readonly RuleSetName[] = ['masquerade', 'forward']

export type IptablesVariant = 'nft' | 'legacy'
/** Suffix of the program's name that selects a variant; without one, it is the variant that the host has selected. */
export type Alternative = '' | `-${IptablesVariant}`

export interface IptablesVersion {
  readonly variant: IptablesVariant
  /** True if the program has `--random-fully` (1.6.2). */
  readonly randomFully: boolean
  /** Options by which the program waits for the lock: `-w` since 1.4.20, with seconds since 1.6.0. */
  readonly wait: readonly string[]
  /** Options by which iptables-restore waits for the lock, which it takes since 1.6.2. */
  readonly restoreWait: readonly string[]
}

const WAIT = ['-w', String(LOCK_WAIT_S)]
const RESTORE_WAIT = [`--wait=${LOCK_WAIT_S}`]

/** Parses the line of `iptables -V`: `iptables v1.8.9 (nf_tables)`. `null` for any other line. */
export function parseIptablesVersion(line: string): IptablesVersion | null {
  const [, major, minor, patch = '0', variant] = /v(\d+)\.(\d+)(?:\.(\d+))?[^(]*(?:\((\w+)\))?/.exec(line) ?? []
  if (major === undefined || minor === undefined) return null
  const number = Number(major) * 1e6 + Number(minor) * 1e3 + Number(patch)
  return {
    variant: variant === 'nf_tables' ? 'nft' : 'legacy',
    randomFully: number >= 1_006_002,
    wait: number >= 1_006_000 ? WAIT : number >= 1_004_020 ? ['-w'] : [],
    restoreWait: number >= 1_006_002 ? RESTORE_WAIT : [],
  }
}

export interface IptablesOptions extends FirewallSettings {
  readonly alternative?: Alternative
  /** Parts of the rules that are left out; default: none. */
  readonly omitted?: readonly OptionalPart[]
}

type ChainRepair = Repair & { readonly chain: Chain; readonly wanted: ChainText | null }

export class Iptables implements Firewall {
  readonly program: string
  readonly #family: IpFamily
  readonly #options: IptablesOptions
  readonly #where: InNamespace
  readonly #chains: Chains
  #version: IptablesVersion | null = null
  /** True once chains that are not wanted were removed. */
  #areUnwantedRemoved = false
  readonly #printed = new Map<Chain, ChainText>()

  constructor(family: IpFamily, options: IptablesOptions, where: InNamespace = {}) {
    this.#family = family
    this.#options = options
    this.program = `${NETFILTER_NAMES[family]}tables${options.alternative ?? ''}`
    this.#where = where
    this.#chains = chainsOf(options.instance ?? 1)
  }

  /** Returns the instances that may have rules, running or not. */
  async instances(): Promise<readonly number[]> {
    const found = new Set<number>()
    for (const table of ['nat', 'filter']) {
      const lines = await this.listOwnLines(table).catch((error: unknown) => {
        if (error instanceof MissingProgramError) throw error
        // The chains of a table that cannot be listed as a whole may still be listed one by one.
        found.add(1)
        return []
      })
      for (const instance of instancesInListing(lines.join('\n'))) found.add(instance)
    }
    return [...found]
  }

  /** @throws FlanneletteError `host-command` when the program is missing */
  async variant(): Promise<IptablesVersion['variant'] | null> {
    const { alternative } = this.#options
    if (alternative) return alternative === '-nft' ? 'nft' : 'legacy'
    return (await this.#identify())?.variant ?? null
  }

  async sync(wanted: readonly RuleSet[]): Promise<readonly string[]> {
    const texts = await this.#texts(wanted)
    const repairs = await this.#repairs([...texts.keys()], texts)
    if (!this.#areUnwantedRemoved) repairs.push(...(await this.#removalOfUnwanted(texts)))
    if (repairs.length > 0) {
      const { argv, input } = await this.#command(repairs)
      await runProgram(argv, { ...this.#where, input })
    }
    this.#areUnwantedRemoved = true
    await this.#notePrintedForms(repairs)
    return repairs.flatMap(({ faults }) => faults.map((fault) => `${this.program}: ${fault}`))
  }

  async creation(wanted: readonly RuleSet[]): Promise<FirewallCommand> {
    const repairs = [...(await this.#texts(wanted))].map(([name, text]) => {
      const chain = this.#chains[name]
      return { ...planRepair(chain, text, { hook: [], chain: null }), chain, wanted: text }
    })
    return this.#command(repairs)
  }

  /** Returns the commands that remove all rules of the instance; empty when there are none. Changes nothing. */
  async removal(): Promise<readonly FirewallCommand[]> {
    const repairs = await this.#repairs(RULE_SETS, new Map())
    return repairs.length === 0 ? [] : [await this.#command(repairs)]
  }

  /**
   * Returns the lines of `-S` that name flannel or flannelette, and creates no table. Of a large table it lists only our chains and
   * the base chains, if the variant can. @throws FlanneletteError
   */
  async listOwnLines(table: string): Promise<string[]> {
    if (!(await this.#mayList(table))) return []
    const argv = await this.#listCommand(table)
    const shared = await this.#sharedListing(table)
    if (shared !== null) return shared.filter((line) => OWN_LINE.test(line))
    const chains = await this.#chainsOfLargeTable(table)
    let listing = ''
    for (const command of chains?.map(({ name }) => [...argv, name]) ?? [argv]) {
      listing += await runProgram(command, { ...this.#where, onlyLines: OWN_LINE })
    }
    return listing.split('\n')
  }

  /** Returns the command that adds the rules of its input, and waits for the lock. */
  async restoreCommand(): Promise<string[]> {
    const wait = (await this.#identify())?.restoreWait ?? RESTORE_WAIT
    return [`${this.program}-restore`, '--noflush', ...wait]
  }

  async #texts(wanted: readonly RuleSet[]): Promise<Map<RuleSetName, ChainText>> {
    const randomFully = this.#options.randomFully === true && (await this.#identify())?.randomFully === true
    return new Map(wanted.map((set) => [set.name, chainText(set, randomFully, this.#chains, this.#options.omitted)]))
  }

  async #removalOfUnwanted(texts: ReadonlyMap<RuleSetName, ChainText>): Promise<ChainRepair[]> {
    const unwanted = RULE_SETS.filter((name) => !texts.has(name))
    try {
      return await this.#repairs(unwanted, texts)
    } catch (error) {
      // A table that the kernel lacks has no rules.
      if (error instanceof KernelRefusal) return []
      throw error
    }
  }

  async #identify(): Promise<IptablesVersion | null> {
    const ask = () => runProgram([this.program, '-V'], this.#where)
    this.#version ??= parseIptablesVersion(await sharedReadings.read('programs', this.program, this.#where, ask))
    return this.#version
  }

  /** Compares the chains of these rule sets with their texts; a chain without a text is to be removed. */
  async #repairs(names: readonly RuleSetName[], texts: ReadonlyMap<RuleSetName, ChainText>): Promise<ChainRepair[]> {
    const repairs: ChainRepair[] = []
    for (const name of names) {
      const chain = this.#chains[name]
      const wanted = texts.get(name) ?? null
      if (wanted === null && !(await this.#mayList(chain.table))) continue
      const listed = wanted === null ? null : (this.#printed.get(chain) ?? wanted)
      const found = planRepair(chain, wanted, await this.#list(chain), listed)
      if (found.faults.length > 0) repairs.push({ ...found, chain, wanted })
    }
    return repairs
  }

  async #notePrintedForms(repairs: readonly ChainRepair[]): Promise<void> {
    for (const { chain, wanted } of repairs) {
      const printed = wanted === null ? null : printedForm(chain, wanted, await this.#list(chain))
      if (printed !== null) this.#printed.set(chain, printed)
    }
  }

  /** Listing a table creates it in the legacy variant (and a nat table slows down every connection). */
  async #mayList(table: string): Promise<boolean> {
    return (await this.variant()) !== 'legacy' || (await legacyTables(this.#family, this.#where)).includes(table)
  }

  /** The legacy variant reads a whole table for any of its chains, so nothing is gained there. */
  async #chainsOfLargeTable(name: string): Promise<NftChainHead[] | undefined> {
    if ((await this.variant()) === 'legacy') return undefined
    const family = NETFILTER_NAMES[this.#family]
    const [table] = (await readTableSizes(this.#where, (each) => each.family === family && each.name === name)) ?? []
    return table?.hasManyRules ? table.chains(OWN_PREFIX) : undefined
  }

  /** Resolves with the lines of a small table, while a start shares its readings; else with `null`. */
  async #sharedListing(name: string): Promise<readonly string[] | null> {
    if (!sharedReadings.areShared(this.#where) || (await this.variant()) !== 'nft') return null
    const family = NETFILTER_NAMES[this.#family]
    return sharedReadings.read('nf_tables', `${family} ${name}`, this.#where, async () => {
      const tables = await readTableSizes(this.#where, (each) => each.family === family && each.name === name)
      if (tables === null || tables[0]?.hasManyRules) return null
      if (tables.length === 0) return []
      // The chains of a table that cannot be listed as a whole may still be listed one by one.
      const { exitCode, stdout } = await attempt(await this.#listCommand(name))
      return exitCode === 0 && stdout.startsWith('-P ') ? stdout.split('\n') : null
    })
  }

  async #listCommand(table: string): Promise<string[]> {
    // Programs with their variant in the name exist since 1.8, so their version need not be asked for.
    const wait = this.#options.alternative ? WAIT : ((await this.#identify())?.wait ?? WAIT)
    return [this.program, ...wait, '-t', table, '-S']
  }

  async #command(repairs: readonly ChainRepair[]): Promise<Required<FirewallCommand>> {
    const tables = repairs.map(({ chain, lines }) => `*${chain.table}\n${lines.join('\n')}\nCOMMIT\n`)
    return { argv: await this.restoreCommand(), input: tables.join('') }
  }

  async #list({ table, hook, name }: Chain): Promise<ChainListing> {
    return { hook: (await this.#rulesOf(table, hook)) ?? [], chain: await this.#rulesOf(table, name) }
  }

  /** Returns the rules of a chain, `null` when there is no such chain. */
  async #rulesOf(table: string, chain: string): Promise<readonly string[] | null> {
    const shared = await this.#sharedListing(table)
    if (shared !== null) {
      const lines = shared.filter((line) => line.split(' ', 2)[1] === chain)
      return lines.length === 0 ? null : lines.filter((line) => line.startsWith('-A '))
    }
    const argv = [...(await this.#listCommand(table)), chain]
    const result = await attempt(argv, this.#where)
    if (result.exitCode === NO_CHAIN) return null
    if (result.exitCode !== 0) throw programFailure(argv, result, this.#where.namespace)
    return result.stdout.split('\n').filter((line) => line.startsWith('-A '))
  }
}

/** Returns `iptables-nft`, `ip6tables-legacy`, … */
export function programOf(family: IpFamily, variant: IptablesVariant): string {
  return `${NETFILTER_NAMES[family]}tables-${variant}`
}

/** Returns the tables of the legacy variant that exist; none on a kernel without that variant. */
async function legacyTables(family: IpFamily, where: InNamespace): Promise<string[]> {
  const path = `/proc/thread-self/net/${NETFILTER_NAMES[family]}_tables_names`
  if (where.namespace !== undefined) return (await attempt(['cat', path], where)).stdout.split('\n')
  return orNull(() => readFileSync(path, 'latin1').split('\n')) ?? []
}
