// `DirectRouting` beside a tunnel: packets to a peer on the same link take a route to the peer, without encapsulation. The
// kernel's route to the peer's public address decides which peers these are. The decision is made again when peers, links,
// addresses or routes change, and every ten seconds.
//
// The userspace engine has all peers: the route to a direct peer is more specific than the network's route into the device,
// and without it packets take the tunnel. Packets that a direct peer sends through the tunnel are accepted. The kernel's VTEP
// has a route to each of its peers, and is given only those that take the tunnel.
//
// Without `DirectRouting` every peer takes the tunnel, and direct routes of an earlier run are removed with the first peers.

import { inOneLine } from '../../base/errors.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import type { RouteInfo } from '../../host/ip.ts'
import type { Lease } from '../../model/lease/lease.ts'
import { type Condition, condition, messageOf } from '../../model/status/conditions.ts'
import { NO_PATHS, type PeerPath, type PeerPaths } from '../../model/status/peer-paths.ts'
import type { BackendReport, TunnelBackend } from './backend.ts'
import type { LocalVtep, VtepPlan } from './node.ts'
import { mergeReports } from './report.ts'
import { allCarried, carriedSubnets, type PeerRoute, routesTo } from './routes/peer-route-plan.ts'
import { PeerRoutes, ROUTE_CHECKS, type RouteTools } from './routes/peer-routes.ts'

interface Running {
  readonly routes: PeerRoutes
  /** `null` without direct routing. */
  readonly loop: Reconciler | null
  node: LocalVtep
}

export class DirectRouting implements TunnelBackend {
  readonly #tunnel: TunnelBackend
  readonly #isKernel: boolean
  readonly #tools: RouteTools
  #running: Running | null = null
  /** `null` until the first set is known; routes of an earlier run stay until then. */
  #peers: readonly Lease[] | null = null
  /** Peers that the tunnel was given last, and the resulting generation. */
  #tunnelled: readonly Lease[] = []
  #generation = 0
  #paths = NO_PATHS
  /** By subnet: why the peer cannot be reached directly, `null` where it can. */
  #blockers: ReadonlyMap<string, Condition | null> = new Map()
  /** Without direct routing: direct routes of an earlier run are removed. */
  #areStaleRoutesRemoved = false
  #isAllowed = true
  readonly #allPending = memoizeLast(allCarried)
  readonly #queue = new SerialQueue()

  constructor(tunnel: TunnelBackend, tools: RouteTools) {
    this.#tunnel = tunnel
    this.#isKernel = tunnel.report().dataplane === 'kernel'
    this.#tools = tools
  }

  prepare(plan: VtepPlan): Promise<unknown> {
    return this.#tunnel.prepare(plan)
  }

  async start(node: LocalVtep): Promise<void> {
    await this.#tunnel.start(node)
    const { table, log, clock, watch } = this.#tools
    const networks = node.networks.map(({ network }) => network)
    const tunnel = { device: node.deviceName, logsConflicts: !this.#isKernel }
    const routes = new PeerRoutes({ table, log, networks, tunnel })
    const check = () => this.#checkSafely()
    const isWanted = node.directRouting === true
    const loop = isWanted ? new Reconciler({ ...ROUTE_CHECKS, clock, watch, queue: this.#queue, check }) : null
    this.#running = { routes, loop, node }
  }

  async update(node: LocalVtep): Promise<void> {
    await this.#tunnel.update(node)
    if (this.#running === null) return
    this.#running.node = node
    await this.#running.loop?.run()
  }

  setPeers(peers: readonly Lease[], cause: string): Promise<number> {
    return this.#queue.run(async () => {
      this.#peers = peers
      const loop = this.#running?.loop ?? null
      if (!this.#isKernel || loop === null) await this.#setTunnelPeers(peers, cause)
      if (loop === null) await this.#removeStaleRoutes()
      else if (!(await this.#check(cause))) loop.kick()
      return this.#generation
    })
  }

  allowDirectRoutes(isAllowed: boolean): void {
    if (isAllowed === this.#isAllowed) return
    this.#isAllowed = isAllowed
    this.#running?.loop?.kick()
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    await this.#running?.loop?.stop()
    await this.#queue.idle()
    // The routes go first: packets take the tunnel until the device is removed.
    if (mode === 'remove') await this.#running?.routes.remove()
    await this.#tunnel.stop(mode)
  }

  report(): BackendReport {
    const tunnel = this.#tunnel.report()
    const unreadable = this.#running?.routes.unreadable ?? null
    return mergeReports(tunnel, {
      paths: this.#pathsBeside(tunnel),
      conditions: unreadable === null ? [] : [unreadable],
    })
  }

  /** Direct paths do not depend on the tunnel, but on the underlay address. */
  #pathsBeside({ conditions }: BackendReport): PeerPaths {
    const gone = conditions.find(({ code }) => code === 'underlay-gone' || code === 'underlay-family-missing')
    if (gone === undefined || this.#running === null || this.#running.loop === null) return this.#paths
    return this.#allPending(this.#peers ?? [], this.#running.node, gone)
  }

  /** Removes direct routes of an earlier run. After a success the table is not read again. */
  async #removeStaleRoutes(): Promise<void> {
    if (this.#areStaleRoutesRemoved || this.#running === null) return
    try {
      this.#areStaleRoutesRemoved = await this.#running.routes.remove()
    } catch (error) {
      this.#tools.log.warn('routes-unreadable', `cannot remove routes of an earlier run: ${inOneLine(error)}`)
    }
  }

  /** Never rejects: a failure is logged, and the next check is soon. */
  async #checkSafely(): Promise<CheckResult> {
    try {
      return (await this.#check(null)) ? 'in-sync' : 'retry'
    } catch (error) {
      this.#tools.log.warn('paths-unchanged', `cannot change the paths to peers: ${inOneLine(error)}`)
      return 'retry'
    }
  }

  /**
   * Resolves with whether every neighbour is reached directly. A peer is added to the tunnel before its direct route is deleted,
   * and removed from it after the route was added. `cause`: why the kernel's VTEP is given its peers, `null` to give it changes
   * only.
   */
  async #check(cause: string | null): Promise<boolean> {
    if (this.#peers === null || this.#running === null) return true
    const { routes, node } = this.#running
    const { wanted, isRead } = await this.#wantedRoutes(node)
    const peers = this.#peers
    // The subnets of a peer share entries of the VTEP: it leaves the tunnel when all of them are direct.
    const allBut = (isDirect: (subnet: string) => boolean) =>
      peers.filter((peer) => !carriedSubnets(peer, node).every(isDirect))
    if (this.#isKernel) {
      const direct = new Set(wanted.map(({ subnet }) => subnet))
      const tunnelled = new Set(this.#tunnelled.flatMap((peer) => carriedSubnets(peer, node)))
      const meanwhile = allBut((subnet) => direct.has(subnet) && !tunnelled.has(subnet))
      await this.#setTunnelPeers(meanwhile, cause)
    }
    await this.#keep(wanted, this.#running)
    if (this.#isKernel && (await this.#setTunnelPeers(allBut((subnet) => this.#isDirect(subnet))))) {
      // The VTEP may have restored its own route to a peer in the meantime.
      await this.#keep(wanted, this.#running)
    }
    return isRead && routes.unreadable === null && wanted.every(({ subnet }) => this.#isDirect(subnet))
  }

  /** Routes to peers that the kernel sends to without a gateway. `isRead`: whether the kernel could be asked. */
  async #wantedRoutes(node: LocalVtep): Promise<{ wanted: readonly PeerRoute[]; isRead: boolean }> {
    if (!this.#isAllowed) return { wanted: [], isRead: true }
    const routes = (this.#peers ?? []).flatMap((peer) => routesTo(peer, node))
    let hops: ReadonlyMap<string, RouteInfo>
    try {
      hops = await this.#tools.table.routesTo(routes.map(({ gateway }) => gateway))
    } catch (error) {
      this.#tools.log.warn('routes-unreadable', `cannot look up the routes to peers: ${inOneLine(error)}`)
      return { wanted: routes.filter(({ subnet }) => this.#isDirect(subnet)), isRead: false }
    }
    const evaluated = routes.map((route) => ({ route, blocker: blockerTo(route, hops.get(route.gateway)) }))
    this.#blockers = new Map(evaluated.map(({ route, blocker }) => [route.subnet, blocker]))
    return { wanted: evaluated.filter(({ blocker }) => blocker === null).map(({ route }) => route), isRead: true }
  }

  async #keep(wanted: readonly PeerRoute[], { routes, node }: Running): Promise<void> {
    await routes.keep(wanted)
    const paths = new Map<string, PeerPath>()
    for (const subnet of (this.#peers ?? []).flatMap((peer) => carriedSubnets(peer, node))) {
      paths.set(subnet, routes.paths.get(subnet) ?? { kind: 'tunnel', reason: this.#blockerOf(subnet) })
    }
    this.#logChanges(paths)
    this.#paths = paths
  }

  #blockerOf(subnet: string): Condition | null {
    if (!this.#isAllowed) return null
    const blocker = this.#blockers.get(subnet)
    return blocker === undefined ? condition('peer-address-missing', subnet, {}) : blocker
  }

  #isDirect(subnet: string): boolean {
    return this.#paths.get(subnet)?.kind === 'direct'
  }

  #logChanges(paths: PeerPaths): void {
    for (const [subnet, { kind, reason }] of paths) {
      if ((this.#paths.get(subnet)?.kind ?? 'tunnel') === kind) continue
      const how = kind === 'direct' ? 'a direct route' : 'the tunnel'
      const fields = { path: kind, ...(reason === null ? {} : { why: messageOf(reason) }) }
      this.#tools.log.info('peer-path', `packets to ${subnet} take ${how}`, fields)
    }
  }

  /** Without a cause the peers are set only if they differ from the previous ones. Resolves with whether they were set. */
  async #setTunnelPeers(peers: readonly Lease[], cause: string | null = null): Promise<boolean> {
    const known = this.#tunnelled
    const isSame = peers.length === known.length && peers.every((peer, index) => peer === known[index])
    if (isSame && cause === null) return false
    this.#generation = await this.#tunnel.setPeers(peers, cause ?? 'paths to peers changed')
    this.#tunnelled = peers
    return true
  }
}

/**
 * Why a peer is not a neighbour, by the kernel's route to its address; `null` for a neighbour: the route has no gateway (as
 * flannel decides) and leaves by the underlay interface.
 */
function blockerTo({ subnet, device }: PeerRoute, hop: RouteInfo | undefined): Condition | null {
  if (hop === undefined || (hop.type !== undefined && hop.type !== 'unicast')) {
    return condition('peer-unroutable', subnet, {})
  }
  if (hop.gateway !== undefined) return condition('peer-behind-router', subnet, { gateway: hop.gateway })
  if (hop.dev === device) return null
  return condition('peer-on-other-interface', subnet, { found: hop.dev ?? 'no device', expected: device })
}
