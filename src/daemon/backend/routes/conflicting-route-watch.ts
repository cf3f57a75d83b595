// Watches for routes that conflict with the userspace dataplane, which has one route for the whole network: any more specific
// route takes packets of peers. Each check reads the lists of /proc/net, without starting a program; only when these have a
// new route, or are too long, does it run `ip`, which shows the routing protocol. Conflicting routes are only reported.
import { formatPrefix } from '../../../../dataplane/index.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import type { Log } from '../../../base/log.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import type { Condition } from '../../../model/status/conditions.ts'
import { NO_PATHS, type PeerPaths } from '../../../model/status/peer-paths.ts'
import { ConditionLog } from '../../condition-log.ts'
import { hostUnreadable } from '../host-conditions.ts'
import type { LocalVtep } from '../node.ts'
import {
  isPartForPeers,
  type ParsedRoute,
  type PeerSubnet,
  parsedRoutes,
  partialConflicts,
  tunnelPaths,
  wholeConflicts,
} from './conflicting-routes.ts'
import { carriedSubnets, routesTo } from './peer-route-plan.ts'
import { listedRoutes, readRouteList } from './proc-route.ts'
import type { RouteTable } from './route-table.ts'

export interface ConflictingRouteWatchOptions {
  readonly table: Pick<RouteTable, 'read'>
  readonly log: Log
  /** Replaces /proc/net in tests. */
  readonly readList?: (family: IpFamily) => string | null
}

export class ConflictingRouteWatch {
  readonly #options: ConflictingRouteWatchOptions
  readonly #conditionLog: ConditionLog
  /** The kernel's routes of the carried families as text, in the last completed check; `null` before the first. */
  #lists: string | null = null
  /** Suspected routes of the last check, in text form; `null` when they may have changed while `ip` ran. */
  #suspected: string | null = ''
  /** Peers of the last check. */
  #peers: readonly Lease[] = []
  #conflicts: readonly Condition[] = []
  #paths = NO_PATHS
  #hasManyRoutes = false
  #unreadable: Condition | null = null

  constructor(options: ConflictingRouteWatchOptions) {
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
  }

  /** The paths to subnets that conflicting routes affect. The same map until a check has read the routes again. */
  get paths(): PeerPaths {
    return this.#paths
  }

  /** True if the host had so many routes at the last check that each check runs `ip`. */
  get hasManyRoutes(): boolean {
    return this.#hasManyRoutes
  }

  /** Why the last check could not read the routes; `null` when it could. */
  get unreadable(): Condition | null {
    return this.#unreadable
  }

  /**
   * Resolves with whether the routes could be read and did not change in the meantime. Never rejects: a failure is a condition.
   * Not to be called again before it has resolved.
   */
  async check(local: LocalVtep, peers: readonly Lease[]): Promise<boolean> {
    let isSettled = false
    try {
      isSettled = await this.#checkNow(local, peers)
      this.#unreadable = null
    } catch (error) {
      this.#unreadable = hostUnreadable('routes', "the kernel's routes", error)
    }
    const isPeer = (subnet: string) => peers.some((peer) => carriedSubnets(peer, local).includes(subnet))
    this.#conditionLog.replace([...this.#conflicts, this.#unreadable], isPeer)
    return isSettled
  }

  async #checkNow(local: LocalVtep, peers: readonly Lease[]): Promise<boolean> {
    const lists = this.#readLists(local)
    this.#hasManyRoutes = lists === null
    if (lists === null) {
      this.#lists = null
      this.#suspected = null
      await this.#findConflicts(null, local, peers)
      return true
    }
    if (lists === this.#lists && peers === this.#peers) return true
    const suspects = suspectsIn(lists, local)
    const suspected = textOf(suspects)
    if (suspected !== this.#suspected || peers !== this.#peers) {
      this.#lists = null
      this.#suspected = null
      await this.#findConflicts(suspects, local, peers)
      if (textOf(suspectsIn(this.#readLists(local) ?? '', local)) !== suspected) return false
    }
    this.#suspected = suspected
    this.#lists = lists
    return true
  }

  #readLists({ networks }: LocalVtep): string | null {
    const { readList = readRouteList } = this.#options
    const lists = networks.map(({ family }) => readList(family))
    return lists.includes(null) ? null : lists.join('\n')
  }

  /** Runs `ip` if the suspects are unknown, or one conflicts: its protocol may show that it is a route of the daemon. */
  async #findConflicts(
    suspects: readonly ParsedRoute[] | null,
    local: LocalVtep,
    peers: readonly Lease[],
  ): Promise<void> {
    const subnets = suspects?.length === 0 ? [] : peers.flatMap((peer) => subnetsOf(peer, local))
    const mayConflict =
      suspects === null || partialConflicts(subnets, suspects).size + wholeConflicts(subnets, suspects).size > 0
    const shown = mayConflict ? await this.#options.table.read(local.networks.map(({ network }) => network)) : []
    const routes = parsedRoutes(shown, local.deviceName).filter(({ prefix }) => isPartForPeers(prefix, local.networks))
    const partial = partialConflicts(subnets, routes)
    const whole = wholeConflicts(subnets, routes)
    const texts = subnets.map(({ subnet }) => subnet)
    this.#peers = peers
    this.#conflicts = [...partial.values(), ...whole.values()]
    this.#paths = tunnelPaths(texts, partial, whole)
  }
}

/** The IPv6 list has counts of use, so that its text changes while its routes do not. */
function textOf(suspects: readonly ParsedRoute[]): string {
  return suspects.map(({ info }) => `${info.dst} ${info.gateway} ${info.dev}`).join()
}

/** Listed routes that are more specific than the network's. The lists do not show which process made them. */
function suspectsIn(lists: string, local: LocalVtep): ParsedRoute[] {
  const routes = listedRoutes(lists).filter(({ prefix }) => isPartForPeers(prefix, local.networks))
  return routes.map(({ prefix, device, ...via }) => {
    return { prefix, isOurs: device === local.deviceName, info: { dst: formatPrefix(prefix), dev: device, ...via } }
  })
}

function subnetsOf(peer: Lease, local: LocalVtep): PeerSubnet[] {
  const gateways = new Map(routesTo(peer, local).map(({ subnet, gateway }) => [subnet, gateway]))
  return carriedSubnets(peer, local).map((subnet) => ({ subnet, peerAddress: gateways.get(subnet) ?? null }))
}
