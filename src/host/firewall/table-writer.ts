// Keeps rules of our own in the kernel, as a table of nft or as chains of iptables, with the first program that works there.
import { nftGeneration } from '../../../dataplane/internal.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import type { InNamespace } from '../command.ts'
import { Iptables } from './iptables.ts'
import { listTable, replaceTable, type TableName } from './nftables.ts'
import { chainReplacement, listOwnChains, type OwnChains } from './own-chains.ts'
import { KernelRefusal, runProgram } from './program-failure.ts'
import { type FirewallProgram, firstAccepted, installedPrograms } from './program-search.ts'
import type { FirewallCommand, FirewallMode } from './rules.ts'

/** Where each program keeps the rules. */
export interface OwnRules {
  readonly family: IpFamily
  readonly preferred: FirewallMode
  readonly table: TableName
  readonly chains: OwnChains
}

/**
 * Returns the forms of the wanted rules for a program, the best first, and each always at the same index. A form is the body
 * of the table for nft, and the lines of `listOwnChains` for iptables.
 */
export type Forms = (program: FirewallProgram) => readonly (() => string)[]

interface Written {
  readonly program: FirewallProgram
  /** The index of the form. */
  readonly form: number
  readonly text: string
}

export class TableWriter {
  readonly #own: OwnRules
  readonly #where: InNamespace
  #written: Written | null = null
  /** How the program has listed the written rules; `null` if another process changed them before that. */
  #listing: string | null = null
  /** Generation of nf_tables at which the listing was last compared. */
  #comparedGeneration: number | null = null

  constructor(own: OwnRules, where: InNamespace = {}) {
    this.#own = own
    this.#where = where
  }

  /** `null` before any rules were written. */
  get program(): FirewallProgram | null {
    return this.#written?.program ?? null
  }

  /**
   * Writes the rules unless they are the written ones, and resolves with whether it did. It tries the way that has worked first,
   * but other rules may need more of the kernel. @throws FlanneletteError `host-command`, `not-permitted`
   */
  async write(forms: Forms): Promise<boolean> {
    if (this.#textOf(forms) === this.#written?.text) return false
    await this.#replace(forms)
    return true
  }

  /**
   * Also restores rules that another process has changed, after `beforeRepair`. Starts no program while nf_tables and the wanted
   * rules are unchanged. @throws FlanneletteError `host-command`, `not-permitted`
   */
  async sync(forms: Forms, beforeRepair?: () => Promise<void>): Promise<'unchanged' | 'written' | 'repaired'> {
    const isWritten = await this.write(forms)
    if (!isWritten) {
      if (await this.#isIntact()) return 'unchanged'
      await beforeRepair?.()
      await this.#replace(forms)
    }
    const { program, text } = this.#written!
    const listing = await this.#list(program)
    if (countRules(listing) === countRules(text)) this.#listing = listing
    return isWritten ? 'written' : 'repaired'
  }

  /** Returns the command that writes other rules where there are none yet, in the way that has worked; `null` before a write. */
  async creation(forms: Forms): Promise<Required<FirewallCommand> | null> {
    const text = this.#textOf(forms)
    return text === null ? null : this.#command(this.#written!.program, text, '')
  }

  /** Makes the written rules unused. */
  forget(): void {
    this.#written = null
  }

  /** Returns the commands that remove what other programs have written; all rules, if none are in use. */
  async removals(): Promise<FirewallCommand[]> {
    const used = this.program && variantOf(this.program)
    const removal = async (program: FirewallProgram): Promise<FirewallCommand | []> => {
      // A program that cannot list rules has written none.
      const present = variantOf(program) === used ? '' : await this.#list(program).catch(() => '')
      if (present === '') return []
      const { family, name } = this.#own.table
      return program === 'nft'
        ? { argv: ['nft', 'delete', 'table', family, name] }
        : this.#command(program, '', present)
    }
    return (await Promise.all((await this.#programs()).map(removal))).flat()
  }

  /** @throws FlanneletteError */
  async removeUnused(): Promise<void> {
    for (const { argv, input } of await this.removals()) await runProgram(argv, { ...this.#where, input })
  }

  #textOf(forms: Forms): string | null {
    return this.#written && (forms(this.#written.program)[this.#written.form]?.() ?? null)
  }

  async #isIntact(): Promise<boolean> {
    const { program } = this.#written!
    const isInNfTables = variantOf(program) !== 'legacy' && this.#where.namespace === undefined
    const generation = isInNfTables ? await nftGeneration() : null
    if (generation !== null && generation === this.#comparedGeneration) return true
    const isIntact = (await this.#list(program)) === this.#listing
    if (isIntact) this.#comparedGeneration = generation
    return isIntact
  }

  async #replace(forms: Forms): Promise<void> {
    this.#listing = null
    this.#comparedGeneration = null
    const refusals = new Map<string, KernelRefusal>()
    const write = async (program: FirewallProgram, form: number) => {
      const text = forms(program)[form]!()
      const key = `${variantOf(program)} ${text}`
      if (refusals.has(key)) throw refusals.get(key)
      const { argv, input } = await this.#command(program, text, program === 'nft' ? '' : await this.#list(program))
      await runProgram(argv, { ...this.#where, input }).catch((error: unknown) => {
        if (error instanceof KernelRefusal) refusals.set(key, error)
        throw error
      })
      this.#written = { program, form, text }
    }
    try {
      if (this.#written !== null) return await write(this.#written.program, this.#written.form)
    } catch (error) {
      if (!(error instanceof KernelRefusal)) throw error
    }
    await firstAccepted(await this.#programs(), (program) => [...forms(program).keys()], write)
  }

  #programs(): Promise<FirewallProgram[]> {
    return installedPrograms(this.#own.family, this.#own.preferred, this.#where)
  }

  async #list(program: FirewallProgram): Promise<string> {
    const { family, table, chains } = this.#own
    if (program === 'nft') return (await listTable(table, this.#where)) ?? ''
    return listOwnChains(new Iptables(family, program, this.#where), chains)
  }

  async #command(program: FirewallProgram, wanted: string, present: string): Promise<Required<FirewallCommand>> {
    const { family, table } = this.#own
    if (program === 'nft') return { argv: ['nft', '-f', '-'], input: replaceTable(table.family, table.name, wanted) }
    return chainReplacement(new Iptables(family, program, this.#where), present, wanted)
  }
}

/** Two names of iptables may be one variant. */
function variantOf(program: FirewallProgram): string {
  return program === 'nft' ? 'nftables' : program.variant
}

/** Each version prints rules differently, but with one verdict or jump for each. */
function countRules(text: string): number {
  return text.match(/ (return|drop)$| -[jg] /gm)?.length ?? 0
}
