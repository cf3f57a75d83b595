// The rules of a node by iptables or nftables, as its network config says; rules of this daemon in the other mode are
// removed.
import type { Prefix } from '../../../dataplane/index.ts'
import { nftGeneration } from '../../../dataplane/internal.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { type InNamespace, isInstalled, run } from '../command.ts'
import { Iptables } from './iptables.ts'
import { Nftables, tableRemovals } from './nftables.ts'
import {
  type FamilyNetworks,
  type Firewall,
  type FirewallCommand,
  type FirewallMode,
  type FirewallSettings,
  forwardRules,
  kernelFamilies,
  masqueradeRules,
  NETFILTER_NAMES,
  type RuleSet,
} from './rules.ts'

/** Syncs in a row that trust an unchanged generation. The next one notices if the host has replaced its iptables. */
const MOST_SKIPPED_SYNCS = 59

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

export interface SyncResult {
  /** The faults that were repaired, in phrases. */
  readonly repaired: readonly string[]
  /** Errors for which the rules of a program could not be repaired. */
  readonly failures: readonly ProgramFailure[]
}

/** Returns the mode of the network config, or `nftables` on a host that has nft and no iptables. */
export function usableMode(configured: FirewallMode): FirewallMode {
  return !isInstalled('iptables') && isInstalled('nft') ? 'nftables' : configured
}

export class FirewallRules {
  readonly #options: FirewallOptions
  readonly #where: InNamespace
  readonly #firewalls: readonly { readonly firewall: Firewall; readonly wanted: readonly RuleSet[] }[]
  /** Generation of nf_tables before the last comparison; `null` if it is unknown or the comparison failed. */
  #syncedGeneration: number | null = null
  #skippedSyncs = 0

  constructor(options: FirewallOptions, where: InNamespace = {}) {
    this.#options = options
    this.#where = where
    this.#firewalls = firewallsOf(options, where)
  }

  /** True if any rules are wanted. */
  get isWanted(): boolean {
    return this.#firewalls.length > 0
  }

  /**
   * Repairs differences. A failure of one family does not prevent the repair of the other. Starts no program while
   * nf_tables is unchanged: listing the rules would be half of the CPU time of an idle daemon.
   */
  async sync(): Promise<SyncResult> {
    const generation = await this.#generation()
    const isUnchanged = generation !== null && generation === this.#syncedGeneration
    if (isUnchanged && this.#skippedSyncs++ < MOST_SKIPPED_SYNCS) return { repaired: [], failures: [] }
    const results = await Promise.allSettled(this.#firewalls.map(({ firewall, wanted }) => firewall.sync(wanted)))
    const failures = results.flatMap((result, index) => {
      if (result.status === 'fulfilled') return []
      return [{ program: this.#firewalls[index]!.firewall.program, error: result.reason as Error }]
    })
    this.#syncedGeneration = failures.length === 0 ? generation : null
    this.#skippedSyncs = 0
    return { repaired: results.flatMap((result) => (result.status === 'fulfilled' ? result.value : [])), failures }
  }

  /**
   * Removes rules of this daemon that another program wrote or whose family is not wanted any more, and rules of
   * instances that do not run. `running`: the other instances that run.
   */
  async removeStale(running: ReadonlySet<number> = new Set()): Promise<RemovalResult> {
    const { instance: own = 1 } = this.#options
    const current = await this.#currentPrograms()
    return this.#remove((program, instance) => (instance === own ? !current.includes(program) : !running.has(instance)))
  }

  /** Removes all rules of this daemon, in any mode. @throws FlanneletteError `host-command`, `not-permitted` */
  async remove(): Promise<void> {
    const { instance: own = 1 } = this.#options
    const { failures, unlisted } = await this.#remove((_, instance) => instance === own)
    const current = await this.#currentPrograms()
    const failure = failures[0] ?? unlisted.find(({ program }) => current.includes(program))
    if (failure !== undefined) throw failure.error
  }

  /** Resolves with `null` unless all rules are in nf_tables of this process's namespace. */
  async #generation(): Promise<number | null> {
    if (!this.isWanted || this.#where.namespace !== undefined) return null
    if (!this.#firewalls.every(({ firewall }) => isInstalled(firewall.program))) return null
    const programs = await this.#currentPrograms()
    return programs.every((program) => program?.endsWith('nft')) ? nftGeneration() : null
  }

  #currentPrograms(): Promise<(string | null)[]> {
    return Promise.all(this.#firewalls.map(({ firewall }) => programWithVariant(firewall)))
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
  if (!(firewall instanceof Iptables)) return firewall.program
  const variant = await firewall.variant().catch(() => null)
  return variant === null ? null : `${firewall.program}-${variant}`
}

function firewallsOf(options: FirewallOptions, where: InNamespace) {
  const { mode, networks, masquerade, unmasqueraded, forward } = options
  const wanted = networks.flatMap((each) => [
    ...(masquerade ? [masqueradeRules(each, unmasqueraded)] : []),
    ...(forward ? [forwardRules(each)] : []),
  ])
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

/** Returns whether the rules that a program has written for an instance are to be removed. */
type IsRemoved = (program: string, instance: number) => boolean

async function removals(where: InNamespace, isRemoved: IsRemoved): Promise<Removals> {
  const unlisted: ProgramFailure[] = []
  const noteFailure = (program: string) => (error: Error) => {
    unlisted.push({ program, error })
    return []
  }
  const pending: Promise<readonly FirewallCommand[]>[] = kernelFamilies().flatMap((family) => {
    return (['nft', 'legacy'] as const).map((variant) => {
      return chainRemovals(family, variant, where, isRemoved).catch(noteFailure(programOf(family, variant)))
    })
  })
  if (isInstalled('nft')) pending.push(tableRemovals(where, (one) => isRemoved('nft', one)).catch(noteFailure('nft')))
  return { commands: (await Promise.all(pending)).flat(), unlisted }
}

function programOf(family: IpFamily, variant: 'nft' | 'legacy'): string {
  return `${NETFILTER_NAMES[family]}tables-${variant}`
}

/** Uses the name of the variant if such a program exists, else the plain name if that is this variant. */
async function chainRemovals(family: IpFamily, variant: 'nft' | 'legacy', where: InNamespace, isRemoved: IsRemoved) {
  const program = programOf(family, variant)
  const alternative = isInstalled(program) ? (`-${variant}` as const) : ''
  const iptables = new Iptables(family, { alternative }, where)
  if (!isInstalled(iptables.program)) return []
  if (alternative === '' && (await iptables.variant()) !== variant) return []
  const instances = (await iptables.instances()).filter((instance) => isRemoved(program, instance))
  const commands = instances.map((instance) => new Iptables(family, { alternative, instance }, where).removal())
  return (await Promise.all(commands)).flat()
}
