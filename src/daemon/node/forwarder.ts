// A backend that has started, with the node that it serves and the peers that it is given.
import { memoizeLast } from '../../base/memoize.ts'
import type { RouteScope } from '../../host/routes/route-scope.ts'
import { identityOf, type Lease } from '../../model/lease/lease.ts'
import type { SelectionConfig } from '../../model/lease/peer-selection.ts'
import type { Backend } from '../backend/backend.ts'
import { type LocalNode, leasedNetworks } from '../backend/node.ts'
import type { AgentOptions } from './agent-options.ts'
import { invariantsOf, refuseChanges } from './inherited-node.ts'
import { podNetworks } from './node-plan.ts'
import { PeerUpdates } from './peer-updates.ts'
import type { StartPlan } from './start-plan.ts'

/**
 * Tries everything that the host may refuse, and claims device, port and public address among the daemons of this host.
 * Resolves with the backend data of the lease. @throws FlanneletteError as `Backend.prepare`, and `takeover-failed`
 */
export async function prepareBackend(backend: Backend, plan: StartPlan, options: AgentOptions): Promise<unknown> {
  const { claimResources, claimIdentity, inherited } = options
  const { dataplane } = backend.report()
  refuseChanges(inherited?.invariants ?? {}, invariantsOf(plan.node, plan.addresses, backend.report()))
  await claimResources?.(plan.node, dataplane)
  const leaseData = await backend.prepare(plan.node)
  await claimIdentity(identityOf(plan.addresses))
  return leaseData
}

export class Forwarder {
  readonly backend: Backend
  readonly peers: PeerUpdates
  readonly #selection: SelectionConfig
  readonly #scopeOf = memoizeLast(scopeOf)
  #node: LocalNode
  #leases: readonly Lease[] = []

  private constructor(backend: Backend, node: LocalNode, { config }: StartPlan, { clock, log }: AgentOptions) {
    this.backend = backend
    this.#node = node
    const hasNetworkRoute = backend.report().dataplane === 'userspace'
    this.#selection = { ...podNetworks(config), hasNetworkRoute, hasHub: node.hasHub === true }
    this.peers = new PeerUpdates({ clock, log, setPeers: (peers, cause) => backend.setPeers(peers, cause) })
  }

  /** Starts a prepared backend. @throws FlanneletteError as `Backend.start` */
  static async start(backend: Backend, node: LocalNode, plan: StartPlan, options: AgentOptions): Promise<Forwarder> {
    await backend.start(node)
    return new Forwarder(backend, node, plan, options)
  }

  get node(): LocalNode {
    return this.#node
  }

  get routeScope(): RouteScope {
    return this.#scopeOf(this.#node, this.#leases)
  }

  /** Takes the whole set of leases, own one included. Resolves when the backend forwards by it, or by a later one. */
  offer(leases: readonly Lease[], own: Lease, why: string): Promise<void> {
    this.#leases = leases
    return this.peers.offer(leases, own, this.#selection, why)
  }

  /** @throws FlanneletteError as `Backend.update` */
  async update(node: LocalNode): Promise<void> {
    await this.backend.update(node)
    this.#node = node
  }
}

function scopeOf(node: LocalNode, leases: readonly Lease[]): RouteScope {
  const addresses = node.tunnels.map(({ underlayAddress }) => underlayAddress)
  for (const { attributes } of leases) {
    addresses.push(attributes.publicIp)
    if (attributes.publicIpv6 !== null) addresses.push(attributes.publicIpv6)
  }
  return { networks: leasedNetworks(node).map(({ network }) => network), addresses }
}
