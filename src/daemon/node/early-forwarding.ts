// The userspace dataplane moves no packet while no daemon runs. So a restarted daemon first forwards from its state
// directory, and only then asks the store. This writes neither to the store nor to subnet.env.
//
// The daemon forwards early only where the previous daemon would still forward, and the subnet is still its own:
//   - the persisted lease is within its lifetime, was not lost, and has the public address that this start chooses;
//   - subnet.env names its subnets. A reboot, a removal and the loss of the lease delete that file.
// The start continues with this backend if the store confirms config and lease, or does not answer. Any other response ends
// the early forwarding.

import { isDeepStrictEqual } from 'node:util'
import { inOneLine } from '../../base/errors.ts'
import { silentLog } from '../../base/log.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { encapsulationOfLink } from '../../config/encapsulations.ts'
import { hasKey, subnetsInWords } from '../../model/lease/lease.ts'
import type { LocalNode } from '../backend/node.ts'
import { readPersistedLeases } from '../state/persisted-leases.ts'
import type { AgentOptions } from './agent-options.ts'
import { Forwarder, prepareBackend } from './forwarder.ts'
import { localNode } from './node-plan.ts'
import { usableLease } from './obtain-lease.ts'
import { persistedConfig } from './start-config.ts'
import { type PreviousRun, planOnHost, type StartPlan } from './start-plan.ts'

export class EarlyForwarding {
  readonly #options: AgentOptions
  /** An end waits for the beginning. */
  readonly #queue = new SerialQueue()
  #running: { readonly forwarder: Forwarder; readonly plan: StartPlan } | null = null

  constructor(options: AgentOptions) {
    this.#options = options
  }

  /** `null` while nothing is forwarded early. */
  get forwarder(): Forwarder | null {
    return this.#running?.forwarder ?? null
  }

  /** Never rejects: the rest of the start meets the same blocker, and reports it. */
  begin(previous: PreviousRun): Promise<void> {
    return this.#queue.run(() =>
      this.#begin(previous).catch((error: unknown) => {
        this.#options.log.debug(
          'forwarding-not-resumed',
          `cannot forward before the store answers: ${inOneLine(error)}`,
        )
      }),
    )
  }

  /** Ends the forwarding if the store's responses have led to another plan, or rule the persisted lease out. */
  async compare(plan: StartPlan): Promise<void> {
    const early = this.#running?.plan
    const isSame = isDeepStrictEqual([early?.backend, early?.node], [plan.backend, plan.node])
    if (!isSame || usableLease(plan, this.#options.store) === null) await this.end()
  }

  /** Hands the forwarder to the caller if it serves this node; otherwise ends it and returns `null`. */
  async take(node: LocalNode): Promise<Forwarder | null> {
    if (!isDeepStrictEqual(this.forwarder?.node, node)) await this.end()
    const { forwarder } = this
    this.#running = null
    return forwarder
  }

  /** Leaves the device as a stop does. Resolves when another backend can open it. */
  end(): Promise<void> {
    return this.#queue.run(async () => {
      const { forwarder } = this
      if (forwarder === null) return
      const { log } = this.#options
      this.#running = null
      forwarder.peers.close()
      await forwarder.backend.stop('keep').catch((error: unknown) => log.error('stop-failed', inOneLine(error)))
      log.info('early-forwarding-ended', 'stopped forwarding from the persisted lease')
    })
  }

  async #begin(previous: PreviousRun): Promise<void> {
    const options = this.#options
    const plan = await this.#plan(previous)
    const lease = plan === null ? null : usableLease(plan, this.#options.store)
    if (plan === null || lease === null || (await this.#hasKernelVtep(plan))) return
    const backend = await options.openBackend(plan.backend)
    if (backend.report().dataplane !== 'userspace') return
    try {
      await prepareBackend(backend, plan, options)
      const forwarder = await Forwarder.start(backend, localNode(plan.node, lease), plan, options)
      await forwarder.offer(readPersistedLeases(options.state, lease), lease, 'persisted leases')
      this.#running = { forwarder, plan }
    } catch (error) {
      await backend.stop('keep')
      throw error
    }
    const message = `forwarding from the persisted lease ${subnetsInWords(lease)} until the store answers`
    options.log.info('forwarding-resumed', message)
  }

  /** A kernel VTEP forwards without a daemon, and must stay if the store's config makes this start fail. */
  async #hasKernelVtep({ node }: StartPlan): Promise<boolean> {
    const { underlayWatch } = this.#options
    const links = await Promise.all(node.tunnels.map(({ deviceName }) => underlayWatch?.readLink(deviceName)))
    return links.some((link) => encapsulationOfLink(link?.linkinfo?.info_kind)?.engine != null)
  }

  /** Resolves with `null` where the daemon must not forward early, or need not. */
  async #plan(previous: PreviousRun): Promise<StartPlan | null> {
    const { inherited, unopenedBackend, clock } = this.#options
    const { persisted, published } = previous
    if (inherited !== undefined || unopenedBackend.dataplane !== 'userspace' || persisted === null) return null
    const { lease } = persisted
    const [subnet, ...others] = published
    const isInUse = subnet !== undefined && hasKey(lease, [subnet, ...others])
    const isExpired = lease.expiresAtMs !== null && lease.expiresAtMs <= clock.wallMs()
    const start = persistedConfig(persisted)
    if (!isInUse || isExpired || start === null) return null
    if (BACKENDS[start.backend.type].engine === null) return null
    // The plan that follows the store's response logs the same choices.
    return planOnHost(start, previous, { ...this.#options, log: silentLog })
  }
}
