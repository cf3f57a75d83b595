// The backend `host-gw`: no device and no encapsulation. Each peer's public address is the gateway to its subnets, by routes
// on the underlay interface; all nodes must be neighbours on one link.
import { memoizeLast } from '../../base/memoize.ts'
import type { CheckResult } from '../../base/reconciler.ts'
import { requireNetworkAdmin } from '../../host/process.ts'
import { refuseNetworkOverlap } from '../../host/routes/network-overlap.ts'
import type { Backend, BackendReport } from './backend.ts'
import { underlayGone } from './host-conditions.ts'
import { type LocalNode, type LocalVtep, localNetworks, type NodePlan, vtepsOf } from './node.ts'
import { ReconciledBackend } from './reconciled-backend.ts'
import { emptyReport } from './report.ts'
import { allCarried, routesTo } from './routes/peer-route-plan.ts'
import { PeerRoutes, ROUTE_CHECKS, type RouteTools } from './routes/peer-routes.ts'

interface Running {
  readonly routes: PeerRoutes
  /** Has all networks of the node. */
  node: LocalVtep
  /** The IPv6 part of a node with both families. */
  second: LocalVtep | undefined
}

export class HostGateway extends ReconciledBackend<LocalNode, Running> implements Backend {
  readonly #tools: RouteTools
  readonly #allPending = memoizeLast(allCarried)

  constructor(tools: RouteTools) {
    super()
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
    this.startChecks(
      { routes, node: withAllNetworks(node), second: vtepsOf(node)[1] },
      { ...ROUTE_CHECKS, clock, watch },
    )
  }

  protected async move(running: Running, node: LocalNode): Promise<void> {
    running.node = withAllNetworks(node)
    running.second = vtepsOf(node)[1]
  }

  protected async remove(): Promise<void> {
    await this.running?.routes.remove()
  }

  report(): BackendReport {
    if (this.running === null) return emptyReport('routes')
    const { routes, node, second } = this.running
    const ofNode = underlayGone(node)
    const gone = ofNode ?? (second === undefined ? null : underlayGone(second))
    const affected = ofNode === null && second !== undefined ? second : node
    const pending = gone === null || this.peers === null ? null : this.#allPending(this.peers, affected, gone)
    return {
      ...emptyReport('routes'),
      conditions: [gone, routes.unreadable].filter((fault) => fault !== null),
      paths: pending === null ? routes.paths : new Map([...routes.paths, ...pending]),
      counters: () => ({ 'routes.restored': routes.restored }),
    }
  }

  protected async check({ routes, node }: Running): Promise<CheckResult> {
    if (this.peers === null) return 'in-sync'
    const isComplete = await routes.keep(this.peers.flatMap((peer) => routesTo(peer, node)))
    return isComplete ? 'in-sync' : 'retry'
  }
}

/** The first underlay address stands for all: the interface is the same. */
function withAllNetworks(node: LocalNode): LocalVtep {
  return { ...vtepsOf(node)[0]!, networks: localNetworks(node) }
}
