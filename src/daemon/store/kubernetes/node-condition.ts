// The condition NetworkUnavailable of the own Node. While it is True, the cluster taints the Node and places no new pods there.
import { inOneLine } from '../../../base/errors.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import { sanitize } from '../../../base/text.ts'
import type { StoreOptions } from '../../../model/lease/lease-store.ts'
import { hasStatus } from './failure.ts'
import type { NodeApi } from './node-api.ts'

const TYPE = 'NetworkUnavailable'
/** With flannel's reason and message, for which tools wait. */
const UP = { status: 'False', reason: 'FlannelIsUp', message: 'Flannel is running on this node' }
const DOWN = { status: 'True', reason: 'FlannelIsDown' }
const MAX_MESSAGE_LENGTH = 500
/** Milliseconds between two attempts to set the condition. */
const RETRY_MS = 30_000

export interface NodeConditionOptions extends Pick<StoreOptions, 'clock' | 'log'> {
  readonly api: NodeApi
  readonly nodeName: () => Promise<string>
  /** Warns the operator once. */
  readonly notice: (message: string) => void
}

export class NodeCondition {
  readonly #options: NodeConditionOptions
  readonly #loop: Reconciler
  /** `null` before the first `publish` and after the stop. */
  #wanted: typeof UP | null = null

  constructor(options: NodeConditionOptions) {
    this.#options = options
    const check = () => this.#check()
    this.#loop = new Reconciler({ clock: options.clock, check, intervalMs: Number.POSITIVE_INFINITY })
  }

  /** `fault` is `null` for a node that forwards. Resolves after the first attempt; a failed one is repeated. */
  publish(fault: string | null): Promise<void> {
    this.#wanted = fault === null ? UP : { ...DOWN, message: sanitize(fault, MAX_MESSAGE_LENGTH) }
    return this.#loop.run()
  }

  /** Sets the condition again if it differs, as on a Node that was created again. */
  resync(): void {
    if (this.#wanted !== null) this.#loop.kick()
  }

  stop(): Promise<void> {
    this.#wanted = null
    return this.#loop.stop()
  }

  async #check(): Promise<CheckResult> {
    try {
      await this.#write()
    } catch (error) {
      if (this.#wanted === null || hasStatus(error, 404)) return 'in-sync'
      const message = `cannot set the node condition ${TYPE}, trying again: ${inOneLine(error)}`
      this.#options.log.warn('ready-unpublished', message)
      return { retryInMs: RETRY_MS }
    }
    return 'in-sync'
  }

  async #write(): Promise<void> {
    const { api, nodeName, clock, notice } = this.#options
    const node = await api.get(await nodeName())
    const wanted = this.#wanted
    if (node === null || wanted === null) return
    const present = node.status?.conditions?.find(({ type }) => type === TYPE)
    const isSameState = present?.status === wanted.status && present.reason === wanted.reason
    if (isSameState && (wanted === UP || present.message === wanted.message)) return
    const now = new Date(clock.wallMs()).toISOString().replace(/\.\d+/, '')
    const times = { lastHeartbeatTime: now, ...(isSameState ? {} : { lastTransitionTime: now }) }
    await api.patchStatus(node.metadata.name, { status: { conditions: [{ type: TYPE, ...wanted, ...times }] } })
    if (!present?.reason || [UP.reason, DOWN.reason].includes(present.reason)) return
    const before = sanitize(`${TYPE}=${present.status} (${present.reason})`)
    notice(`replaced the node condition ${before} of another program: --set-node-network-unavailable=false leaves it`)
  }
}
