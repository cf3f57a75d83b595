// Keeps the access rules of one family in the kernel, with the best program that works there.
//
// nft comes first whatever `EnableNFTables` says. A drop is final in any table, so these rules need not share a table with
// the host's firewall, and only nft looks peers up in a set.
import { nftGeneration } from '../../../../dataplane/internal.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import { type InNamespace, isInstalled, MissingProgramError } from '../../command.ts'
import { alternativeFor, Iptables } from '../iptables.ts'
import { KernelRefusal, runProgram } from '../program-failure.ts'
import type { FirewallCommand } from '../rules.ts'
import type { AccessProgram } from './access-program.ts'
import { type Abilities, type AccessPolicy, accessRules } from './access-rules.ts'
import { iptablesAccess } from './iptables-access.ts'
import { nftAccess } from './nft-access.ts'

export interface WantedAccess extends AccessPolicy {
  /** False on a host that runs without connection tracking, which a rule would switch on at a cost for every packet. */
  readonly mayTrackConnections: boolean
}

interface Written {
  readonly program: AccessProgram
  readonly abilities: Abilities
  /** The wanted rules, as JSON. */
  readonly wanted: string
  /** How the program has listed them; `null` if another process changed them before that. */
  readonly listing: string | null
}

export class AccessWriter {
  readonly #family: IpFamily
  readonly #instance: number
  readonly #where: InNamespace
  #written: Written | null = null
  /** Generation of nf_tables at which the listing was last compared. */
  #comparedGeneration: number | null = null

  constructor(family: IpFamily, instance: number, where: InNamespace = {}) {
    this.#family = family
    this.#instance = instance
    this.#where = where
  }

  /**
   * Starts no program while nf_tables and the wanted rules are unchanged.
   * Resolves with whether another process had changed the rules. @throws FlanneletteError `host-command`, `not-permitted`
   */
  async sync(wanted: WantedAccess): Promise<boolean> {
    const written = this.#written
    if (written === null || written.wanted !== describe(wanted, written.abilities)) {
      await this.#write(wanted)
      return false
    }
    const isInNfTables = written.program.name.endsWith('nft') && this.#where.namespace === undefined
    const generation = isInNfTables ? await nftGeneration() : null
    if (generation !== null && generation === this.#comparedGeneration) return false
    const isIntact = (await written.program.list()) === written.listing
    if (isIntact) this.#comparedGeneration = generation
    else await this.#write(wanted)
    return !isIntact
  }

  /** Returns the command that writes other rules in the way that has worked; `null` before any were written. */
  async creation(wanted: WantedAccess): Promise<Required<FirewallCommand> | null> {
    if (this.#written === null) return null
    const abilities = usable(wanted, this.#written.abilities)
    return this.#written.program.creation(accessRules(wanted, abilities), abilities)
  }

  /** Removes the rules that other programs have written; after `forget`, all rules. @throws FlanneletteError */
  async removeUnused(): Promise<void> {
    for (const program of await this.#findWriters()) {
      if (program.name === this.#written?.program.name) continue
      const nothing = { family: this.#family, chains: [], peers: [] }
      await this.#run(await program.replacement(nothing, program.candidates[0]!))
    }
  }

  get hasWritten(): boolean {
    return this.#written !== null
  }

  /** Makes the written rules unused. Returns whether there were any. */
  forget(): boolean {
    const { hasWritten } = this
    this.#written = null
    return hasWritten
  }

  /** Returns the programs that have access rules of this daemon. One that cannot list rules has written none. */
  async #findWriters(): Promise<AccessProgram[]> {
    const programs = await this.#programs()
    const listings = await Promise.all(programs.map((program) => program.list().catch(() => '')))
    return programs.filter((_, index) => listings[index] !== '')
  }

  /** Tries the way that has worked first. Other rules may need more of the kernel, so a refusal starts the search again. */
  async #write(wanted: WantedAccess): Promise<void> {
    const failures: unknown[] = []
    const noteFailure = (error: unknown) => void failures.push(error)
    const last = this.#written
    this.#comparedGeneration = null
    if (last !== null) {
      const written = await this.#writeWith(last.program, [last.abilities], wanted).catch((error: unknown) => {
        if (!(error instanceof KernelRefusal)) throw error
      })
      if (written) return
    }
    for (const program of await this.#programs()) {
      if (await this.#writeWith(program, program.candidates, wanted).catch(noteFailure)) return
    }
    throw failures[0] ?? new MissingProgramError('nft')
  }

  /** Resolves with true. @throws KernelRefusal if the kernel accepts none of the candidates; FlanneletteError */
  async #writeWith(program: AccessProgram, candidates: readonly Abilities[], wanted: WantedAccess): Promise<true> {
    const tried = new Set<string>()
    let refusal: KernelRefusal | undefined
    for (const abilities of candidates) {
      const used = usable(wanted, abilities)
      const rules = accessRules(wanted, used)
      const command = await program.replacement(rules, used)
      if (tried.has(command.input)) continue
      tried.add(command.input)
      try {
        await this.#run(command)
        const listing = await program.list()
        const isComplete = countRules(listing) === countRules((await program.creation(rules, used)).input)
        this.#written = { program, abilities, wanted: JSON.stringify(rules), listing: isComplete ? listing : null }
        return true
      } catch (error) {
        if (!(error instanceof KernelRefusal)) throw error
        refusal = error
      }
    }
    throw refusal
  }

  async #run({ argv, input }: FirewallCommand): Promise<void> {
    await runProgram(argv, { ...this.#where, input })
  }

  async #programs(): Promise<AccessProgram[]> {
    const programs = isInstalled('nft') ? [nftAccess(this.#family, this.#instance, this.#where)] : []
    for (const variant of ['nft', 'legacy'] as const) {
      // iptables-nft fails to print its version on a kernel without nf_tables.
      const alternative = await alternativeFor(this.#family, variant, this.#where).catch(() => null)
      if (alternative === null) continue
      programs.push(iptablesAccess(new Iptables(this.#family, { alternative }, this.#where), variant, this.#instance))
    }
    return programs
  }
}

function usable({ mayTrackConnections }: WantedAccess, abilities: Abilities): Abilities {
  return { ...abilities, tracksConnections: abilities.tracksConnections && mayTrackConnections }
}

/** Each version prints rules differently, but with one verdict or jump for each. */
function countRules(text: string): number {
  return text.match(/ (return|drop|-[jg] \S+)$/gm)?.length ?? 0
}

function describe(wanted: WantedAccess, abilities: Abilities): string {
  return JSON.stringify(accessRules(wanted, usable(wanted, abilities)))
}
