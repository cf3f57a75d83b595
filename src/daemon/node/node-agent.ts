// The life cycle of a node: start, takeover, loss of the lease, stop.
//
// Theory of operation. A start takes these steps, each after the one before:
//   1. state         MAC, own lease and last leases from the state directory; a subnet.env that contradicts them is removed;
//                    the start fails where subnet.env cannot be written, and waits for a late link, see late-link.ts
//   2. early         a restarted daemon forwards from that state, see early-forwarding.ts; steps 5 and 7 are then left out,
//                    unless the store's responses change the node
//   3. config        from the store: the start waits for a missing one, and for its subnet where the store assigns that;
//                    without the store a persisted lease will do
//   4. underlay      interface, address, MTU
//   5. backend       opened for the network config; it opens device and socket: a start that fails must not write to the
//                    store, where a node that runs on this host would take the write for another host's; then the public
//                    address is claimed among the daemons of this host
//   6. lease         acquired from the store, or persisted: then the node is `degraded` until the store confirms it; a
//                    subnet that the store shows with another holder is given up at once, see lost-subnet.ts
//   7. device        the backend is started: address and route; the device is persistent from here on
//   8. peers         from the first snapshot, or from the persisted leases; rules and routes of the host meanwhile;
//                    then the access rules, which name the peers
//   9. subnet.env    and Docker options made from it: pods may start; `ready`
// A start that fails after step 6 releases a new lease. A takeover inherits config and lease, see inherited-node.ts.
// A running node follows the underlay, and each validated snapshot goes to the backend. A lost lease ends the node:
// forwarding stops and subnet.env is removed, since it would give pods addresses of another node.

import { formatMac } from '../../../dataplane/index.ts'
import { type FlanneletteError, inOneLine } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { RouteScope } from '../../host/routes/route-scope.ts'
import { backendKeptBy } from '../../model/lease/implied-backend.ts'
import { identityInWords, type Lease, nameOf, subnetsInWords } from '../../model/lease/lease.ts'
import { type OnStore, withDeadline } from '../../model/lease/lease-store.ts'
import type { PersistedLease } from '../../model/state/state-directory.ts'
import { type Condition, condition, messageOf } from '../../model/status/conditions.ts'
import { leaseStatus } from '../../model/status/lease-status.ts'
import { type AgentState, type NodeStage, needsAttention, stateOf } from '../../model/status/node-state.ts'
import type { Backend } from '../backend/backend.ts'
import type { LocalNode } from '../backend/node.ts'
import { LeaseManager } from '../lease/lease-manager.ts'
import { PersistedLeases, readPersistedLeases } from '../state/persisted-leases.ts'
import { withdrawSubnet } from '../state/published-subnet.ts'
import type { AgentOptions } from './agent-options.ts'
import { Availability } from './availability.ts'
import { ConfigCheck } from './config-check.ts'
import { followDirectRouting } from './direct-routing-change.ts'
import { EarlyForwarding } from './early-forwarding.ts'
import { FirstSnapshot } from './first-snapshot.ts'
import { Forwarder, prepareBackend } from './forwarder.ts'
import { describeNode, type InheritedNode } from './inherited-node.ts'
import { LateLink } from './late-link.ts'
import { giveUpSubnet } from './lost-subnet.ts'
import { localNode, subnetsOfNode } from './node-plan.ts'
import { dataplaneConditions, leaseConditions, NO_PEERS, type NodeReport, networkConditions } from './node-report.ts'
import { type ObtainedLease, obtainLease } from './obtain-lease.ts'
import { validateForNode } from './own-addresses.ts'
import type { PreparedBackend } from './own-attributes.ts'
import { persistedConfig } from './start-config.ts'
import { planStart, readPreviousRun, removeStaleFiles, type StartPlan } from './start-plan.ts'
import { StoreContact } from './store-contact.ts'
import { SubnetPublisher } from './subnet-publisher.ts'
import { UnderlayChanges } from './underlay-changes.ts'

/** A node that has its lease and a started backend. */
interface Joined {
  readonly name: 'joined'
  readonly plan: StartPlan
  readonly forwarder: Forwarder
  readonly manager: LeaseManager
  readonly configCheck: ConfigCheck
  readonly changes: UnderlayChanges
}

/** How far the start has come. A stop leaves the phase as it is: the last report shows what the node was. */
type Phase = { readonly name: 'planning' } | { readonly name: 'opened'; readonly backend: Backend } | Joined

export class NodeAgent {
  readonly #options: AgentOptions
  readonly #store: StoreContact
  readonly #lateLink: LateLink
  readonly #early: EarlyForwarding
  readonly #persisted: PersistedLeases
  readonly #publisher: SubnetPublisher
  readonly #availability: Availability
  readonly #stopping = new AbortController()
  #stage: NodeStage = 'starting'
  #phase: Phase = { name: 'planning' }
  #resolveLost!: (error: FlanneletteError) => void
  readonly #firstSnapshot = new FirstSnapshot()
  /** Resolves with the reason when the lease is lost; the agent has then already stopped forwarding. */
  readonly lost = new Promise<FlanneletteError>((resolve) => {
    this.#resolveLost = resolve
  })

  constructor(options: AgentOptions) {
    this.#options = options
    const { clock, log, store, state } = options
    this.#store = new StoreContact(store, log)
    this.#lateLink = new LateLink(options)
    this.#early = new EarlyForwarding(options)
    this.#publisher = new SubnetPublisher(options)
    this.#persisted = new PersistedLeases(state, clock)
    this.#availability = new Availability(options, () => this.report())
  }

  /** Resolves once the node is ready for pods. @throws FlanneletteError after it has undone what it had started */
  async start(): Promise<void> {
    const options = this.#options
    const { signal } = this.#stopping
    let obtained: ObtainedLease | null = null
    try {
      const previous = readPreviousRun(options)
      // A subnet.env without our state is that of flanneld, which may still be running.
      const isAlone = options.inherited === undefined && (previous.persisted !== null || previous.file === null)
      if (isAlone) this.#availability.watch()
      const lastConfig = previous.persisted && persistedConfig(previous.persisted)
      if (lastConfig !== null && previous.file === null) await options.access?.guard(lastConfig.config)
      await this.#lateLink.wait(previous, signal)
      if (signal.aborted) return
      await this.#early.begin(previous)
      if (signal.aborted) return
      const plan = await planStart(options, previous, signal, this.#onStartCall)
      await this.#early.compare(plan)
      const prepared = this.#early.forwarder === null ? await this.#prepare(plan) : null
      await options.checkClients?.(plan, this.report().backend.dataplane)
      obtained = await obtainLease({
        options,
        plan,
        prepared,
        signal,
        onStore: this.#onStartCall,
        onLost: () => void this.#early.end(),
      })
      const node = localNode(plan.node, obtained.lease)
      removeStaleFiles(subnetsOfNode(node), options)
      if (signal.aborted) return await prepared?.backend.stop('keep')
      const forwarder =
        (await this.#early.take(node)) ??
        (await Forwarder.start((prepared ?? (await this.#prepare(plan))).backend, node, plan, options))
      await this.#join(plan, forwarder, obtained)
    } catch (error) {
      // After a stop the lease remains for the next start, and the cluster is told nothing.
      await this.#undoStart(signal.aborted ? null : { error, newLease: obtained?.isNew ? obtained.lease : null })
      throw error
    }
  }

  /** Stops forwarding by this process. `remove` also removes device, routes and subnet.env. */
  async stop(mode: 'keep' | 'remove'): Promise<void> {
    await this.#end('stopping')
    const backendStopped = this.#joined?.forwarder.backend.stop(mode)
    const { hostWork, access } = this.#options
    const parts = [backendStopped, hostWork.stop(mode), access?.stop(mode), this.#persisted.close()]
    // A part that fails must not keep the others from their end.
    await Promise.allSettled(parts)
    if (mode === 'remove') withdrawSubnet(this.#options)
    await this.#options.store.close()
    await Promise.all(parts)
  }

  /** Leaves lease, peers and files to a successor; the backend forwards by its last table. */
  async pause(): Promise<InheritedNode> {
    this.#publisher.stop()
    await this.#joined?.manager.pause()
    await this.#persisted.flush()
    const node = describeNode(this.report(), this.#joined?.plan.rawConfig ?? '')
    return { ...node, failedConfig: this.#options.rollout?.failedConfig }
  }

  /** Continues after a successor has failed, and restores what that has changed. */
  resume(): void {
    this.#joined?.manager.resume()
    if (this.#stage === 'running') {
      this.#publisher.start()
      this.#availability.announce()
    }
    this.resync()
  }

  /** Called after the machine was suspended. Resolves with whether the lease is not lost. */
  async wake(): Promise<boolean> {
    return (await this.#joined?.manager.wake()) ?? true
  }

  /** Checks the host, the published files and the config in the store now. */
  resync(): void {
    this.#options.hostWork.resync()
    this.#options.access?.resync()
    this.#publisher.resync()
    this.#joined?.configCheck.resync()
    this.#joined?.forwarder.backend.resync?.()
  }

  get state(): AgentState {
    return stateOf(this.#stage, this.report().conditions)
  }

  /** `null` until the backend has started. */
  get routeScope(): RouteScope | null {
    return (this.#joined?.forwarder ?? this.#early.forwarder)?.routeScope ?? null
  }

  report(): NodeReport {
    const joined = this.#joined
    const forwarder = joined?.forwarder ?? this.#early.forwarder
    const opened = this.#phase.name === 'opened' ? this.#phase.backend : forwarder?.backend
    const backend = opened?.report() ?? this.#options.unopenedBackend
    const node = forwarder?.node ?? null
    const lease = joined?.manager.report() ?? null
    const missing = [...this.#options.hostWork.conditions(), ...(this.#options.access?.conditions() ?? [])]
    const hostProblem = missing.find(needsAttention)
    const conditions: Condition[] = [
      ...(this.#stage === 'running' ? [] : [condition('node-not-running', 'node', { stage: this.#stage })]),
      ...this.#lateLink.conditions,
      ...this.#store.conditions(lease !== null),
      ...(joined?.configCheck.conditions ?? []),
      ...leaseConditions(lease),
      ...this.#publisher.conditions(),
      ...networkConditions(node),
      ...(forwarder?.peers.conditions(backend.paths) ?? [condition('table-missing', 'table', {})]),
      ...dataplaneConditions(node, backend, joined?.changes.conditions ?? [], joined?.changes.fault ?? null),
      ...missing,
    ]
    return {
      stage: this.#stage,
      conditions,
      store: this.#store.report(),
      node,
      lease,
      peers: forwarder?.peers.report(backend.paths) ?? NO_PEERS,
      backend,
      hostProblem: hostProblem === undefined ? null : messageOf(hostProblem),
    }
  }

  get #joined(): Joined | null {
    return this.#phase.name === 'joined' ? this.#phase : null
  }

  /**
   * A store that answers and makes the start wait has not confirmed the lease, and nothing watches the lease meanwhile.
   * With an invalid config the start does not wait: it takes the persisted one, or fails.
   */
  readonly #onStartCall: OnStore = (isReachable, error) => {
    this.#store.onCall(isReachable, error)
    if (isReachable && error !== null && error.code !== 'config-invalid') void this.#early.end()
  }

  async #prepare(plan: StartPlan): Promise<PreparedBackend> {
    const backend = await this.#options.openBackend(plan.backend)
    this.#phase = { name: 'opened', backend }
    return { backend, leaseData: await prepareBackend(backend, plan, this.#options) }
  }

  /** Steps 8 and 9. */
  async #join(plan: StartPlan, forwarder: Forwarder, obtained: ObtainedLease): Promise<void> {
    const { lease, isConfirmed, claim } = obtained
    const { hostWork, state } = this.#options
    const { signal } = this.#stopping
    const { node } = forwarder
    const joined = this.#assemble(plan, forwarder, obtained)
    this.#phase = joined
    if (signal.aborted) return this.stop('keep')
    const forward = async () => {
      const needsTable = !isConfirmed && forwarder.peers.generation === 0
      // A host that may be a clone sends nothing: peers of WireGuard would follow it, and lose the original.
      const readLeases = () => (claim === undefined ? readPersistedLeases(state, lease) : [])
      if (needsTable) await forwarder.offer(readLeases(), lease, 'persisted leases')
      joined.manager.start()
      if (isConfirmed) await this.#awaitPeers(joined)
    }
    await Promise.all([forward(), hostWork.start(node, plan.config.enableNftables ? 'nftables' : 'iptables')])
    await this.#options.access?.start(plan.config)
    if (signal.aborted) return
    this.#publisher.publish(node)
    this.#publisher.start()
    // A start that fails must not persist the lease that it acquired.
    if (isConfirmed) this.#persist(joined)
    this.#becomeReady(joined)
    joined.changes.follow()
    void hostWork.warnOfDrops?.(node)
    // Says at once why the node does not use the store's config.
    if (this.#options.rollout?.hasOldConfig) joined.configCheck.resync()
  }

  /** Falls back to the persisted leases if the store stops after it has confirmed the own lease. */
  async #awaitPeers({ forwarder, manager }: Joined): Promise<void> {
    await this.#firstSnapshot.wait(this.#options, (error) => this.#store.onWatch(false, error))
    if (this.#firstSnapshot.hasArrived || this.#stopping.signal.aborted || forwarder.peers.generation > 0) return
    const leases = readPersistedLeases(this.#options.state, manager.lease)
    // An empty table would remove the routes that flanneld has left, which still work.
    if (leases.length > 0) await forwarder.offer(leases, manager.lease, 'persisted leases')
  }

  #assemble(plan: StartPlan, forwarder: Forwarder, { lease, isConfirmed, claim }: ObtainedLease): Joined {
    const options = this.#options
    const { store, clock, log, state, renewMarginMs } = options
    const manager: LeaseManager = new LeaseManager(lease, isConfirmed, {
      store,
      clock,
      log,
      renewMarginMs,
      claim,
      formerAddresses: (own) => state.readFormerAddresses(own),
      onLeases: (leases) => {
        const programmed = this.#onLeases(joined, leases, !this.#firstSnapshot.hasArrived)
        this.#firstSnapshot.onSnapshot(programmed)
      },
      onOwnLease: () => state.writeLease(persistedOf(joined, this.#options)),
      onStore: (isReachable, error) => {
        this.#store.onWatch(isReachable, error)
        if (!isReachable) this.#firstSnapshot.onOutage()
        // A start with the persisted config says at once what is wrong with the stored one.
        if (plan.outage !== null) configCheck.resync()
      },
      onLost: (error) => void this.#onLost(joined, error),
    })
    const publish = (node: LocalNode) => this.#publisher.publish(node)
    const changes = new UnderlayChanges({ plan, forwarder, manager, publish }, options)
    const configCheck = new ConfigCheck({
      ...options,
      isReachable: () => this.#store.report().isReachable,
      rawConfig: plan.rawConfig,
      impliedBackend: backendKeptBy(lease),
      validate: (start) => validateForNode(start, { ...plan, underlay: changes.underlay }, manager.lease),
      onStoredBackend: (stored) => followDirectRouting(plan.backend, stored, forwarder.backend, options.access),
    })
    const joined: Joined = { name: 'joined', plan, forwarder, manager, configCheck, changes }
    return joined
  }

  async #onLeases({ forwarder, manager }: Joined, leases: readonly Lease[], isFirst: boolean): Promise<void> {
    if (this.#stopping.signal.aborted) return
    const { generation } = forwarder.peers
    await forwarder.offer(leases, manager.lease, generation === 0 ? 'first leases' : 'lease change')
    this.#options.changes?.notify() // a renewal of a peer is not logged
    if (isFirst || forwarder.peers.generation !== generation) await this.#persisted.offer(leases)
  }

  async #onLost(joined: Joined, error: FlanneletteError): Promise<void> {
    const { log, hostWork, access } = this.#options
    const ended = this.#end('lost')
    log.error('lease-lost', inOneLine(error))
    giveUpSubnet(persistedOf(joined, this.#options), this.#options)
    await ended
    const stopped = Promise.all([
      joined.forwarder.backend.stop('keep'),
      hostWork.stop('keep'),
      access?.stop('keep'),
      this.#persisted.close(),
    ])
    await stopped.catch((failure: unknown) => log.error('stop-failed', inOneLine(failure)))
    this.#resolveLost(error)
  }

  #persist(joined: Joined): void {
    const { state } = this.#options
    state.writeLease(persistedOf(joined, this.#options))
    for (const { mac, underlayAddress } of joined.forwarder.node.tunnels) {
      if (mac !== 0) state.writeMac(mac, familyOf(underlayAddress))
    }
  }

  #becomeReady({ forwarder, manager: { lease } }: Joined): void {
    const { backend, node, peers } = forwarder
    this.#stage = 'running'
    peers.watchCompletion(() => backend.report().paths)
    const [tunnel] = node.tunnels
    const { ipv6Subnet } = leaseStatus(lease)
    this.#options.log.info('ready', 'ready, forwarding packets', {
      subnet: nameOf(lease),
      ...(ipv6Subnet === null ? {} : { ipv6Subnet }),
      publicIp: identityInWords(lease.attributes),
      device: tunnel.deviceName,
      mac: formatMac(tunnel.mac),
      mtu: tunnel.mtuBytes,
      dataplane: backend.report().dataplane,
      state: this.state,
    })
    this.#availability.announce()
  }

  /** Ends all checks at once. Resolves when the early forwarding has ended and no change of the underlay is under way. */
  async #end(stage: NodeStage): Promise<void> {
    const joined = this.#joined
    this.#stage = stage
    this.#stopping.abort()
    this.#publisher.stop()
    this.#availability.stop()
    joined?.manager.stop()
    joined?.configCheck.stop()
    joined?.forwarder.peers.close()
    this.#firstSnapshot.stop()
    await Promise.all([joined?.changes.stop(), this.#early.end()])
  }

  /** `failure` is `null` for a start that was stopped. */
  async #undoStart(failure: { readonly error: unknown; readonly newLease: Lease | null } | null): Promise<void> {
    await this.#end('stopping')
    const { hostWork, access, store, inherited } = this.#options
    const joined = this.#joined
    const backend = this.#phase.name === 'opened' ? this.#phase.backend : joined?.forwarder.backend
    const mode = joined === null || inherited !== undefined ? 'keep' : 'remove'
    // A host that has been a node may run containers, which must stay protected without the tunnel.
    const accessStopped = access?.stop(joined?.plan.persisted === null ? mode : 'keep')
    await Promise.allSettled([backend?.stop(mode), hostWork.stop(mode), accessStopped, this.#persisted.close()])
    if (failure?.newLease) await this.#release(joined?.manager.lease ?? failure.newLease)
    if (failure !== null) await this.#availability.startFailed(failure.error)
    await store.close()
  }

  async #release(lease: Lease): Promise<void> {
    const { store, clock, log } = this.#options
    try {
      await withDeadline(clock, store.release(lease), store.name)
      log.info('lease-released', `lease ${subnetsInWords(lease)} was given back`)
    } catch (error) {
      log.debug('lease-kept', `lease ${subnetsInWords(lease)} could not be given back: ${inOneLine(error)}`)
    }
  }
}

function persistedOf({ plan, forwarder, manager, changes }: Joined, { store }: AgentOptions): PersistedLease {
  const { underlayAddress } = forwarder.node.tunnels[0]
  const { attachment } = changes.underlay
  const machine = store.host?.machine ?? undefined
  return {
    lease: manager.lease,
    config: plan.rawConfig,
    annotated: plan.annotated,
    underlayAddress,
    attachment,
    machine,
  }
}
