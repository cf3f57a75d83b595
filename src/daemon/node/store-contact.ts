// Whether the store answers, and why not: for the report, the conditions and the log of a node.
import { type FlanneletteError, inOneLine } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import { InvitationEndedError } from '../../model/lease/invitation-ended.ts'
import type { LeaseStore, OnStore } from '../../model/lease/lease-store.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import { localStoreNote } from '../../model/status/local-store.ts'
import type { StoreReport } from './node-report.ts'

export class StoreContact {
  readonly #store: LeaseStore
  readonly #log: Log
  #isReachable = false
  #error: FlanneletteError | null = null

  constructor(store: LeaseStore, log: Log) {
    this.#store = store
    this.#log = log
  }

  /** For the calls of a start, which logs what it waits for. */
  readonly onCall: OnStore = (isReachable, error) => {
    this.#isReachable = isReachable
    this.#error = error
  }

  /** For the watch of a node that forwards. */
  readonly onWatch: OnStore = (isReachable, error) => {
    this.onCall(isReachable, error)
    const { name } = this.#store
    const note = localStoreNote(name)
    if (error === null) this.#log.info('store-connected', `store ${name} answers${note === null ? '' : ` (${note})`}`)
    else this.#log.warn('store-disconnected', `forwarding continues without the store: ${inOneLine(error)}`)
  }

  report(): StoreReport {
    const { name, client, learnedEndpoint, hostNames } = this.#store
    const why = this.#error?.message ?? (this.#isReachable ? '' : 'not asked yet')
    return { name, client, isReachable: this.#isReachable, why, learnedEndpoint, hostNames }
  }

  conditions(hasLease: boolean): readonly Condition[] {
    const { name, isReachable, why: cause } = this.report()
    const data = { cause, remedy: this.#error?.remedy || null }
    if (!hasLease) return cause === '' ? [] : [condition('store-waiting', name, data)]
    const { keepsKey, hasGoneBack } = this.#store
    const restored: Condition[] = keepsKey ? [condition('config-restored', 'network config', {})] : []
    if (hasGoneBack) restored.push(condition('store-went-back', name, {}))
    if (isReachable) return restored
    if (this.#error instanceof InvitationEndedError) return [condition('node-removed', this.#error.hostName, {})]
    const code = this.#error?.code === 'store-refused' ? 'store-refused' : 'store-unreachable'
    return [condition(code, name, data), ...restored]
  }
}
