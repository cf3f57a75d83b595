// The entries of peers in the kernel's three tables: neighbours, FDB and routes. The wanted state is the whole set of rows; each
// pass compares it with the kernel's tables and runs only the difference, so a repeated, late or interrupted pass does no
// harm. A peer whose commands fail stays pending and is tried again with back-off, without delaying other peers. vtep-plan.ts
// computes the commands; kernel-vtep.ts decides when a pass runs. The usual change of peers needs none (vtep-change.ts).

import { backoffMs } from '../../../base/backoff.ts'
import { inOneLine } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import type { CheckResult } from '../../../base/reconciler.ts'
import type { IpTool } from '../../../host/ip.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { NO_PATHS, type PeerPaths } from '../../../model/status/peer-paths.ts'
import { ConditionLog } from '../../condition-log.ts'
import { hostUnreadable } from '../host-conditions.ts'
import { type ParsedRoute, parsedRoutes, partialConflicts, tunnelPaths } from '../routes/conflicting-routes.ts'
import type { KernelTables } from './kernel-tables.ts'
import { type ForeignEntries, foreignEntries, plainLine, planChange } from './vtep-change.ts'
import {
  type PeerCommand,
  type PeerRow,
  type PresentRows,
  type ProgramPlan,
  planProgram,
  planRemoval,
  programmable,
  type RemovalPlan,
  subnetsOf,
} from './vtep-plan.ts'

const RETRIES = { firstMs: 100, maxMs: 30_000 }

export interface VtepEntriesOptions {
  readonly log: Log
  readonly tables: KernelTables
  readonly device: string
}

export class VtepEntries {
  readonly #options: VtepEntriesOptions
  readonly #conditionLog: ConditionLog
  /** `null` until the first set is known; entries of an earlier run stay until then. */
  #rows: readonly PeerRow[] | null = null
  /** Rows of the tables after the last pass, except failed ones; later differences were made by another process. */
  #settledRows: readonly PeerRow[] | null = null
  /** MACs that this process added to the FDB, whose entries have no tag of their owner. */
  readonly #macs = new Set<string>()
  /** By subnet: failed attempts in a row, and the reason of the last one. */
  readonly #failures = new Map<string, { readonly attempts: number; readonly reason: Condition }>()
  /** By subnet: the conflicting routes that take a part of its packets. */
  #partial: ReadonlyMap<string, Condition> = new Map()
  #paths = NO_PATHS
  /** Why the last attempt to read the tables failed; `null` when it succeeded. */
  #unreadable: Condition | null = null
  #failedPasses = 0
  /** `null` unless the tables are known to hold the settled rows. */
  #foreign: ForeignEntries | null = null
  #echoes: ReadonlySet<string> = new Set()

  constructor(options: VtepEntriesOptions) {
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
  }

  /** Rows that the next pass programs. */
  get rows(): readonly PeerRow[] {
    return this.#rows ?? []
  }

  /** Whether the last pass was about these rows, and could read the tables. */
  get areSettled(): boolean {
    return this.#settledRows === this.#rows
  }

  /** The paths to subnets that could not be programmed, or lose a part of their packets. */
  get paths(): PeerPaths {
    return this.#paths
  }

  /** Why the last pass could not read the tables; `null` when it could. */
  get unreadable(): Condition | null {
    return this.#unreadable
  }

  /** Sets the whole set of rows; `pass` programs it. */
  want(rows: readonly PeerRow[]): void {
    this.#rows = rows
    this.#update()
  }

  /** Called when the device was created again: the kernel removed the entries with the previous one, so adding them is not logged as a repair. */
  forget(): void {
    this.#settledRows = null
  }

  /** Returns whether a line of `ip monitor` only reports the last `applyChange`. */
  isEcho(line: string): boolean {
    return this.#echoes.has(plainLine(line))
  }

  /** Programs the difference from the settled rows. Resolves with false if a pass must follow. Never rejects. */
  async applyChange(): Promise<boolean> {
    const { rows } = this
    const { device, log } = this.#options
    const change = this.#settledRows && this.#foreign && planChange(device, this.#settledRows, rows, this.#foreign)
    if (change === null) return false
    // A peer with a condition may lack entries, and a pass logs the end of that condition.
    const troubled = new Set(this.#conditionLog.conditions.map(({ subject }) => subject))
    if (subnetsOf(change.removed).some((subnet) => troubled.has(subnet))) return false

    const foreign = this.#foreign
    this.#foreign = null
    this.#echoes = change.echoes
    const failed = new Map<string, Condition>()
    try {
      const isRemoved = await this.#removeAll(change.removal)
      await this.#write(change.added, change.program, failed)
      if (!isRemoved || failed.size > 0) return false
    } catch (error) {
      log.debug('kernel-change-failed', `reading the kernel's tables again: ${inOneLine(error)}`)
      return false
    }
    this.#foreign = foreign
    this.#settledRows = rows
    return true
  }

  /** Programs the wanted rows. Calls must not overlap. Never rejects: a peer that failed is pending. */
  async pass(): Promise<CheckResult> {
    const rows = this.#rows
    if (rows === null) return 'in-sync'
    this.#foreign = null
    this.#echoes = new Set()
    try {
      await this.#program(rows, await this.#read())
      this.#failedPasses = 0
    } catch (error) {
      this.#failedPasses += 1
      // While the tables cannot be read, programmed rows are believed to be unchanged.
      if (this.#unreadable === null || !this.areSettled) this.#failAll(inOneLine(error))
    }
    this.#update()
    const known = new Set(subnetsOf(this.rows))
    const conditions = [...this.#pending().values(), ...this.#partial.values(), this.#unreadable]
    this.#conditionLog.replace(conditions, (subnet) => known.has(subnet))
    return this.#passResult()
  }

  async #read(): Promise<PresentRows> {
    try {
      const present = await this.#options.tables.read()
      this.#unreadable = null
      return present
    } catch (error) {
      this.#unreadable = hostUnreadable('tables', "the kernel's tables", error)
      throw error
    }
  }

  async #program(wanted: readonly PeerRow[], present: PresentRows): Promise<void> {
    const { device } = this.#options
    const { rows, refused: failed } = programmable(wanted)
    await this.#removeAll(planRemoval(device, rows, present, this.#macs))
    const plan = planProgram(device, rows, present)
    await this.#write(rows, plan, failed)
    this.#foreign = foreignEntries(device, present)
    this.#logRepairs(wanted, plan)
    this.#partial = partialOf(wanted, parsedRoutes(present.routes, device))
    this.#settledRows = wanted
    for (const subnet of subnetsOf(wanted)) {
      const reason = failed.get(subnet) ?? plan.blocked.get(subnet)
      if (reason === undefined) this.#failures.delete(subnet)
      else this.#fail(subnet, reason)
    }
  }

  /** Resolves with whether the kernel has accepted all commands. */
  async #removeAll({ routes, fdb, neighbors }: RemovalPlan): Promise<boolean> {
    const results = [
      await this.#remove('ip', routes),
      await this.#remove('bridge', fdb),
      await this.#remove('ip', neighbors),
    ]
    return !results.includes(false)
  }

  async #write(rows: readonly PeerRow[], plan: ProgramPlan, failed: Map<string, Condition>): Promise<void> {
    const { tables } = this.#options
    for (const { mac } of rows) if (mac !== null) this.#macs.add(mac)
    await program(tables, 'ip', plan.neighbors, failed)
    await program(tables, 'bridge', plan.fdb, failed)
    failAllSubnets(rows, plan.fdb, failed)
    await this.#deleteAndAdd(await program(tables, 'ip', plan.routes, failed), failed)
  }

  /** Deletes wrong routes of this daemon that the kernel did not replace, and adds the right ones. */
  async #deleteAndAdd(refused: readonly PeerCommand[], failed: Map<string, Condition>): Promise<void> {
    const removals = refused.flatMap(({ fallback }) => fallback?.removal ?? [])
    const again = refused.flatMap(({ subnet, fallback }) => (fallback ? { subnet, command: fallback.addition } : []))
    await this.#remove('ip', removals)
    for (const { subnet } of again) failed.delete(subnet)
    await program(this.#options.tables, 'ip', again, failed)
  }

  /** Rows that were programmed before can only have been changed by another process. */
  #logRepairs(rows: readonly PeerRow[], { neighbors, fdb, routes }: ProgramPlan): void {
    const commands = [...routes, ...neighbors, ...fdb].filter(({ subnet }) => !this.#failures.has(subnet))
    if (this.#settledRows !== rows || commands.length === 0) return
    const fields = { peers: new Set(commands.map(({ subnet }) => subnet)).size, first: commands[0]!.command }
    this.#options.log.warn('peers-restored', 'another process changed routes or entries of peers; restored', fields)
  }

  async #remove(tool: IpTool, commands: readonly string[]): Promise<boolean> {
    const failures = await this.#options.tables.apply(tool, commands)
    for (const failure of failures) {
      // The entry may be gone already; otherwise the next pass removes it.
      const fields = { command: `${tool} ${commands[failure.index] ?? ''}` }
      this.#options.log.debug('kernel-entry-kept', `a stale entry could not be removed: ${failure.message}`, fields)
    }
    return failures.length === 0
  }

  #pending(): ReadonlyMap<string, Condition> {
    return new Map([...this.#failures].map(([subnet, { reason }]) => [subnet, reason]))
  }

  #fail(subnet: string, reason: Condition): void {
    this.#failures.set(subnet, { attempts: (this.#failures.get(subnet)?.attempts ?? 0) + 1, reason })
  }

  #failAll(cause: string): void {
    for (const subnet of subnetsOf(this.rows)) this.#fail(subnet, condition('peer-not-programmed', subnet, { cause }))
  }

  /** Forgets failures of peers that have left, which may happen during a pass, and computes the paths. */
  #update(): void {
    const subnets = this.#failures.size + this.#partial.size === 0 ? [] : subnetsOf(this.rows)
    const known = new Set(subnets)
    for (const subnet of this.#failures.keys()) if (!known.has(subnet)) this.#failures.delete(subnet)
    this.#paths = tunnelPaths(subnets, this.#partial, this.#pending())
  }

  /** The peer with the fewest failures decides, so that one that always fails does not delay the rest. */
  #passResult(): CheckResult {
    if (this.#failures.size + this.#failedPasses === 0) return 'in-sync'
    let attempts = this.#failedPasses === 0 ? Number.POSITIVE_INFINITY : this.#failedPasses
    for (const failure of this.#failures.values()) attempts = Math.min(attempts, failure.attempts)
    return { retryInMs: backoffMs(RETRIES, attempts) }
  }
}

function partialOf(rows: readonly PeerRow[], routes: readonly ParsedRoute[]): ReadonlyMap<string, Condition> {
  const peers = rows.flatMap(({ subnets, underlayAddress }) => {
    return subnets.map(({ subnet }) => ({ subnet, peerAddress: underlayAddress }))
  })
  return partialConflicts(peers, routes)
}

/** All subnets of a peer depend on its FDB entry, which belongs to the first: without it the others fail too, and get no route. */
function failAllSubnets(rows: readonly PeerRow[], fdb: readonly PeerCommand[], failed: Map<string, Condition>): void {
  const missing = new Set(fdb.map(({ subnet }) => subnet).filter((subnet) => failed.has(subnet)))
  for (const { subnets } of rows.filter((row) => missing.has(row.subnets[0].subnet))) {
    const reason = failed.get(subnets[0].subnet)!
    for (const { subnet } of subnets) failed.set(subnet, { ...reason, subject: subnet })
  }
}

/**
 * Runs one table's commands; leaves out a peer that failed in an earlier table, so that it never has only a route. Resolves
 * with the commands that the kernel refused.
 */
async function program(
  tables: KernelTables,
  tool: IpTool,
  commands: readonly PeerCommand[],
  failed: Map<string, Condition>,
): Promise<readonly PeerCommand[]> {
  const ready = commands.filter(({ subnet }) => !failed.has(subnet))
  const lines = ready.map(({ command }) => command)
  return (await tables.apply(tool, lines)).flatMap(({ index, message }) => {
    const refused = ready[index]
    if (refused === undefined) return []
    failed.set(refused.subnet, condition('peer-refused-by-kernel', refused.subnet, { cause: message }))
    return [refused]
  })
}
