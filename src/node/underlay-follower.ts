// Follows the underlay at run time. The chosen interface is checked whenever the host changes, and every ten seconds. While
// the interface has its address the node does not move, even if the selection would now choose another interface. Once the
// address is gone the selection is made again; the node moves to a result that stays the same for five seconds. An address
// that returns within that time causes no move. A changed MTU is followed at once.
import { formatAddress, type UnderlayAddress } from '../../dataplane/index.ts'
import type { Clock } from '../base/clock.ts'
import { FlanneletteError, inOneLine } from '../base/errors.ts'
import type { Log } from '../base/log.ts'
import { Reconciler, type Watch } from '../base/reconciler.ts'
import type { LinkInfo } from '../host/ip.ts'
import { carries, type UnderlayInterface } from '../host/underlay-interface.ts'
import { ConditionLog } from '../status/condition-log.ts'
import { type Condition, condition } from '../status/conditions.ts'
import { publicAddressFlag } from './own-addresses.ts'

/** How long a new address must stay before a lease is written for it, milliseconds. */
const SETTLE_MS = 5000
/** Longest time between two checks, milliseconds. */
const CHECK_MS = 10_000
/** Shortest time between two checks, milliseconds. */
const REST_MS = 500
/** Interval while no interface is usable, milliseconds: the watch does not report a new default route. */
const SEARCH_MS = 1000

export interface UnderlayWatch {
  /** Calls `kick` when links or addresses may have changed. */
  readonly watch: (kick: () => void) => Watch
  /** The interface as it is now, `null` when it is gone. */
  readonly readLink: (name: string) => Promise<LinkInfo | null>
}

export interface UnderlayFollowerOptions extends UnderlayWatch {
  readonly clock: Clock
  readonly log: Log
  readonly select: () => Promise<UnderlayInterface>
  /** Public addresses of the interface that the operator has fixed: they are not replaced. */
  readonly fixed: readonly UnderlayAddress[]
  /** Moves the node to another address. @throws FlanneletteError when that fails */
  readonly move: (to: UnderlayInterface) => Promise<void>
  /** Called when the MTU of the interface changed, in bytes; called again after a failure. */
  readonly onMtu: (mtuBytes: number) => Promise<void>
}

export class UnderlayFollower {
  readonly #options: UnderlayFollowerOptions
  #current: UnderlayInterface
  /** The selected underlay, and the boot time since which it is selected. */
  #next: { readonly to: UnderlayInterface; readonly sinceMs: number } | null = null
  #mtuBytes: number
  /** Addresses to which peers send and which the interface lacks, until the node has moved. */
  #missing: readonly Condition[] = []
  /** Set while the missing address is one that the operator has fixed. */
  #fixed: Condition | null = null
  /** Set while checks fail. */
  #unfollowed: Condition | null = null
  readonly #conditionLog: ConditionLog
  readonly #loop: Reconciler
  #isStopped = false

  constructor(current: UnderlayInterface, options: UnderlayFollowerOptions) {
    this.#current = current
    this.#mtuBytes = current.mtuBytes
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
    const { clock, watch } = options
    this.#loop = new Reconciler({ clock, watch, check: () => this.#check(), intervalMs: CHECK_MS, restMs: REST_MS })
  }

  get conditions(): readonly Condition[] {
    return [...this.#missing, this.#fixed, this.#unfollowed].filter((one) => one !== null)
  }

  stop(): void {
    this.#isStopped = true
    void this.#loop.stop()
  }

  /** Resolves with the milliseconds until the next check. */
  async #check(): Promise<number> {
    let delayMs = CHECK_MS
    try {
      delayMs = await this.#follow()
      this.#unfollowed = null
    } catch (error) {
      const cause = inOneLine(error)
      this.#unfollowed = condition('underlay-unfollowed', this.#current.name, { cause })
    }
    this.#conditionLog.replace(this.conditions)
    return delayMs
  }

  /** Compares the interface with the present underlay, and moves if it is time to. Resolves as #check. */
  async #follow(): Promise<number> {
    const { clock, readLink } = this.#options
    const link = await readLink(this.#current.name)
    this.#missing = missingFrom(this.#current, link)
    this.#fixed = null
    if (link !== null && this.#missing.length === 0) {
      this.#next = null
      await this.#compareMtu(link.mtu)
      return CHECK_MS
    }
    const lost = this.#options.fixed.find((address) => link === null || !carries(link, address))
    if (lost !== undefined) {
      this.#fixed = condition('underlay-fixed', formatAddress(lost), { flag: publicAddressFlag(lost) })
    }
    this.#conditionLog.replace(this.conditions)
    const to = lost === undefined ? await this.#select() : null
    if (to === null) {
      this.#next = null
      return lost === undefined ? SEARCH_MS : CHECK_MS
    }
    if (this.#next === null || !isSameUnderlay(this.#next.to, to)) this.#next = { to, sinceMs: clock.bootMs() }
    const leftMs = this.#next.sinceMs + SETTLE_MS - clock.bootMs()
    if (leftMs > 0) return leftMs
    await this.#move(to)
    return CHECK_MS
  }

  /** The underlay that is selected now; `null` for the current one or none. */
  async #select(): Promise<UnderlayInterface | null> {
    try {
      const to = await this.#options.select()
      return isSameUnderlay(to, this.#current) ? null : to
    } catch (error) {
      if (error instanceof FlanneletteError && error.code === 'interface-unsuitable') return null
      throw error
    }
  }

  async #move(to: UnderlayInterface): Promise<void> {
    if (this.#isStopped) return
    const from = this.#current
    await this.#options.move(to)
    this.#current = to
    this.#missing = []
    this.#next = null
    const words = `the underlay is ${describeUnderlay(to)} now, it was ${describeUnderlay(from)}`
    this.#options.log.info('underlay-moved', words, { how: to.how })
    await this.#compareMtu(to.mtuBytes)
  }

  async #compareMtu(mtuBytes: number): Promise<void> {
    if (mtuBytes === this.#mtuBytes || this.#isStopped) return
    await this.#options.onMtu(mtuBytes)
    this.#mtuBytes = mtuBytes
  }
}

function describeUnderlay({ name, addresses }: UnderlayInterface): string {
  return `${addresses.map(formatAddress).join(' and ')} on ${name}`
}

function isSameUnderlay(one: UnderlayInterface, other: UnderlayInterface): boolean {
  return one.name === other.name && one.addresses.join() === other.addresses.join()
}

function missingFrom({ name, addresses }: UnderlayInterface, link: LinkInfo | null): Condition[] {
  const missing = addresses.filter((address) => link === null || !carries(link, address)).map(formatAddress)
  return missing.map((address) => condition('underlay-missing', address, { interface: name, address }))
}
