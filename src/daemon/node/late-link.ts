// Lets a start wait for an underlay interface that comes up late, as a VPN does at boot. The wait precedes the trial of a
// changed config, so that a late link causes no rollback.

import { formatAddress } from '../../../dataplane/index.ts'
import { delay } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { silentLog } from '../../base/log.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { DetachedError, type LastUnderlay } from '../../host/underlay/attachment.ts'
import { lastUnderlay } from '../../model/state/state-directory.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import type { AgentOptions } from './agent-options.ts'
import { persistedConfig } from './start-config.ts'
import { type PreviousRun, planOnHost } from './start-plan.ts'
import { faultOfUnderlay, withUnderlayFault } from './underlay-fault.ts'

/** Longest wait, milliseconds. Docker and the kubelet start after the daemon, and may be what brings the link up. */
export const LATE_LINK_LIMIT_MS = 60_000
const POLL_MS = 1000

export class LateLink {
  readonly #options: AgentOptions
  #conditions: readonly Condition[] = []

  constructor(options: AgentOptions) {
    this.#options = options
  }

  get conditions(): readonly Condition[] {
    return this.#conditions
  }

  /** Resolves when the start can go on, or at the signal. @throws DetachedError after {@link LATE_LINK_LIMIT_MS} */
  async wait(previous: PreviousRun, signal: AbortSignal): Promise<void> {
    const { clock, log, inherited, hasAddress = () => true } = this.#options
    if (previous.persisted === null || inherited !== undefined) return
    const last = lastUnderlay(previous.persisted)
    const address = formatAddress(last.address)
    if (hasAddress(address)) return
    let blocker = await this.#findBlocker(previous)
    if (blocker === null) return
    const name = last.attachment?.interface ?? 'its interface'
    const missing = [condition('underlay-missing', address, { interface: name, address })]
    log.warn('underlay-awaited', `waiting for the underlay: ${inOneLine(blocker)}`)
    const deadlineMs = clock.bootMs() + LATE_LINK_LIMIT_MS
    while (blocker !== null && !signal.aborted) {
      this.#conditions = withUnderlayFault(missing, await this.#readFault(last))
      if (clock.bootMs() >= deadlineMs) throw blocker
      await delay(clock, POLL_MS, signal)
      blocker = await this.#findBlocker(previous)
    }
    this.#conditions = []
  }

  async #readFault({ address, attachment }: LastUnderlay): Promise<HostFault | null> {
    const { underlayWatch } = this.#options
    if (attachment === undefined || underlayWatch === undefined) return null
    const name = attachment.interface
    return faultOfUnderlay(
      { name, addresses: [address] },
      [await underlayWatch.readLink(name)],
      underlayWatch.setupRole,
    )
  }

  async #findBlocker(previous: PreviousRun): Promise<DetachedError | null> {
    const start = previous.persisted && persistedConfig(previous.persisted)
    try {
      if (start !== null) await planOnHost(start, previous, { ...this.#options, log: silentLog })
      return null
    } catch (error) {
      // The rest of the start meets any other blocker again, and reports it.
      return error instanceof DetachedError ? error : null
    }
  }
}
