// The backend `host-gw`: no device and no encapsulation. Each peer's public address is the gateway to its subnets, by routes
// on the underlay interface; all nodes must be neighbours on one link.
import { memoizeLast } from '../../base/memoize.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { requireNetworkAdmin } from '../../host/process.ts'
import { refuseNetworkOverlap } from '../../host/routes/network-overlap.ts'
import type { Lease } from '../../model/lease/lease.ts'
import type { Backend, BackendReport } from './backend.ts'
import { underlayGone } from './host-conditions.ts'
import { type LocalNode, type LocalVtep, localNetworks, type NodePlan, vtepsOf } from './node.ts'
import { emptyReport } from './report.ts'
import { allCarried, routesTo } from './routes/peer-route-plan.ts'
import { PeerRoutes, ROUTE_CHECKS, type RouteTools } from './routes/peer-routes.ts'

/** What the start creates. */
interface Running {
  readonly routes: PeerRoutes
  readonly loop: Reconciler
  /** Has all networks of the node. */
  node: LocalVtep
}

export class HostGateway implements Backend {
  readonly #tools: RouteTools
  #running: Running | null = null
  /** `null` until the first set is known; routes of an earlier run stay until then. */
  #peers: readonly Lease[] | null = null
  readonly #allPending = memoizeLast(allCarried)
  #generation = 0

  constructor(tools: RouteTools) {
    this.#tools = tools
  }

  /** @throws FlanneletteError `not-permitted`, `network-overlap`, `host-command` */
  async prepare(plan: NodePlan): Promise<void> {
    requireNetworkAdmin('a route')
    for (const part of vtepsOf(plan)) await refuseNetworkOverlap(part)
  }

  async start(node: LocalNode): Promise<void> {
    const { table, log, clock, watch } = this.#tools
    const routes = new PeerRoutes({ table, log, networks: localNetworks(node).map(({ network }) => network) })
    const loop = new Reconciler({ ...ROUTE_CHECKS, clock, watch, check: () => this.#check(running) })
    const running: Running = { routes, loop, node: withAllNetworks(node) }
    this.#running = running
  }

  async update(node: LocalNode): Promise<void> {
    if (this.#running === null) return
    this.#running.node = withAllNetworks(node)
    await this.#running.loop.run()
  }

  async setPeers(peers: readonly Lease[]): Promise<number> {
    if (this.#running === null) throw new Error('the backend is not started')
    this.#peers = peers
    this.#generation += 1
    const generation = this.#generation
    await this.#running.loop.run()
    return generation
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    await this.#running?.loop.stop()
    if (mode === 'remove') await this.#running?.routes.remove()
  }

  report(): BackendReport {
    if (this.#running === null) return emptyReport('routes')
    const { routes, node } = this.#running
    const gone = underlayGone(node)
    return {
      ...emptyReport('routes'),
      conditions: [gone, routes.unreadable].filter((one) => one !== null),
      paths: gone === null || this.#peers === null ? routes.paths : this.#allPending(this.#peers, node, gone),
      counters: () => ({ 'routes.restored': routes.restored }),
    }
  }

  async #check({ routes, node }: Running): Promise<CheckResult> {
    if (this.#peers === null) return 'in-sync'
    const isComplete = await routes.keep(this.#peers.flatMap((peer) => routesTo(peer, node)))
    return isComplete ? 'in-sync' : 'retry'
  }
}

/** The first underlay address stands for all: the interface is the same. */
function withAllNetworks(node: LocalNode): LocalVtep {
  return { ...vtepsOf(node)[0]!, networks: localNetworks(node) }
}
