// Applies the changes that underlay-follower.ts finds to a running node: sockets and lease take a changed address; device,
// workers and subnet.env take a changed MTU.
//
// When the host gets a new address, the daemon first moves its sockets and then updates the lease, because peers send to the
// address as soon as they see it.
import type { HostFault } from '../../host/faults/fault.ts'
import type { UnderlayInterface } from '../../host/underlay/choice.ts'
import { identityOf } from '../../model/lease/lease.ts'
import type { Condition } from '../../model/status/conditions.ts'
import type { LocalNode } from '../backend/node.ts'
import type { LeaseManager } from '../lease/lease-manager.ts'
import type { AgentOptions } from './agent-options.ts'
import type { Forwarder } from './forwarder.ts'
import { movedTo, usesUnderlay, withUnderlayMtu } from './node-plan.ts'
import { addressesOfLease, validateForNode } from './own-addresses.ts'
import { underlayRequest } from './previous-lease.ts'
import type { StartPlan } from './start-plan.ts'
import { UnderlayFollower } from './underlay-follower.ts'

export interface ChangedNode {
  readonly plan: StartPlan
  readonly forwarder: Forwarder
  readonly manager: LeaseManager
  /** Writes subnet.env. */
  readonly publish: (node: LocalNode) => void
}

export class UnderlayChanges {
  readonly #target: ChangedNode
  readonly #options: AgentOptions
  #underlay: UnderlayInterface
  #follower: UnderlayFollower | null = null
  #lastChange: Promise<void> = Promise.resolve()

  constructor(target: ChangedNode, options: AgentOptions) {
    this.#target = target
    this.#options = options
    this.#underlay = target.plan.underlay
  }

  /** The underlay of the start, or of the last move. */
  get underlay(): UnderlayInterface {
    return this.#underlay
  }

  get conditions(): readonly Condition[] {
    return this.#follower?.conditions ?? []
  }

  get fault(): HostFault | null {
    return this.#follower?.fault ?? null
  }

  follow(): void {
    const { underlayWatch, clock, log, selectUnderlay } = this.#options
    if (underlayWatch === undefined) return
    const { underlay, config, backend, publicAddresses, annotated } = this.#target.plan
    const request = { ...underlayRequest(config, backend, null), annotated: annotated.local, isRunning: true }
    this.#follower = new UnderlayFollower(underlay, {
      ...underlayWatch,
      clock,
      log,
      select: (previous, last) => selectUnderlay({ ...request, previous, last }),
      fixed: underlay.addresses.filter((address) => [...publicAddresses, ...annotated.local].includes(address)),
      move: (to) => this.#track(this.#move(to)),
      onMtu: (mtuBytes) => this.#track(this.#changeMtu(mtuBytes)),
    })
  }

  /** Resolves when no change is under way. */
  async stop(): Promise<void> {
    this.#follower?.stop()
    await this.#lastChange.catch(() => {})
  }

  #track(change: Promise<void>): Promise<void> {
    this.#lastChange = change
    return change
  }

  /** Moves the sockets before the lease: peers send to the new address as soon as they see it. */
  async #move(to: UnderlayInterface): Promise<void> {
    const { claimIdentity, claimResources } = this.#options
    const { plan, forwarder, manager } = this.#target
    const own = { ...plan, underlay: to }
    validateForNode(plan, own)
    const addresses = addressesOfLease(own)
    const { attributes } = manager.lease
    // The two differ after a move whose lease could not be written.
    const claimed = [attributes, addressesOfLease({ ...plan, underlay: this.#underlay })].map(identityOf)
    if (claimed.some((identity) => identity !== identityOf(addresses))) await claimIdentity(identityOf(addresses))
    if (!usesUnderlay(forwarder.node, to)) {
      const moved = movedTo(forwarder.node, to)
      await claimResources?.(moved, forwarder.backend.report().dataplane)
      await forwarder.update(moved)
    }
    this.#underlay = to
    await manager.rewrite({ ...attributes, ...addresses })
  }

  /** Changes device and workers before subnet.env: pods that start meanwhile use an MTU that is in force. */
  async #changeMtu(underlayBytes: number): Promise<void> {
    const { log } = this.#options
    const { plan, forwarder, manager, publish } = this.#target
    const { changed, sentence } = withUnderlayMtu(forwarder.node, underlayBytes, plan.backend)
    if (sentence === null) return
    if (changed === null) return log.warn('underlay-mtu-unfollowed', sentence)
    await forwarder.update(changed)
    if (manager.report().state === 'lost') return // subnet.env stays removed
    publish(changed)
    log.info('mtu-changed', sentence)
  }
}
