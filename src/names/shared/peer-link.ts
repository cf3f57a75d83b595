// Keeps the list of one peer's shared names current, and tells the peer when this host's list has changed.
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { type DecodedPacket, decode } from 'dns-packet'
import type { Prefix } from '../../../dataplane/index.ts'
import { systemClock } from '../../base/clock.ts'
import { orNull } from '../../base/or-null.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS } from '../../base/reconciler.ts'
import { CODES, headerOf, newQuery } from '../dns-message.ts'
import { exchangeOverTcp, exchangeOverUdp } from '../dns-transport.ts'
import {
  type Claims,
  formatListQuestion,
  type ListResponse,
  listResponseIn,
  type NameList,
  NO_VERSION,
  parseList,
} from './name-list.ts'

const CHECKS = { retryMs: 1000, intervalMs: 60_000, idleMs: SAFETY_CHECK_MS }
/** A watched peer is asked this often. */
const WATCH_MS = { responding: 2000, silent: 500 }
/** A peer that has yet to read a new claim of this host is asked this often. */
const OBJECTION_CHECK_MS = 250
/** The addresses of a peer's containers are used for this time after a question, and until the next question has failed. */
const TRUST_MS = 6000
/** When a question is sent, and when its response no longer counts. */
const SEND_AT_MS = [0, 400, 1000, 2000]
const RESPONSE_LIMIT_MS = 3000

export interface LinkOwner {
  /** The address of this host's name server. A direct route would otherwise use one that the peer's firewall does not know. */
  readonly source: string
  readonly ownVersion: () => string
  readonly awaitsObjection: (peer: PeerLink) => boolean
  /** Is called after each question. @param isChanged false if the response has only confirmed what was known */
  readonly onAsked: (isChanged: boolean) => void
}

export class PeerLink {
  readonly address: string
  readonly subnet: Prefix
  list: NameList
  /** `null` until it has been asked. */
  responds: boolean | null = null
  /** True while the addresses in the list may be used. */
  isTrusted = false
  /** When the last question that has ended was sent. */
  askedAtMs = Number.NEGATIVE_INFINITY
  /** When the last question was sent whose response took this host's list into account. */
  confirmedAtMs = Number.NEGATIVE_INFINITY
  /** The version of the peer's list that this host's list takes into account. */
  considered = NO_VERSION
  readonly #owner: LinkOwner
  readonly #checks = new Reconciler({ ...CHECKS, clock: systemClock(), check: () => this.#check() })
  #trustedUntilMs = Number.NEGATIVE_INFINITY
  #applied = NO_VERSION
  #isWatched = false
  #hasRoute = true

  /** @param claims those that were stored */
  constructor(address: string, subnet: Prefix, claims: Claims, owner: LinkOwner) {
    this.address = address
    this.subnet = subnet
    this.list = { version: NO_VERSION, claims, owners: new Map() }
    this.#owner = owner
  }

  ask(): void {
    this.#checks.kick()
  }

  stop(): void {
    void this.#checks.stop()
  }

  /** A question to a host without a route is not sent: the tunnel would drop it, and `doctor` would blame the pods. */
  setRoute(hasRoute: boolean): void {
    if (hasRoute && !this.#hasRoute) this.ask()
    this.#hasRoute = hasRoute
  }

  /** A peer is watched while a stable address of this host leads to it. */
  watch(isWatched: boolean): void {
    if (isWatched && !this.#isWatched) this.ask()
    if (!isWatched) this.isTrusted = false
    this.#isWatched = isWatched
  }

  /** The peer holds connections back until it hears that the rules of this host follow its list. */
  noteApplied(version: string): void {
    if (version !== this.#applied && this.#isWatched) this.ask()
    this.#applied = version
  }

  /** Notes that another host knows this one as the owner of a name. The next list of the peer replaces that. */
  noteHeld(label: string): void {
    const claims = new Map(this.list.claims).set(label, { isHeld: true, addresses: [] })
    this.list = { ...this.list, version: NO_VERSION, claims }
  }

  async #check(): Promise<CheckResult> {
    const before = { list: this.list, responds: this.responds, isTrusted: this.isTrusted }
    const startMs = performance.now()
    const isWatching = this.#isWatched
    const applied = this.list.version === NO_VERSION ? NO_VERSION : this.#applied
    const response = await this.#read(formatListQuestion({ applied, own: this.#owner.ownVersion(), isWatching }))
    const list = response && (response.data === null ? this.list : parseList(response.data, this.subnet))
    this.askedAtMs = startMs
    this.responds = list !== null
    this.list = list ?? this.list
    if (list !== null && response?.isConfirmed) this.confirmedAtMs = startMs
    if (list !== null && isWatching) this.#trustedUntilMs = startMs + TRUST_MS
    this.isTrusted = this.#isWatched && performance.now() < this.#trustedUntilMs
    const isSame = before.list === this.list && before.responds === this.responds && before.isTrusted === this.isTrusted
    this.#owner.onAsked(!isSame)
    if (this.responds && this.#owner.awaitsObjection(this)) return { retryInMs: OBJECTION_CHECK_MS }
    if (this.#isWatched) return { retryInMs: this.isTrusted && !this.responds ? WATCH_MS.silent : WATCH_MS.responding }
    return this.responds ? 'in-sync' : 'retry'
  }

  /** Resolves with `null` if the peer is silent, or its name server has no list. */
  async #read(question: string): Promise<ListResponse | null> {
    const query = newQuery(question, 'NULL')
    const { source } = this.#owner
    const done = new AbortController()
    const { signal } = done
    const limit = setTimeout(() => done.abort(), RESPONSE_LIMIT_MS).unref()
    const sendAfter = async (delayMs: number): Promise<Buffer | null> => {
      if (delayMs > 0) await pause(delayMs, null, { signal, ref: false })
      if (this.#hasRoute) return exchangeOverUdp(query, this.address, signal, source)
      return once(signal, 'abort').then(() => null)
    }
    let response = decoded(await Promise.race(SEND_AT_MS.map(sendAfter)).catch(() => null))
    if (response?.flag_tc) response = decoded(await exchangeOverTcp(query, this.address, signal, source))
    clearTimeout(limit)
    done.abort()
    return response === null || response.flag_tc ? null : listResponseIn(response.answers ?? [])
  }
}

/** Another DNS server may have the port while the peer's name service is stopped, and its response lacks authority. */
function decoded(response: Buffer | null): DecodedPacket | null {
  const packet = response !== null && headerOf(response).code === CODES.ok ? orNull(() => decode(response)) : null
  return packet?.flag_aa ? packet : null
}
