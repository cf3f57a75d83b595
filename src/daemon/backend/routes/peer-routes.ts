// Maintains routes to peers in the kernel's table. Each pass takes the whole set of wanted routes, compares it with the table,
// and runs only the difference: repeated, late or interrupted passes do no harm, and routes that another process deleted or
// changed are restored. Only routes with the daemon's routing protocol are changed or deleted. A route that the kernel refuses,
// or that a conflicting route blocks, delays no other one.
import type { Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import { inOneLine } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import { SAFETY_CHECK_MS, type Watch } from '../../../base/reconciler.ts'
import type { RouteInfo } from '../../../host/ip.ts'
import { type Condition, condition, messageOf } from '../../../model/status/conditions.ts'
import { NO_PATHS, type PeerPath, type PeerPaths } from '../../../model/status/peer-paths.ts'
import { ConditionLog } from '../../condition-log.ts'
import { hostUnreadable } from '../host-conditions.ts'
import { parsedRoutes, partialConflicts } from './conflicting-routes.ts'
import { type PeerRoute, planPeerRoutes, type RouteStep } from './peer-route-plan.ts'
import type { RouteTable } from './route-table.ts'

export interface RouteTools {
  readonly log: Log
  readonly clock: Clock
  readonly table: RouteTable
  /** Calls `kick` when links, addresses or routes may have changed; `concerns` selects lines of `ip monitor`. */
  readonly watch: (
    kick: () => void,
    concerns?: (line: string) => boolean,
    concernsForeign?: (line: string) => boolean,
  ) => Watch
}

/** Times of the checks of routes to peers, milliseconds; the interval, that of flannel, bounds the back-off. */
export const ROUTE_CHECKS = { intervalMs: 10_000, idleMs: SAFETY_CHECK_MS, restMs: 500, retryMs: 1000 } as const

export interface PeerRoutesOptions {
  readonly table: RouteTable
  readonly log: Log
  /** Networks inside which unwanted routes of the daemon are deleted. */
  readonly networks: readonly Prefix[]
  /**
   * The tunnel that peers without a route take; without one they are pending. Routes into its device are left alone.
   * `logsConflicts`: the tunnel logs partial conflicts, so this class does not.
   */
  readonly tunnel?: { readonly device: string; readonly logsConflicts: boolean }
}

const SERVED = 'route-of-another-process'

export class PeerRoutes {
  readonly #options: PeerRoutesOptions
  /** By subnet: the wanted routes of the last pass. */
  #wanted: ReadonlyMap<string, PeerRoute> = new Map()
  #paths = NO_PATHS
  #restored = 0
  #unreadable: Condition | null = null
  readonly #conditionLog: ConditionLog

  constructor(options: PeerRoutesOptions) {
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
  }

  /** Of the wanted routes, after the last pass. The same map until the next pass. */
  get paths(): PeerPaths {
    return this.#paths
  }

  /** Why the last pass could not read the routes; `null` when it could. */
  get unreadable(): Condition | null {
    return this.#unreadable
  }

  /** Number of routes that were restored after another process had changed them. */
  get restored(): number {
    return this.#restored
  }

  /**
   * One pass. Not to be called again before it has resolved. Resolves with whether all routes are in force. Never rejects: what
   * failed is in the paths.
   */
  async keep(wanted: readonly PeerRoute[]): Promise<boolean> {
    let paths: PeerPaths
    try {
      paths = await this.#pass(wanted)
      this.#unreadable = null
    } catch (error) {
      this.#unreadable = hostUnreadable('routes', "the kernel's routes", error)
      paths = new Map(wanted.map((route) => [route.subnet, this.#pathUnread(route, inOneLine(error))]))
    }
    this.#wanted = new Map(wanted.map((route) => [route.subnet, route]))
    this.#paths = paths
    this.#logConditions()
    return this.#unreadable === null && [...paths.values()].every(({ kind }) => kind === 'direct')
  }

  /**
   * Removes all routes of the daemon to peers; resolves with `false` when the kernel refused a removal.
   * @throws FlanneletteError `host-command`
   */
  async remove(): Promise<boolean> {
    const { table, networks } = this.#options
    const { removals } = planPeerRoutes([], await table.read(networks), (route) => this.#isOutsideTunnel(route))
    const refused = await table.apply(removals)
    this.#wanted = new Map()
    this.#paths = NO_PATHS
    return refused.length === 0
  }

  /** A route whose table cannot be read is taken to be as it was. */
  #pathUnread(route: PeerRoute, cause: string): PeerPath {
    return this.#pathBefore(route) ?? this.#notDirect(condition('peer-not-programmed', route.subnet, { cause }))
  }

  /** The path of the last pass, if the same route was wanted. */
  #pathBefore({ subnet, gateway, device }: PeerRoute): PeerPath | undefined {
    const before = this.#wanted.get(subnet)
    return before?.gateway === gateway && before.device === device ? this.#paths.get(subnet) : undefined
  }

  async #pass(wanted: readonly PeerRoute[]): Promise<PeerPaths> {
    const { table, networks, log } = this.#options
    const present = await table.read(networks)
    const { steps, removals } = planPeerRoutes(wanted, present, (route) => this.#isOutsideTunnel(route))
    for (const { index, message } of await table.apply(removals)) {
      // The route may be gone already; otherwise the next pass removes it.
      log.debug('route-kept', `a stale route could not be removed: ${message}`, { command: removals[index] ?? '' })
    }
    const runs = wanted.flatMap((route) => {
      const step = steps.get(route.subnet)
      return step?.kind === 'run' ? [{ route, step }] : []
    })
    const failed = new Map<string, string>()
    const wrong: string[] = []
    for (const { index, message } of await table.apply(runs.map(({ step }) => step.command))) {
      const run = runs[index]
      if (run === undefined) continue
      failed.set(run.route.subnet, message)
      if (run.step.instead !== null) wrong.push(run.step.instead)
    }
    // A route to the previous address of a peer must not stay, even if the new one was refused.
    await table.apply(wrong)
    const subnets = wanted.map(({ subnet, gateway }) => ({ subnet, peerAddress: gateway }))
    const partial = partialConflicts(subnets, parsedRoutes(present, this.#options.tunnel?.device))
    return new Map(
      wanted.map((route) => {
        const path = this.#pathOf(route, steps.get(route.subnet), failed.get(route.subnet))
        const reason = partial.get(route.subnet)
        return [route.subnet, path.kind === 'direct' && reason !== undefined ? { ...path, reason } : path]
      }),
    )
  }

  #pathOf(route: PeerRoute, step: RouteStep | undefined, refusal: string | undefined): PeerPath {
    const { subnet } = route
    if (refusal !== undefined) return this.#notDirect(refusedRoute(route, refusal))
    if (step?.kind === 'blocked') return this.#notDirect(condition('route-conflict', subnet, { route: step.route }))
    if (step?.kind === 'served') return { kind: 'direct', reason: condition(SERVED, subnet, {}) }
    const before = this.#pathBefore(route)
    if (step?.kind === 'run' && before?.kind === 'direct' && before.reason?.code !== SERVED) {
      this.#restored += 1
      this.#options.log.warn('route-restored', `another process changed the route to ${subnet}; restored`)
    }
    return { kind: 'direct', reason: null }
  }

  /** Beside a tunnel a peer without a route takes the tunnel. */
  #notDirect(reason: Condition): PeerPath {
    if (this.#options.tunnel === undefined) return { kind: 'none', reason }
    const { code, subject, data } = reason
    if (code === 'route-conflict') return { kind: 'tunnel', reason: condition('direct-route-conflict', subject, data) }
    return { kind: 'tunnel', reason: condition('direct-route-refused', subject, { cause: messageOf(reason) }) }
  }

  #isOutsideTunnel({ dev }: RouteInfo): boolean {
    return dev === undefined || dev !== this.#options.tunnel?.device
  }

  #logConditions(): void {
    const reasons = [...this.#paths.values(), { reason: this.#unreadable }].flatMap(({ reason }) => reason ?? [])
    const isLogged = ({ code }: Condition) =>
      this.#options.tunnel?.logsConflicts !== true || code !== 'route-conflict-partial'
    this.#conditionLog.replace(reasons.filter(isLogged), (subnet) => this.#wanted.has(subnet))
  }
}

/** Translates the kernel's errors (net/ipv4/fib_semantics.c, net/ipv6/route.c) to conditions. */
function refusedRoute({ subnet, gateway, device }: PeerRoute, cause: string): Condition {
  return /invalid gateway|No route to host|is not a gateway|unreachable/i.test(cause)
    ? condition('neighbour-missing', subnet, { gateway, device, cause })
    : condition('peer-refused-by-kernel', subnet, { cause })
}
