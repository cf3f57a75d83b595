// The rules of a node by iptables or nftables, as its network config says; rules of this daemon in the other mode are
// removed.
import type { Prefix } from '../../../dataplane/index.ts'
import { nftGeneration } from '../../../dataplane/internal.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { type InNamespace, isInstalled, run } from '../command.ts'
import type { KernelFeatureName } from '../kernel-features.ts'
import { accessChains } from './access/access-forms.ts'
import { ACCESS_TABLE_BASE } from './access/access-names.ts'
import { type Arrangement, arrangeRules, type Placement } from './arrangement.ts'
import { Iptables, programOf } from './iptables.ts'
import { Nftables, tableRemovals } from './nftables.ts'
import { chainReplacement, listOwnChains } from './own-chains.ts'
import { KernelRefusal, lacksNfTables } from './program-failure.ts'
import { type IptablesProgram, installedPrograms } from './program-search.ts'
import {
  type FamilyNetworks,
  type Firewall,
  type FirewallCommand,
  type FirewallMode,
  type FirewallSettings,
  forwardRules,
  kernelFamilies,
  masqueradeRules,
  type RuleSet,
  type RuleSetName,
} from './rules.ts'

/** Syncs in a row that trust an unchanged generation. The next one notices if the host has replaced its iptables. */
const MAX_SKIPPED_SYNCS = 59

/** Most syncs between two searches for a way to write rules that the kernel refuses. The pause doubles up to this. */
const MAX_SEARCH_PAUSE = 60

export interface FirewallOptions extends FirewallSettings {
  readonly mode: FirewallMode
  readonly networks: readonly FamilyNetworks[]
  readonly masquerade: boolean
  /** Destinations outside the networks for which packets of pods keep their source address; default: none. */
  readonly unmasqueraded?: readonly Prefix[]
  readonly forward: boolean
}

interface ProgramFailure {
  readonly program: string
  readonly error: Error
}

/** Rules that are to be removed. Each program succeeds or fails alone. */
export interface Removals {
  readonly commands: readonly FirewallCommand[]
  /** Programs that cannot list their rules, as ip6tables on a kernel without its modules. */
  readonly unlisted: readonly ProgramFailure[]
}

/** `commands` are those that succeeded. */
interface RemovalResult extends Removals {
  readonly failures: readonly ProgramFailure[]
}

interface SyncFailure extends ProgramFailure {
  /** The rule sets that are not in place. */
  readonly sets: readonly RuleSetName[]
}

export interface SyncResult {
  /** The faults that were repaired, in phrases. */
  readonly repaired: readonly string[]
  /** Errors for which the rules of a program could not be repaired. */
  readonly failures: readonly SyncFailure[]
}

/** Returns the mode of the network config, or `nftables` on a host that has nft and no iptables. */
export function usableMode(configured: FirewallMode): FirewallMode {
  return !isInstalled('iptables') && isInstalled('nft') ? 'nftables' : configured
}

export class FirewallRules {
  readonly #options: FirewallOptions
  readonly #where: InNamespace
  readonly #wanted: readonly RuleSet[]
  #placements: readonly Placement[]
  /** A program that has written its rules is not replaced: the kernel has what it needs. */
  readonly #proven = new WeakSet<Placement>()
  /** The families whose rules the selected program could not write as they are. */
  readonly #arrangements = new Map<IpFamily, Arrangement>()
  #searchPause = 0
  #syncsSinceSearch = 0
  /** Generation of nf_tables before the last comparison; `null` if it is unknown or the comparison failed. */
  #syncedGeneration: number | null = null
  #skippedSyncs = 0

  constructor(options: FirewallOptions, where: InNamespace = {}) {
    this.#options = options
    this.#where = where
    this.#wanted = wantedRules(options)
    this.#placements = usualPlacements(this.#wanted, options, where)
  }

  /** True if any rules are wanted. */
  get isWanted(): boolean {
    return this.#wanted.length > 0
  }

  /** What the kernel lacks although the rules were written without it. */
  get avoided(): readonly KernelFeatureName[] {
    return [...new Set([...this.#arrangements.values()].flatMap(({ avoided }) => avoided))]
  }

  /** The programs that write rules, such as `iptables-legacy`. */
  get programs(): readonly string[] {
    return [...new Set(this.#placements.map(({ firewall }) => firewall.program))]
  }

  /**
   * Repairs differences. A failure of one family does not prevent the repair of the other. Starts no program while
   * nf_tables is unchanged: listing the rules would be half of the CPU time of an idle daemon.
   */
  async sync(): Promise<SyncResult> {
    const generation = await this.#generation()
    const isUnchanged = generation !== null && generation === this.#syncedGeneration
    if (isUnchanged && this.#skippedSyncs++ < MAX_SKIPPED_SYNCS) return { repaired: [], failures: [] }
    const { repaired, failures } = await this.#repair()
    for (const { set, program, error } of [...this.#arrangements.values()].flatMap(({ refused }) => refused)) {
      failures.push({ program, error, sets: [set.name] })
    }
    this.#syncedGeneration = failures.length === 0 ? generation : null
    this.#skippedSyncs = 0
    return { repaired, failures }
  }

  /** Searches for other ways to write rules only after the kernel has refused them. */
  async #repair(): Promise<{ repaired: string[]; failures: SyncFailure[] }> {
    const repaired: string[] = []
    const failures: SyncFailure[] = []
    const noteFailure = ({ firewall, wanted }: Placement, error: Error) => {
      failures.push({ program: firewall.program, error, sets: wanted.map(({ name }) => name) })
    }
    const placements = this.#placements
    const again = this.#familiesToSearchAgain()
    const results = await Promise.allSettled(placements.map((placement) => this.#write(placement)))
    for (const [index, result] of results.entries()) {
      const placement = placements[index]!
      if (result.status === 'fulfilled') repaired.push(...result.value)
      else if (result.reason instanceof KernelRefusal && !this.#proven.has(placement)) {
        const families = [...new Set(placement.wanted.map(({ family }) => family))]
        await this.#rearrange(families).then(
          (faults) => repaired.push(...faults),
          (error: Error) => noteFailure(placement, error),
        )
      } else noteFailure(placement, result.reason as Error)
    }
    // After a search that fails, the earlier refusals are still reported.
    repaired.push(...(await this.#rearrange(again).catch(() => [])))
    return { repaired, failures }
  }

  /**
   * Removes rules of this daemon that another program wrote or whose family is not wanted any more, and rules of
   * instances that do not run. `running`: the other instances that run.
   */
  async removeStale(running: ReadonlySet<number> = new Set()): Promise<RemovalResult> {
    const { instance: own = 1 } = this.#options
    const current = await this.#currentPrograms()
    const kept = [...current, ACCESS_RULES]
    return this.#remove((writer, instance) => (instance === own ? !kept.includes(writer) : !running.has(instance)))
  }

  /** Removes the masquerade and forward rules of this daemon, in any mode. @throws FlanneletteError `host-command`, `not-permitted` */
  async remove(): Promise<void> {
    const { instance: own = 1 } = this.#options
    const { failures, unlisted } = await this.#remove((writer, instance) => instance === own && writer !== ACCESS_RULES)
    const current = await this.#currentPrograms()
    const failure = failures[0] ?? unlisted.find(({ program }) => current.includes(program))
    if (failure !== undefined) throw failure.error
  }

  /** Returns the families with refused rules if their pause is over: the operator may have loaded a module. */
  #familiesToSearchAgain(): IpFamily[] {
    const incomplete = [...this.#arrangements].filter(([, { refused }]) => refused.length > 0)
    if (incomplete.length === 0) return []
    this.#syncsSinceSearch++
    if (this.#syncsSinceSearch <= this.#searchPause) return []
    this.#syncsSinceSearch = 0
    this.#searchPause = Math.min(2 * this.#searchPause + 1, MAX_SEARCH_PAUSE)
    return incomplete.map(([family]) => family)
  }

  /** Replaces the placements of these families by those that work; resolves with the repaired faults. */
  async #rearrange(families: readonly IpFamily[]): Promise<string[]> {
    const repaired: string[] = []
    const write = async (placement: Placement) => {
      repaired.push(...(await this.#write(placement)))
    }
    const found = new Map<IpFamily, Arrangement>()
    for (const family of families) {
      const wanted = this.#wanted.filter((set) => set.family === family)
      found.set(family, await arrangeRules({ ...this.#options, family, wanted, where: this.#where, write }))
    }
    const kept = this.#placements.filter(({ wanted }) => !wanted.some(({ family }) => found.has(family)))
    this.#placements = [...kept, ...[...found.values()].flatMap(({ placements }) => placements)]
    for (const [family, arrangement] of found) this.#arrangements.set(family, arrangement)
    return repaired
  }

  async #write(placement: Placement): Promise<readonly string[]> {
    const faults = await placement.firewall.sync(placement.wanted)
    this.#proven.add(placement)
    return faults
  }

  /** Resolves with `null` unless all rules are in nf_tables of this process's namespace. */
  async #generation(): Promise<number | null> {
    if (!this.isWanted || this.#where.namespace !== undefined) return null
    if (!this.#placements.every(({ firewall }) => isInstalled(firewall.program))) return null
    const programs = await this.#currentPrograms()
    return programs.every((program) => program?.endsWith('nft')) ? nftGeneration() : null
  }

  #currentPrograms(): Promise<(string | null)[]> {
    return Promise.all(this.#placements.map(({ firewall }) => programWithVariant(firewall)))
  }

  async #remove(isRemoved: IsRemoved): Promise<RemovalResult> {
    const found = await removals(this.#where, isRemoved)
    const commands: FirewallCommand[] = []
    const failures: ProgramFailure[] = []
    for (const command of found.commands) {
      await run(command.argv, { ...this.#where, input: command.input }).then(
        () => commands.push(command),
        (error: Error) => failures.push({ program: command.argv[0]!, error }),
      )
    }
    return { ...found, commands, failures }
  }
}

/** `nft`, `iptables-nft`, `ip6tables-legacy`, …; `null` for a missing program, which wrote no rules. */
async function programWithVariant(firewall: Firewall): Promise<string | null> {
  if (!(firewall instanceof Iptables) || /-(nft|legacy)$/.test(firewall.program)) return firewall.program
  const variant = await firewall.variant().catch(() => null)
  return variant === null ? null : `${firewall.program}-${variant}`
}

function wantedRules({ networks, masquerade, unmasqueraded, forward }: FirewallOptions): RuleSet[] {
  return networks.flatMap((each) => [
    ...(masquerade ? [masqueradeRules(each, unmasqueraded)] : []),
    ...(forward ? [forwardRules(each)] : []),
  ])
}

function usualPlacements(wanted: readonly RuleSet[], options: FirewallOptions, where: InNamespace): Placement[] {
  const { mode, networks } = options
  if (wanted.length === 0) return []
  if (mode === 'nftables') return [{ firewall: new Nftables(options, where), wanted }]
  return networks.map(({ family }) => ({
    firewall: new Iptables(family, options, where),
    wanted: wanted.filter((set) => set.family === family),
  }))
}

/**
 * Returns the commands that remove all rules of flannelette, written by any program; a program that is not installed
 * wrote none. `running`: instances whose rules stay.
 */
export function firewallRemovals(where: InNamespace = {}, running: ReadonlySet<number> = new Set()): Promise<Removals> {
  return removals(where, (_, instance) => !running.has(instance))
}

/** Returns whether the rules of an instance are to be removed: those that a program has written, or its access rules. */
type IsRemoved = (writer: string, instance: number) => boolean

const ACCESS_RULES = 'access'

async function removals(where: InNamespace, isRemoved: IsRemoved): Promise<Removals> {
  const unlisted: ProgramFailure[] = []
  const noteFailure = (program: string) => (error: Error) => {
    // A kernel without nf_tables has no rules there.
    if (!lacksNfTables(error.message)) unlisted.push({ program, error })
    return []
  }
  const isTableRemoved = (number: number) =>
    number > ACCESS_TABLE_BASE ? isRemoved(ACCESS_RULES, number - ACCESS_TABLE_BASE) : isRemoved('nft', number)
  const ofFamily = async (family: IpFamily) => {
    const programs = (await installedPrograms(family, 'nftables', where)).filter((program) => program !== 'nft')
    const pending = programs.map((program) =>
      chainRemovals(family, program, where, isRemoved).catch(noteFailure(programOf(family, program.variant))),
    )
    return (await Promise.all(pending)).flat()
  }
  const pending = kernelFamilies().map(ofFamily)
  if (isInstalled('nft')) pending.push(tableRemovals(where, isTableRemoved).catch(noteFailure('nft')))
  return { commands: (await Promise.all(pending)).flat(), unlisted }
}

async function chainRemovals(
  family: IpFamily,
  { alternative, variant }: IptablesProgram,
  where: InNamespace,
  isRemoved: IsRemoved,
): Promise<FirewallCommand[]> {
  const iptables = new Iptables(family, { alternative }, where)
  const instances = (await iptables.instances()).filter((instance) => isRemoved(programOf(family, variant), instance))
  const commands = instances.map((instance) => new Iptables(family, { alternative, instance }, where).removal())
  const chains = accessChains((instance) => isRemoved(ACCESS_RULES, instance))
  const [access, ...found] = await Promise.all([listOwnChains(iptables, chains), ...commands])
  return [...found.flat(), ...(access === '' ? [] : [await chainReplacement(iptables, access, '')])]
}
