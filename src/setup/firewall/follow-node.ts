// The loop of the firewall's service: it updates the rules after each change of what they depend on.

import type { Clock } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import { reconcile } from '../../base/reconciler.ts'
import type { ManagedFirewall } from './managed-firewall.ts'

/** A new peer waits this long for its rule. */
const POLL_MS = 1000
const RETRY_MS = 15_000
/** For what no cheap read shows, such as a new address behind the name of a member. */
const RECHECK_MS = 600_000

export interface RuleKeeper {
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly log: (line: string) => void
  /** Runs `work` while no command changes the host. @throws if one does */
  readonly exclusively: (work: () => Promise<void>) => Promise<void>
  /** Returns `null` once the operator has taken the firewall over. */
  readonly readFirewall: () => ManagedFirewall | null
  /** Resolves with a text that changes with all that the rules depend on. */
  readonly readInputs: () => Promise<string>
  readonly update: (firewall: ManagedFirewall) => Promise<unknown>
}

export function followNode(keeper: RuleKeeper): Promise<void> {
  const { clock, signal, log } = keeper
  let applied = { inputs: '', untilMs: 0 }
  let lastFailure = ''
  const check = async () => {
    let isWaitingForLock = false
    try {
      const chosen = keeper.readFirewall()
      if (chosen === null) return 'done'
      const inputs = `${chosen.changes?.count()} ${await keeper.readInputs()}`
      if (inputs === applied.inputs && clock.bootMs() <= applied.untilMs) return 'in-sync'
      isWaitingForLock = true
      await keeper.exclusively(async () => {
        isWaitingForLock = false
        // `leave` may have run since the first read.
        const firewall = keeper.readFirewall()
        if (firewall === null) return
        if (!(await firewall.isActive())) throw new Error(`${firewall.name} is not active`)
        await keeper.update(firewall)
      })
      applied = { inputs, untilMs: clock.bootMs() + RECHECK_MS }
      lastFailure = ''
      return 'in-sync'
    } catch (error) {
      if (isWaitingForLock) return 'retry'
      const failure = `cannot update the rules of the firewall yet: ${inOneLine(error)}`
      if (failure !== lastFailure) log(failure)
      lastFailure = failure
      return { retryInMs: RETRY_MS }
    }
  }
  return reconcile({ clock, signal, intervalMs: POLL_MS, check })
}
