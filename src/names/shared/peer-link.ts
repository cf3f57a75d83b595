// Keeps the claims of one peer current, and tells the peer when this host's list has changed.
import { once } from 'node:events'
import type { Prefix } from '../../../dataplane/index.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS } from '../../base/reconciler.ts'
import { type Claim, HEARSAY, MAX_NAMES } from './claim.ts'
import { type ListPage, type ListQuestion, type ListResponse, NO_VERSION, parsePage } from './list-messages.ts'
import type { NameTable } from './name-table.ts'
import type { OwnList } from './own-list.ts'

const CHECKS = { retryMs: 1000, intervalMs: 60_000, idleMs: SAFETY_CHECK_MS }
/** The addresses of a peer's containers are used for this time after a question. 0.12.0 holds connections back for only 10 s. */
const TRUST_MS = { usual: 15_000, ofOldPeer: 9000 }
const QUESTIONS_PER_TRUST = 3
/** A silent peer with running containers is asked this often. */
const SILENT_MS = { trusted: 500, untrusted: 2000 }
/** A peer that has yet to confirm a claim is asked again after half the age of that claim, within these limits. */
const CONFIRMATION_MS = { least: 250, most: 5000 }
const RESPONSE_LIMIT_MS = 3000
/** Of one reading. A page of the longest claims has about ten. */
const MAX_PAGES = MAX_NAMES / 5

/** Resolves with `null` if the peer has no list, or when the signal aborts. */
export type AskPeer = (address: string, question: ListQuestion, signal: AbortSignal) => Promise<ListResponse | null>

export interface LinkOwner {
  readonly clock: Clock
  readonly ask: AskPeer
  readonly table: NameTable
  readonly list: OwnList
  /** True if this host translates stable addresses. */
  readonly isWatching: () => boolean
  /** See `OwnClaims`. */
  readonly unconfirmedSinceMs: (peer: PeerLink) => number | null
  readonly onTrustChange: (peer: PeerLink) => void
  /** Is called after each question. */
  readonly onAsked: () => void
}

interface Reading {
  /** Has the claims of all pages; `null` if nothing has changed. */
  readonly page: ListPage | null
  readonly isConfirmed: boolean
}

export class PeerLink {
  readonly address: string
  readonly subnet: Prefix
  /** `null` until it has been asked. */
  responds: boolean | null = null
  /** True while the addresses in its claims may be used. */
  isTrusted = false
  /** The version of its list that the table has. */
  version = NO_VERSION
  /** See `ListPage`. */
  owners: ListPage['owners'] = new Map()
  /** The serial number that this host's list had at the last question that has ended. */
  askedSerial = -1
  /** The same at the last question whose response took that list into account. */
  confirmedSerial = -1
  /** This host's wall clock minus the peer's, or a little less; `null` if that is not known. */
  clockOffsetMs: number | null = null
  readonly #owner: LinkOwner
  readonly #checks: Reconciler
  #distrust: Timer | undefined
  #watchedUntilMs = 0
  #applied = NO_VERSION
  /** True if the peer may hold connections back until it hears which version is applied. */
  #hasWithdrawn = false
  #hasRoute = true
  #isStopped = false

  constructor(address: string, subnet: Prefix, owner: LinkOwner) {
    this.address = address
    this.subnet = subnet
    this.#owner = owner
    this.#checks = new Reconciler({ ...CHECKS, clock: owner.clock, check: () => this.#check() })
  }

  get #trustMs(): number {
    return this.clockOffsetMs === null ? TRUST_MS.ofOldPeer : TRUST_MS.usual
  }

  ask(): void {
    this.#checks.kick()
  }

  stop(): void {
    this.#isStopped = true
    this.#distrust?.cancel()
    void this.#checks.stop()
  }

  /** A question to a host without a route is not sent: the tunnel would drop it, and `doctor` would blame the pods. */
  setRoute(hasRoute: boolean): void {
    if (hasRoute && !this.#hasRoute) this.ask()
    this.#hasRoute = hasRoute
  }

  /** Notes that the rules of this host follow this version of the peer's list. */
  noteApplied(version: string): void {
    if (version !== this.#applied && this.#hasWithdrawn) this.ask()
    if (version === this.version) this.#hasWithdrawn = false
    this.#applied = version
  }

  /** Notes that another host knows this one as the owner of a name. The next list of the peer replaces that. */
  noteHeld(label: string): void {
    this.#owner.table.set(this.address, label, HEARSAY)
    this.version = NO_VERSION
    this.confirmedSerial = -1
  }

  async #check(): Promise<CheckResult> {
    const { clock, list, table, isWatching, onAsked } = this.#owner
    const asked = { atMs: clock.bootMs(), wallMs: clock.wallMs(), serial: list.serial, known: this.version }
    const hadAddresses = table.hasRunningContainers(this.address)
    const reading = await this.#read()
    if (this.#isStopped) return 'in-sync'
    // Hearsay has arrived meanwhile, and only a whole list replaces it.
    if (reading !== null && asked.known !== this.version) return { retryInMs: 0 }
    this.askedSerial = asked.serial
    this.responds = reading !== null
    if (reading !== null) {
      this.owners = reading.page?.owners ?? (this.clockOffsetMs === null ? this.owners : new Map())
      if (reading.page !== null) this.#apply(reading.page, asked.wallMs)
      if (reading.isConfirmed) this.confirmedSerial = asked.serial
      this.#trustUntil(asked.atMs + this.#trustMs)
    }
    onAsked()
    // A service that stops withdraws its addresses first, and only a further question tells that from stopped containers.
    if (hadAddresses || table.hasRunningContainers(this.address)) this.#watchedUntilMs = asked.atMs + this.#trustMs
    return this.#nextQuestion(isWatching() && clock.bootMs() < this.#watchedUntilMs)
  }

  #nextQuestion(isWatched: boolean): CheckResult {
    if (!this.responds) return isWatched ? { retryInMs: SILENT_MS[this.isTrusted ? 'trusted' : 'untrusted'] } : 'retry'
    const sinceMs = this.#owner.unconfirmedSinceMs(this)
    if (sinceMs === null && !isWatched) return 'in-sync'
    const halfAgeMs = sinceMs === null ? Number.POSITIVE_INFINITY : (this.#owner.clock.bootMs() - sinceMs) / 2
    const delayMs = Math.min(halfAgeMs, CONFIRMATION_MS.most, this.#trustMs / QUESTIONS_PER_TRUST)
    return { retryInMs: Math.max(delayMs, CONFIRMATION_MS.least) }
  }

  #apply({ version, claims, isChange, nowMs }: ListPage, askedAtWallMs: number): void {
    const { table } = this.#owner
    if (!isChange) {
      table.keepOnly(this.address, claims)
      this.confirmedSerial = -1
      this.#hasWithdrawn = true
    }
    const isEnded = ([, { state }]: [string, Claim]) => Number(state === 'ended')
    // The ended ones make room for the others.
    for (const [label, claim] of [...claims].sort((first, second) => isEnded(second) - isEnded(first))) {
      const before = table.claimsOf(this.address).get(label)
      this.#hasWithdrawn ||= before?.addresses.some((address) => !claim.addresses.includes(address)) ?? false
      table.set(this.address, label, claim)
    }
    // A whole list has only what the peer needs, and this host may have yet to read the container that it bars.
    if (isChange) table.forgetOldEnds(this.address)
    this.version = version
    this.clockOffsetMs = nowMs === null ? null : askedAtWallMs - nowMs
  }

  #trustUntil(untilMs: number): void {
    const { clock, onTrustChange } = this.#owner
    const setTrust = (isTrusted: boolean): void => {
      if (isTrusted === this.isTrusted) return
      this.isTrusted = isTrusted
      onTrustChange(this)
    }
    this.#distrust?.cancel()
    setTrust(clock.bootMs() < untilMs)
    this.#distrust = clock.after(untilMs - clock.bootMs(), () => setTrust(false))
  }

  /** Reads all pages before any counts, so that no name seems free for a moment. Resolves with `null` if the peer is silent. */
  async #read(): Promise<Reading | null> {
    let claims = new Map<string, Claim>()
    let [known, isChange] = [this.version, true]
    for (let count = 0; count < MAX_PAGES && claims.size <= 3 * MAX_NAMES; count++) {
      const response = await this.#exchange(known)
      if (response?.data === null) return { page: null, isConfirmed: response.isConfirmed }
      const page = response && parsePage(response.data, this.subnet)
      if (page === null) return null
      if (!page.isChange) [claims, isChange] = [new Map(), false]
      for (const [label, claim] of page.claims) claims.set(label, claim)
      if (!page.hasMore) return { page: { ...page, claims, isChange }, isConfirmed: response!.isConfirmed }
      known = page.version
    }
    return null
  }

  async #exchange(known: string): Promise<ListResponse | null> {
    const { clock, ask, list, isWatching } = this.#owner
    const applied = this.version === NO_VERSION ? NO_VERSION : this.#applied
    const done = new AbortController()
    const limit = clock.after(RESPONSE_LIMIT_MS, () => done.abort())
    const response = await (this.#hasRoute
      ? ask(this.address, { known, applied, own: list.version, isWatching: isWatching() }, done.signal)
      : once(done.signal, 'abort').then(() => null))
    limit.cancel()
    done.abort()
    return response
  }
}
