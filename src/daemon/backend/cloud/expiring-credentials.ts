// Credentials that a metadata service issues for a limited time: kept until shortly before their end.
import type { Clock } from '../../../base/clock.ts'
import { failedWith } from './cloud-client.ts'

/** Both clouds offer new credentials five minutes before the end of the old ones, at the latest. */
const RENEW_MARGIN_MS = 4 * 60_000

export interface IssuedCredentials<Value> {
  readonly value: Value
  /** Milliseconds from now for which they are valid. */
  readonly lifetimeMs: number
}

export class ExpiringCredentials<Value> {
  readonly #clock: Clock
  readonly #issue: () => Promise<IssuedCredentials<Value>>
  #known: { readonly value: Value; readonly endsAtBootMs: number } | null = null

  constructor(clock: Clock, issue: () => Promise<IssuedCredentials<Value>>) {
    this.#clock = clock
    this.#issue = issue
  }

  /** Makes a call; once more with new credentials if the cloud refuses the known ones before their time. */
  async use<Result>(call: (credentials: Value) => Promise<Result>): Promise<Result> {
    const credentials = await this.#current()
    try {
      return await call(credentials)
    } catch (error) {
      if (!failedWith(error, 'cloud-credentials-unusable')) throw error
      this.#known = null
      return call(await this.#current())
    }
  }

  /** Credentials that are still valid bridge an outage of the metadata service. */
  async #current(): Promise<Value> {
    const known = this.#known
    const nowMs = this.#clock.bootMs()
    if (known !== null && nowMs < known.endsAtBootMs - RENEW_MARGIN_MS) return known.value
    try {
      const { value, lifetimeMs } = await this.#issue()
      this.#known = { value, endsAtBootMs: nowMs + lifetimeMs }
      return value
    } catch (error) {
      if (known === null || this.#clock.bootMs() >= known.endsAtBootMs) throw error
      return known.value
    }
  }
}
