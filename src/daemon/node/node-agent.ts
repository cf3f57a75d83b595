// The life cycle of a node: start, changes at run time, stop.
// It is longer than 400 lines: the order of these steps is one subject.
//
// Theory of operation. A start takes these steps, each after the one before:
//   1. state         MAC, own lease and last leases from the state directory; a subnet.env that contradicts them is removed;
//                    the start fails where subnet.env cannot be written
//   2. config        from the store: the start waits for a missing one, and in Kubernetes for its podCIDR; without
//                    the store a persisted lease will do
//   3. underlay      interface, address, MTU
//   4. backend       opened for the network config; it opens device and socket: a start that fails must not write to the
//                    store, where a node that runs on this host would take the write for another host's; then the public
//                    address is claimed among the daemons of this host
//   5. lease         acquired from the store, or persisted: then the node is `degraded` until the store confirms it
//   6. device        the backend is started: address and route; the device is persistent from here on
//   7. peers         from the first snapshot, or from the persisted leases; rules and routes of the host meanwhile
//   8. subnet.env    and Docker options made from it: pods may start; `ready`
// A start that fails after step 5 releases a new lease. A takeover inherits config and lease, see inherited-node.ts.
// A running node follows the underlay: sockets and lease take a changed address; device, workers and subnet.env take a
// changed MTU. Each validated snapshot goes to the backend. A lost lease ends the node: forwarding stops and subnet.env
// is removed, since it would give pods addresses of another node.
import { formatMac } from '../../../dataplane/index.ts'
import { type FlanneletteError, inOneLine } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { UnderlayInterface } from '../../host/underlay/choice.ts'
import { identityInWords, identityOf, type Lease, nameOf, subnetsInWords } from '../../model/lease/lease.ts'
import { LeaseManager } from '../../model/lease/lease-manager.ts'
import { withDeadline } from '../../model/lease/lease-store.ts'
import type { SelectionConfig } from '../../model/lease/peer-selection.ts'
import { PersistedLeases } from '../../model/state/persisted-leases.ts'
import { withdrawSubnet } from '../../model/state/published-subnet.ts'
import { type Condition, condition, messageOf } from '../../model/status/conditions.ts'
import { leaseStatus } from '../../model/status/lease-status.ts'
import { type AgentState, type NodeStage, needsAttention, stateOf } from '../../model/status/node-state.ts'
import type { Backend, BackendReport } from '../backend/backend.ts'
import type { LocalNode } from '../backend/node.ts'
import type { AgentOptions } from './agent-options.ts'
import { ConfigCheck } from './config-check.ts'
import { describeNode, type InheritedNode, invariantsOf, refuseChanges } from './inherited-node.ts'
import { localNode, movedTo, podNetworks, subnetsOfNode, usesUnderlay, withUnderlayMtu } from './node-plan.ts'
import { leaseConditions, type NodeReport, networkConditions } from './node-report.ts'
import { type ObtainedLease, obtainLease } from './obtain-lease.ts'
import { addressesOfLease, refusePodAddresses, whyNotStart } from './own-addresses.ts'
import { PeerUpdates } from './peer-updates.ts'
import { underlayRequest } from './previous-lease.ts'
import { planStart, removeStaleFiles, type StartPlan } from './start-plan.ts'
import { StoreContact } from './store-contact.ts'
import { SubnetPublisher } from './subnet-publisher.ts'
import { UnderlayFollower } from './underlay-follower.ts'

export class NodeAgent {
  readonly #options: AgentOptions
  readonly #peers: PeerUpdates
  readonly #persisted: PersistedLeases
  readonly #publisher: SubnetPublisher
  readonly #stopping = new AbortController()
  #stage: NodeStage = 'starting'
  readonly #store: StoreContact
  /** `null` until the network config is known. */
  #backend: Backend | null = null
  /** `null` until the backend is started. */
  #node: LocalNode | null = null
  #rawConfig = ''
  #manager: LeaseManager | null = null
  #configCheck: ConfigCheck | null = null
  /** The underlay after a move; `null` before. */
  #underlay: UnderlayInterface | null = null
  #follower: UnderlayFollower | null = null
  /** The last move to another underlay address or MTU; a stop waits for it. */
  #moving: Promise<void> = Promise.resolve()
  /** A new lease of this start, which is released if the start fails. */
  #newLease: Lease | null = null
  #resolveFirstSnapshot!: () => void
  #resolveLost!: (error: FlanneletteError) => void
  readonly #firstSnapshot = new Promise<void>((resolve) => {
    this.#resolveFirstSnapshot = resolve
  })
  /** Resolves with the reason when the lease is lost; the agent has then already stopped forwarding. */
  readonly lost = new Promise<FlanneletteError>((resolve) => {
    this.#resolveLost = resolve
  })

  constructor(options: AgentOptions) {
    this.#options = options
    const { clock, log, store, state } = options
    this.#store = new StoreContact(store, log)
    this.#peers = new PeerUpdates({
      clock,
      log,
      setPeers: (peers, cause) => this.#openedBackend.setPeers(peers, cause),
    })
    this.#publisher = new SubnetPublisher(options)
    this.#persisted = new PersistedLeases(state, clock)
  }

  /** Resolves once the node forwards packets. @throws FlanneletteError after it has undone what it had started */
  async start(): Promise<void> {
    try {
      const { signal } = this.#stopping
      const plan = await planStart(this.#options, signal, this.#store.onCall)
      this.#rawConfig = plan.rawConfig
      const obtained = await this.#join(plan)
      if (obtained.isNew) this.#newLease = obtained.lease
      const node = localNode(plan.node, obtained.lease)
      removeStaleFiles(subnetsOfNode(node), this.#options)
      if (signal.aborted) return await this.#openedBackend.stop('keep')
      await this.#openedBackend.start(node)
      this.#node = node
      const mode = plan.config.enableNftables ? 'nftables' : 'iptables'
      await Promise.all([this.#forward(plan, obtained), this.#options.hostWork.start(node, mode)])
      if (signal.aborted) return
      this.#publisher.publish(node)
      this.#publisher.start()
      if (obtained.isConfirmed) this.#persist(node, plan)
      this.#becomeReady(obtained.lease, node)
      this.#follow(plan)
    } catch (error) {
      // After a stop the lease remains for the next start.
      if (this.#stopping.signal.aborted) this.#newLease = null
      await this.#undoStart()
      throw error
    }
  }

  /** Stops forwarding by this process. `remove` also removes device, routes and subnet.env. */
  async stop(mode: 'keep' | 'remove'): Promise<void> {
    this.#end('stopping')
    await this.#moving.catch(() => {})
    const backendStopped = this.#node === null ? null : this.#openedBackend.stop(mode)
    await Promise.all([backendStopped, this.#options.hostWork.stop(mode), this.#persisted.close()])
    if (mode === 'remove') withdrawSubnet(this.#options)
    await this.#options.store.close()
  }

  /** Leaves lease, peers and files to a successor; the backend forwards by its last table. */
  async pause(): Promise<InheritedNode> {
    this.#publisher.stop()
    await this.#manager?.pause()
    await this.#persisted.flush()
    return describeNode(this.report(), this.#rawConfig)
  }

  /** Continues after a successor has failed, and restores what that has changed. */
  resume(): void {
    this.#manager?.resume()
    if (this.#stage === 'running') this.#publisher.start()
    this.resync()
  }

  /** Called after the machine was suspended. Resolves with whether the lease is not lost. */
  async wake(): Promise<boolean> {
    return (await this.#manager?.wake()) ?? true
  }

  /** Checks the host, the published files and the config in the store now. */
  resync(): void {
    this.#options.hostWork.resync()
    this.#publisher.resync()
    this.#configCheck?.resync()
  }

  get state(): AgentState {
    return stateOf(this.#stage, this.report().conditions)
  }

  report(): NodeReport {
    const missing = this.#options.hostWork.conditions()
    const backend = this.#backend?.report() ?? this.#options.unopenedBackend
    const lease = this.#manager?.report() ?? null
    const peers = this.#peers.report(backend.paths)
    const hostProblem = missing.find(needsAttention)
    return {
      stage: this.#stage,
      conditions: [
        ...(this.#stage === 'running' ? [] : [condition('node-not-running', 'node', { stage: this.#stage })]),
        ...this.#store.conditions(lease !== null),
        ...(this.#configCheck?.conditions ?? []),
        ...leaseConditions(lease),
        ...this.#publisher.conditions(),
        ...networkConditions(this.#node),
        ...this.#peers.conditions(backend.paths),
        ...this.#backendConditions(backend),
        ...missing,
      ],
      store: this.#store.report(),
      node: this.#node,
      lease,
      peers,
      backend,
      hostProblem: hostProblem === undefined ? null : messageOf(hostProblem),
    }
  }

  /** Lists a missing underlay address once: the backend's condition replaces the follower's. */
  #backendConditions({ conditions }: BackendReport): readonly Condition[] {
    if (this.#node === null) return [condition('dataplane-not-started', 'dataplane', {})]
    const gone = new Set(conditions.flatMap(({ code, subject }) => (code === 'underlay-gone' ? [subject] : [])))
    const underlay = this.#follower?.conditions ?? []
    return [...conditions, ...underlay.filter(({ code, subject }) => code !== 'underlay-missing' || !gone.has(subject))]
  }

  /** @throws Error before the network config is known */
  get #openedBackend(): Backend {
    if (this.#backend === null) throw new Error('the backend is not open')
    return this.#backend
  }

  /** Opens the backend, and obtains the lease once everything that may be refused was tried. */
  async #join(plan: StartPlan): Promise<ObtainedLease> {
    const { openBackend, claimResources, claimIdentity, inherited } = this.#options
    const backend = await openBackend(plan.backend)
    this.#backend = backend
    const { dataplane } = backend.report()
    refuseChanges(inherited?.invariants ?? {}, invariantsOf(plan.node, plan.addresses, dataplane))
    await claimResources?.(plan.node, dataplane)
    const leaseData = await backend.prepare(plan.node)
    await claimIdentity(identityOf(plan.addresses))
    const { signal } = this.#stopping
    return obtainLease({ options: this.#options, plan, leaseData, signal, onStore: this.#store.onCall })
  }

  async #forward(plan: StartPlan, { lease, isConfirmed }: ObtainedLease): Promise<void> {
    const { store, clock, log, state, renewMarginMs } = this.#options
    const hasNetworkRoute = this.#openedBackend.report().dataplane === 'userspace'
    const selection = { ...podNetworks(plan.config), hasNetworkRoute }
    if (!isConfirmed) await this.#peers.offer(state.readLeases(), lease, selection, 'persisted leases')
    this.#manager = new LeaseManager(lease, isConfirmed, {
      store,
      clock,
      log,
      renewMarginMs,
      onLeases: (leases) => this.#onLeases(leases, selection),
      onOwnLease: (own) => state.writeLease({ lease: own, config: plan.rawConfig, annotated: plan.annotated }),
      onStore: (isReachable, error) => {
        this.#store.onWatch(isReachable, error)
        // A start with the persisted config says at once what is wrong with the stored one.
        if (plan.outage !== null) this.#configCheck?.resync()
      },
      onLost: (error) => void this.#onLost(error),
    })
    this.#manager.start()
    this.#configCheck = new ConfigCheck({
      ...this.#options,
      isReachable: () => this.#store.report().isReachable,
      rawConfig: plan.rawConfig,
      whyNotStart: (raw) => whyNotStart(raw, { ...plan, underlay: this.#underlay ?? plan.underlay }),
    })
    if (isConfirmed) await this.#firstSnapshot
  }

  #onLeases(leases: readonly Lease[], selection: SelectionConfig): void {
    const own = this.#manager?.lease
    if (own === undefined || this.#stopping.signal.aborted) return
    const generation = this.#peers.generation
    const why = generation === 0 ? 'first leases' : 'lease change'
    void this.#peers.offer(leases, own, selection, why).then(async () => {
      if (this.#peers.generation !== generation) await this.#persisted.offer(leases)
      this.#resolveFirstSnapshot()
    })
  }

  async #onLost(error: FlanneletteError): Promise<void> {
    const { log, hostWork } = this.#options
    this.#end('lost')
    log.error('lease-lost', inOneLine(error))
    withdrawSubnet(this.#options)
    await this.#moving.catch(() => {})
    const stopped = Promise.all([this.#openedBackend.stop('keep'), hostWork.stop('keep'), this.#persisted.close()])
    await stopped.catch((failure: unknown) => log.error('stop-failed', String(failure)))
    this.#resolveLost(error)
  }

  /** Called at the end of a start: a failed one must not persist the lease that it acquired. */
  #persist({ tunnels }: LocalNode, { rawConfig, annotated }: StartPlan): void {
    const lease = this.#manager?.lease
    if (lease === undefined) return
    const { state } = this.#options
    state.writeLease({ lease, config: rawConfig, annotated })
    for (const { mac, underlayAddress } of tunnels) if (mac !== 0) state.writeMac(mac, familyOf(underlayAddress))
  }

  #becomeReady(lease: Lease, { tunnels: [tunnel] }: LocalNode): void {
    const { log, store } = this.#options
    this.#stage = 'running'
    const { ipv6Subnet } = leaseStatus(lease)
    const fields = {
      subnet: nameOf(lease),
      ...(ipv6Subnet === null ? {} : { ipv6Subnet }),
      publicIp: identityInWords(lease.attributes),
      device: tunnel.deviceName,
      mac: formatMac(tunnel.mac),
      mtu: tunnel.mtuBytes,
      dataplane: this.#openedBackend.report().dataplane,
      state: this.state,
    }
    log.info('ready', 'ready, forwarding packets', fields)
    store.publishReady().catch((error: unknown) => log.warn('ready-unpublished', inOneLine(error)))
  }

  #follow(plan: StartPlan): void {
    const { underlayWatch, clock, log, selectUnderlay } = this.#options
    if (underlayWatch === undefined || this.#stopping.signal.aborted) return
    const { underlay, config, backend, publicAddresses, annotated } = plan
    this.#follower = new UnderlayFollower(underlay, {
      ...underlayWatch,
      clock,
      log,
      select: (previous) =>
        selectUnderlay({
          ...underlayRequest(config, backend, null),
          annotated: annotated.local,
          previous,
          isRunning: true,
        }),
      fixed: underlay.addresses.filter((address) => [...publicAddresses, ...annotated.local].includes(address)),
      move: (to) => {
        this.#moving = this.#moveUnderlay(to, plan)
        return this.#moving
      },
      onMtu: (mtuBytes) => {
        this.#moving = this.#changeMtu(mtuBytes, plan)
        return this.#moving
      },
    })
  }

  /** Moves the sockets before the lease: peers send to the new address as soon as they see it. */
  async #moveUnderlay(to: UnderlayInterface, plan: StartPlan): Promise<void> {
    const { claimIdentity, claimResources } = this.#options
    const node = this.#node
    const manager = this.#manager
    if (node === null || manager === null || this.#stopping.signal.aborted) return
    const own = { ...plan, underlay: to }
    refusePodAddresses(podNetworks(plan.config), plan.backend, own)
    const addresses = addressesOfLease(own)
    const { attributes } = manager.lease
    if (identityOf(addresses) !== identityOf(attributes)) await claimIdentity(identityOf(addresses))
    if (!usesUnderlay(node, to)) {
      const moved = movedTo(node, to)
      await claimResources?.(moved, this.#openedBackend.report().dataplane)
      await this.#openedBackend.update(moved)
      this.#node = moved
    }
    this.#underlay = to
    await manager.rewrite({ ...attributes, ...addresses })
  }

  /** Changes device and workers before subnet.env: pods that start meanwhile use an MTU that is in force. */
  async #changeMtu(underlayBytes: number, plan: StartPlan): Promise<void> {
    const { log } = this.#options
    const node = this.#node
    if (node === null || this.#stopping.signal.aborted) return
    const { changed, sentence } = withUnderlayMtu(node, underlayBytes, plan.backend)
    if (sentence === null) return
    if (changed === null) return log.warn('underlay-mtu-unfollowed', sentence)
    await this.#openedBackend.update(changed)
    this.#node = changed
    if (this.#stage === 'lost') return // subnet.env stays removed
    this.#publisher.publish(changed)
    log.info('mtu-changed', sentence)
  }

  #end(stage: NodeStage): void {
    this.#stage = stage
    this.#follower?.stop()
    this.#stopping.abort()
    this.#manager?.stop()
    this.#publisher.stop()
    this.#configCheck?.stop()
    this.#peers.close()
    this.#resolveFirstSnapshot()
  }

  async #undoStart(): Promise<void> {
    this.#end('stopping')
    const { hostWork, store, inherited } = this.#options
    const mode = this.#node === null || inherited !== undefined ? 'keep' : 'remove'
    await Promise.allSettled([this.#backend?.stop(mode), hostWork.stop(mode), this.#persisted.close()])
    await this.#releaseNewLease()
    await store.close()
  }

  async #releaseNewLease(): Promise<void> {
    if (this.#newLease === null) return
    const { store, clock, log } = this.#options
    const lease = this.#manager?.lease ?? this.#newLease
    try {
      await withDeadline(clock, store.release(lease), store.name)
      log.info('lease-released', `lease ${subnetsInWords(lease)} was given back`)
    } catch (error) {
      log.debug('lease-kept', `lease ${subnetsInWords(lease)} could not be given back: ${inOneLine(error)}`)
    }
  }
}
