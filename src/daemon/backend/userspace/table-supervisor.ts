// The content of the forwarding table: it follows the leases of peers, and the routes and policy rules of the host, which are
// read again whenever they change. table-additions.ts computes the table; the dataplane hands it to its workers.
import { isDeepStrictEqual } from 'node:util'
import { containsPrefix, type Prefix } from '../../../../dataplane/index.ts'
import { inOneLine } from '../../../base/errors.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS } from '../../../base/reconciler.ts'
import type { SerialQueue } from '../../../base/serial-queue.ts'
import { pluralize } from '../../../base/text.ts'
import { isLocalRoute, isRouting } from '../../../host/route-monitor.ts'
import { destinationIn } from '../../../host/routes/route-scope.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import type { Condition } from '../../../model/status/conditions.ts'
import { ConditionLog } from '../../condition-log.ts'
import { hostUnreadable } from '../host-conditions.ts'
import { followedDestinations } from '../routes/followed-routes.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import {
  NO_ROUTING,
  type PlannedTable,
  planTable,
  type TableOwner,
  type TablePolicy,
} from '../routes/table-additions.ts'

/** Milliseconds. The monitor reports changes; the interval bounds the back-off. */
const CHECKS = { intervalMs: 60_000, idleMs: SAFETY_CHECK_MS, restMs: 500, retryMs: 1000 }

export class TableSupervisor {
  readonly #tools: RouteTools
  readonly #policy: TablePolicy
  readonly #conditionLog: ConditionLog
  #routing = NO_ROUTING
  #networks: readonly Prefix[] = []
  #followed: readonly Prefix[] = []
  /** `null` until the first peers are known. */
  #last: { readonly peers: readonly Lease[]; readonly local: TableOwner; readonly table: PlannedTable } | null = null
  #unreadable: Condition | null = null
  #loop: Reconciler | null = null

  constructor(tools: RouteTools, policy: TablePolicy) {
    this.#tools = tools
    this.#policy = policy
    this.#conditionLog = new ConditionLog(tools.log)
  }

  /** The result of the last `plan`; `null` before the first. */
  get table(): PlannedTable | null {
    return this.#last?.table ?? null
  }

  /** Why the routes could not be read the last time; `null` when they could. */
  get unreadable(): Condition | null {
    return this.#unreadable
  }

  /** Reads the routes. Never rejects: routes that cannot be read are taken to be as they were. */
  async read(device: string, networks: readonly Prefix[]): Promise<void> {
    this.#networks = networks
    try {
      this.#routing = await this.#tools.table.readAll(device, networks)
      const followed = followedDestinations(this.#routing, device)
      // A route that has replaced or hidden a new one during the read was not watched yet.
      if (!isDeepStrictEqual(followed, this.#followed)) this.#loop?.kick()
      this.#followed = followed
      this.#unreadable = null
    } catch (error) {
      this.#unreadable = hostUnreadable('routes', `the routes into ${device}`, error)
    }
    this.#logConditions()
  }

  /** Returns the table for these peers and the routes that were read last. */
  plan(peers: readonly Lease[], local: TableOwner): PlannedTable {
    const before = this.table?.additions.routes ?? []
    const table = planTable(peers, local, this.#routing, this.#policy)
    const { routes } = table.additions
    this.#last = { peers, local, table }
    if (!isDeepStrictEqual(routes, before)) {
      const message = `following ${pluralize(routes.length, 'route')} of other programs into ${local.deviceName}`
      this.#tools.log.info('routes-followed', message)
    }
    this.#logConditions()
    return table
  }

  /** Watches the routes until `stop`, and calls `replaceTable` in the queue when the table must change. */
  watch(device: string, queue: SerialQueue, replaceTable: () => Promise<unknown>): void {
    const { clock, watch } = this.#tools
    // The kernel deletes IPv4 routes without a message when their device goes down or loses its address.
    const concerns = (line: string) => isRouting(line) || isLocalRoute(line) || line.includes(` ${device}`)
    const check = () => this.#check(device, replaceTable)
    this.#loop = new Reconciler({
      ...CHECKS,
      clock,
      queue,
      check,
      watch: (kick) => watch(kick, concerns, (line) => this.#coversFollowed(line)),
    })
    if (this.#unreadable !== null) this.#loop.kick()
  }

  async stop(): Promise<void> {
    await this.#loop?.stop()
  }

  /** Returns whether the line is about a route that may replace or hide a followed one. */
  #coversFollowed(line: string): boolean {
    const prefix = this.#followed.length === 0 ? null : destinationIn(line)
    return prefix !== null && this.#followed.some((followed) => containsPrefix(prefix, followed))
  }

  async #check(device: string, replaceTable: () => Promise<unknown>): Promise<CheckResult> {
    const before = this.#routing
    await this.read(device, this.#networks)
    if (this.#last === null || isDeepStrictEqual(before, this.#routing))
      return this.#unreadable === null ? 'in-sync' : 'retry'
    const { peers, local, table } = this.#last
    if (isDeepStrictEqual(this.plan(peers, local).additions, table.additions)) return 'in-sync'
    try {
      await replaceTable()
      return 'in-sync'
    } catch (error) {
      this.#tools.log.warn('routes-not-followed', `cannot follow the routes into ${device}: ${inOneLine(error)}`)
      // The next check then finds the same difference.
      this.#routing = before
      this.plan(this.#last.peers, this.#last.local)
      return 'retry'
    }
  }

  #logConditions(): void {
    this.#conditionLog.replace([...(this.table?.conditions ?? []), this.#unreadable])
  }
}
