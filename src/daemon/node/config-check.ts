// A node keeps the network config of its start: device, routes and pods depend on it. When the store holds another config
// later, or none, a condition says what has changed and what it takes to use it. The rollout may then apply it.
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { orNull } from '../../base/or-null.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { prefixed, type Remedy, remedyText, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import type { BackendType } from '../../config/backend-rows.ts'
import { type ConfigChange, changeInWords, configChanges, hasKeys, isSameConfig } from '../../config/config-changes.ts'
import { type ConfigOutcome, configDigest, STARTING } from '../../model/lease/config-outcome.ts'
import { withDeadline } from '../../model/lease/lease-store.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import { ConditionLog } from '../condition-log.ts'
import type { AgentOptions } from './agent-options.ts'
import { refusalOf } from './config-consent.ts'
import { decodeStartConfig, type StartConfig } from './start-config.ts'

const SUBJECT = 'network config'
/** Changes that are shown; the rest is counted. */
const MAX_CHANGES = 5
/** Characters of a published reason. */
const MAX_REASON_LENGTH = 500
/** Keys that decide the addresses or the MTU of pods. */
const AFFECTS_PODS = /^(?:enableipv[46]|(?:ipv6)?(?:network|subnet(?:len|min|max))|backend\.(?:type|mtu))$/i

export interface ConfigCheckOptions
  extends Pick<AgentOptions, 'store' | 'state' | 'clock' | 'log' | 'resyncMs' | 'rollout' | 'allowsExtension'> {
  /** The config that this node runs with. */
  readonly rawConfig: string
  /** The backend that this node takes if the store's config has no `Backend`. */
  readonly impliedBackend: BackendType
  /** No call is made to a store that the watch has lost. */
  readonly isReachable: () => boolean
  /** @throws FlanneletteError for a config that contradicts the node's addresses or subnets */
  readonly validate: (start: StartConfig) => void
  /** Called at each check with the backend of the store's config; `null` if that config is invalid. */
  readonly onStoredBackend: (backend: BackendConfig | null) => void
}

export class ConfigCheck {
  readonly #options: ConfigCheckOptions
  readonly #loop: Reconciler
  readonly #conditionLog: ConditionLog
  readonly #compare = memoizeLast(compareConfigs)
  readonly #backendOf = memoizeLast((rawConfig: string) =>
    orNull(() => decodeStartConfig(rawConfig, this.#options.impliedBackend).backend),
  )
  readonly #digestOfOwn: string
  /** The config in the store at the last check, with the `obstacle` of its comparison. */
  #stored: { readonly rawConfig: string; readonly obstacle: string } | null = null

  /** Starts the checks. */
  constructor(options: ConfigCheckOptions) {
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
    this.#digestOfOwn = configDigest(options.rawConfig)
    options.rollout?.watch(() => this.#publish())
    const { clock, resyncMs } = options
    this.#loop = new Reconciler({ clock, check: () => this.#check(), intervalMs: resyncMs, isAligned: true })
  }

  get conditions(): readonly Condition[] {
    return [...(this.#options.rollout?.conditions ?? []), ...this.#conditionLog.conditions]
  }

  resync(): void {
    this.#loop.kick()
  }

  stop(): void {
    void this.#loop.stop()
  }

  async #check(): Promise<CheckResult> {
    const { store, state, clock, isReachable, rollout } = this.#options
    if (!isReachable()) return 'in-sync'
    let stored: string
    try {
      stored = await withDeadline(clock, store.readNetworkConfig(), store.name)
    } catch (error) {
      // The watch reports a store that cannot be read.
      if (!(error instanceof FlanneletteError) || error.code !== 'config-missing') return 'in-sync'
      const remedy = `Write the config to the store again. The field "Config" in ${state.path}/lease.json has a copy.`
      this.#conditionLog.replace([condition('config-deleted', SUBJECT, { remedy })])
      return 'in-sync'
    }
    const { conditions, isFollowed, obstacle } = this.#compare(stored, rollout?.whyFailed(stored) ?? '', this.#options)
    this.#conditionLog.replace(conditions)
    this.#stored = { rawConfig: stored, obstacle }
    this.#options.onStoredBackend(this.#backendOf(stored))
    if (conditions.length === 0) rollout?.onStoreAgrees()
    else rollout?.dispatch({ type: 'store-differs', config: stored, mayApply: isFollowed })
    return 'in-sync'
  }

  #publish(): void {
    this.#options.store.publishOutcome?.(this.#outcome())
  }

  #outcome(): ConfigOutcome {
    const running = this.#digestOfOwn
    const state = this.#options.rollout?.current
    if (state?.state === 'trying') return STARTING
    if (this.#stored === null) return { running }
    const { rawConfig, obstacle } = this.#stored
    const hasFailed =
      (state?.state === 'rejected' || state?.state === 'rolled-back') && isSameConfig(state.config, rawConfig)
    const why = hasFailed ? state.reason : obstacle
    if (why === '') return { running }
    return { running, failed: { config: configDigest(rawConfig), why: sanitize(why, MAX_REASON_LENGTH) } }
  }
}

interface Comparison {
  readonly conditions: readonly Condition[]
  /** True if the node applies the stored config by itself. */
  readonly isFollowed: boolean
  /** Why the node cannot start with the stored config; empty if nothing is known against that. */
  readonly obstacle: string
}

function compareConfigs(stored: string, whyFailed: string, options: ConfigCheckOptions): Comparison {
  const { rawConfig, rollout, allowsExtension = false } = options
  const changed = configChanges(rawConfig, stored)
  if (changed.length === 0) return { conditions: [], isFollowed: false, obstacle: '' }
  const start = orNull(() => decodeStartConfig(stored, options.impliedBackend))
  const refusal = start && refusalOf(start, rawConfig, allowsExtension)
  if (refusal !== null) {
    const refused = condition('config-refused', SUBJECT, { cause: refusal.message, remedy: refusal.remedy })
    return { conditions: [refused], isFollowed: false, obstacle: inOneLine(refusal) }
  }
  const shown = changed.slice(0, MAX_CHANGES).map(changeInWords)
  if (changed.length > MAX_CHANGES) shown.push(`${changed.length - MAX_CHANGES} more`)
  const changes = hasKeys(stored) ? shown.join(', ') : 'the whole text'
  const why = validationError(stored, options) || whyFailed.replace(/[^.]$/, '$&.')
  const isFollowed = why === '' && rollout?.mayApply(stored) === true
  const remedy =
    why === ''
      ? howToApply(changed, isFollowed)
      : prefixed('Correct the config, because this node cannot start with it: ', why)
  return {
    conditions: [condition('config-changed', SUBJECT, { changes, remedy })],
    isFollowed,
    obstacle: remedyText(why),
  }
}

/** Returns an empty text for a valid config. The rollout asks `checkStart` whether that works on this host. */
function validationError(stored: string, { validate, impliedBackend }: ConfigCheckOptions): Remedy {
  try {
    validate(decodeStartConfig(stored, impliedBackend))
    return ''
  } catch (error) {
    if (error instanceof FlanneletteError) return steps(error.message, error.remedy)
    throw error
  }
}

function howToApply(changed: readonly ConfigChange[], isFollowed: boolean): string {
  if (isFollowed) return 'This node applies the new config by itself, as soon as the config can work on this host.'
  const affectsPods = changed.some(({ key }) => AFFECTS_PODS.test(key))
  const pods = affectsPods ? ', then recreate the pods where subnet.env has changed' : ''
  return `Restart the daemon on every node to apply the new config${pods}.`
}
