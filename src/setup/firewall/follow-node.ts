// The loop of the firewall's service: it updates the rules at its start, and after each request.

import type { Clock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { reconcile, type Watch } from '../../base/reconciler.ts'
import type { ManagedFirewall } from './managed-firewall.ts'

/** The interval only bounds the harm of a watch that is silent. */
const CHECKS = { intervalMs: 5000, restMs: 1000 }
const RETRY_MS = 15_000

export interface RuleKeeper {
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly log: (line: string) => void
  /** Runs `work` while no command changes the host. @throws if one does */
  readonly exclusively: (work: () => Promise<void>) => Promise<void>
  /** Returns `null` once the operator has taken the firewall over. */
  readonly readFirewall: () => ManagedFirewall | null
  readonly watch: (kick: () => void) => Watch
  readonly takeRequest: () => boolean
  readonly update: (firewall: ManagedFirewall) => Promise<unknown>
  /** Prepares for the next request. Resolves with true if that will start the service again, so that it may exit. */
  readonly standBy: (firewall: ManagedFirewall) => Promise<boolean>
}

export function followNode(keeper: RuleKeeper): Promise<void> {
  const { clock, signal, log, watch } = keeper
  let isDue = true
  let lastFailure = ''
  const check = async () => {
    let isWaitingForLock = false
    let mayExit = true
    try {
      if (keeper.takeRequest()) isDue = true
      if (keeper.readFirewall() === null) return 'done'
      if (!isDue) return 'in-sync'
      isWaitingForLock = true
      await keeper.exclusively(async () => {
        isWaitingForLock = false
        // `leave` may have run since the first read.
        const firewall = keeper.readFirewall()
        if (firewall === null) return
        if (!(await firewall.isActive())) throw new Error(`${firewall.name} is not active`)
        await keeper.update(firewall)
        mayExit = await keeper.standBy(firewall)
      })
      isDue = keeper.takeRequest()
      lastFailure = ''
      if (isDue) return { retryInMs: CHECKS.restMs }
      return mayExit ? 'done' : 'in-sync'
    } catch (error) {
      if (isWaitingForLock) return { retryInMs: CHECKS.restMs }
      const failure = `cannot update the rules of the firewall yet: ${inOneLine(error)}`
      if (failure !== lastFailure) log(failure)
      lastFailure = failure
      return { retryInMs: RETRY_MS }
    }
  }
  return reconcile({ ...CHECKS, clock, signal, watch, check })
}
