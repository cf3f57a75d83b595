// The network config is read once, at the start: device, routes and pods depend on it until a restart. When the store holds
// another config later, or none, a condition says what has changed and what it takes to use it.
import { FlanneletteError } from '../../base/errors.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { maskSecrets } from '../../base/secrets.ts'
import { sanitize } from '../../base/text.ts'
import { type JsonNode, parseJson, toPlain } from '../../config/json-document.ts'
import { withDeadline } from '../../model/lease/lease-store.ts'
import { ConditionLog } from '../../model/status/condition-log.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import type { AgentOptions } from './agent-options.ts'

const SUBJECT = 'network config'
/** Changes that are shown; the rest is counted. */
const MOST_CHANGES = 5
/** Keys that decide the addresses or the MTU of pods. */
const AFFECTS_PODS = /^(?:enableipv[46]|(?:ipv6)?(?:network|subnet(?:len|min|max))|backend\.(?:type|mtu))$/i

export interface ConfigCheckOptions
  extends Pick<AgentOptions, 'store' | 'state' | 'clock' | 'log' | 'resyncMs' | 'wayBack'> {
  /** The config that this node runs with. */
  readonly rawConfig: string
  /** No call is made to a store that the watch has lost. */
  readonly isReachable: () => boolean
  /** Why this node could not start with such a config; empty when it could. */
  readonly whyNotStart: (rawConfig: string) => string
}

export class ConfigCheck {
  readonly #options: ConfigCheckOptions
  readonly #loop: Reconciler
  readonly #conditionLog: ConditionLog
  readonly #compare = memoizeLast(compareConfigs)
  #conditions: readonly Condition[] = []

  /** Starts the checks. */
  constructor(options: ConfigCheckOptions) {
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
    const { clock, resyncMs } = options
    this.#loop = new Reconciler({ clock, check: () => this.#check(), intervalMs: resyncMs, isAligned: true })
  }

  get conditions(): readonly Condition[] {
    return [...(this.#options.wayBack?.conditions ?? []), ...this.#conditions]
  }

  resync(): void {
    this.#loop.kick()
  }

  stop(): void {
    void this.#loop.stop()
  }

  async #check(): Promise<CheckResult> {
    const { store, state, clock, isReachable, wayBack } = this.#options
    if (!isReachable()) return 'in-sync'
    try {
      this.#conditions = this.#compare(await withDeadline(clock, store.readNetworkConfig(), store.name), this.#options)
      if (this.#conditions.length === 0) wayBack?.onConfigInStore()
    } catch (error) {
      // The watch reports a store that cannot be read.
      if (!(error instanceof FlanneletteError) || error.code !== 'config-missing') return 'in-sync'
      const remedy = `write it again: "Config" in ${state.path}/lease.json has its text`
      this.#conditions = [condition('config-deleted', SUBJECT, { remedy })]
    }
    this.#conditionLog.replace(this.#conditions)
    return 'in-sync'
  }
}

function compareConfigs(stored: string, { rawConfig, whyNotStart, wayBack }: ConfigCheckOptions): readonly Condition[] {
  const before = fieldsOf(rawConfig)
  const after = fieldsOf(stored)
  const changed = [...new Map([...after, ...before])].filter(
    ([key]) => before.get(key)?.value !== after.get(key)?.value,
  )
  if (changed.length === 0) return []
  const shown = changed.slice(0, MOST_CHANGES).map(([key, { name }]) => {
    return `${sanitize(name, 40)}: ${shownValue(before.get(key))} → ${shownValue(after.get(key))}`
  })
  if (changed.length > MOST_CHANGES) shown.push(`${changed.length - MOST_CHANGES} more`)
  const changes = after.size === 0 ? 'the whole text' : shown.join(', ')
  const why = whyNotStart(stored) || (wayBack?.whyFailed(stored) ?? '')
  const pods = changed.some(([key]) => AFFECTS_PODS.test(key))
    ? ', then recreate the pods where subnet.env has changed'
    : ''
  const remedy =
    why === '' ? `restart the daemon of every node to use it${pods}` : `this node cannot start with it: ${why}`
  return [condition('config-changed', SUBJECT, { changes, remedy })]
}

interface ConfigField {
  /** As it is spelt: `Backend.VNI`. */
  readonly name: string
  /** As compact JSON. */
  readonly value: string
}

/** The fields by their names in lower case, which is how they are matched; none of a text that is not a JSON object. */
function fieldsOf(text: string): ReadonlyMap<string, ConfigField> {
  try {
    return new Map(fieldsIn(parseJson(text), '').map((field) => [field.name.toLowerCase(), field]))
  } catch {
    return new Map()
  }
}

function fieldsIn(node: JsonNode, within: string): ConfigField[] {
  if (node.kind !== 'object') return []
  return node.members.flatMap(({ key, value }) => {
    if (value.kind === 'object' && within === '') return fieldsIn(value, `${key}.`)
    return [{ name: within + key, value: JSON.stringify(toPlain(value)) }]
  })
}

/** The name decides whether a value is a secret, such as the PSK of another backend. */
function shownValue(field: ConfigField | undefined): string {
  if (field === undefined) return 'not set'
  const label = `${field.name.slice(-40)}=`
  return sanitize(maskSecrets(label + field.value.slice(0, 1000)).slice(label.length))
}
