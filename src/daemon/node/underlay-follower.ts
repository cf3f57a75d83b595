// Follows the underlay at run time. The chosen interface is checked whenever a link or an address changes. While
// the interface has its address the node does not move, even if the selection would now choose another interface. Once the
// address is gone the selection is made again; the node moves to a result that stays the same for five seconds. An address
// that returns within that time causes no move. A changed MTU is followed at once, and so is an address that is on another
// interface now: the lease stays as it is. A virtual IP or a backup uplink to which the node had to move is left when a better
// address appears.

import { formatAddress, type UnderlayAddress } from '../../../dataplane/index.ts'
import type { Clock } from '../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS, type Watch } from '../../base/reconciler.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { MOVE_DELAY_MS } from '../../host/underlay/address-cases.ts'
import { addressOf, carries, looksVirtual, usableAddresses } from '../../host/underlay/addresses.ts'
import type { LastUnderlay } from '../../host/underlay/attachment.ts'
import { publicAddressFlag, type UnderlayInterface } from '../../host/underlay/choice.ts'
import { hasCarrier, vrfOf } from '../../host/underlay/topology.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import type { SetupRole } from '../../model/status/setup-role.ts'
import { ConditionLog } from '../condition-log.ts'
import { faultOfUnderlay } from './underlay-fault.ts'

/** Interval after a failure, and while the choice depends on routes, which the watch does not report; milliseconds. */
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
  /** Selects the commands in a remedy. Default: neither `init` nor `join` has made the node. */
  readonly setupRole?: SetupRole | null
}

export interface UnderlayFollowerOptions extends UnderlayWatch {
  readonly clock: Clock
  readonly log: Log
  /** Selects the underlay for a node that has these addresses. @throws FlanneletteError `interface-unsuitable` */
  readonly select: (addresses: readonly UnderlayAddress[], last: LastUnderlay) => Promise<UnderlayInterface>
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
  readonly #startAddresses: readonly UnderlayAddress[]
  /** The selected underlay, and the boot time since which it is selected. */
  #next: { readonly to: UnderlayInterface; readonly sinceMs: number } | null = null
  /** True after a move has failed. The sockets may have moved without the lease, as when the store is out of reach. */
  #isHalfMoved = false
  #mtuBytes: number
  /** Addresses to which peers send and which the interface lacks, until the node has moved. */
  #missing: readonly Condition[] = []
  #fault: HostFault | null = null
  /** Set while the missing address is one that the operator has fixed. */
  #fixed: Condition | null = null
  /** The VRF in which the sockets were opened. */
  readonly #vrf: string | undefined
  /** Set while the interface is in another VRF. */
  #otherVrf: Condition | null = null
  /** Set while checks fail. */
  #unfollowed: Condition | null = null
  readonly #conditionLog: ConditionLog
  readonly #loop: Reconciler
  #isStopped = false

  constructor(current: UnderlayInterface, options: UnderlayFollowerOptions) {
    this.#current = current
    this.#startAddresses = current.addresses
    this.#mtuBytes = current.mtuBytes
    this.#vrf = current.vrf
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
    const { clock, watch } = options
    this.#loop = new Reconciler({ clock, watch, check: () => this.#check(), intervalMs: CHECK_MS, restMs: REST_MS })
  }

  get conditions(): readonly Condition[] {
    return [...this.#missing, this.#fixed, this.#otherVrf, this.#unfollowed].filter((one) => one !== null)
  }

  /** What the last check has found wrong with the interface. */
  get fault(): HostFault | null {
    return this.#fault
  }

  stop(): void {
    this.#isStopped = true
    void this.#loop.stop()
  }

  async #check(): Promise<CheckResult> {
    let delayMs = CHECK_MS
    try {
      delayMs = await this.#follow()
      this.#unfollowed = null
    } catch (error) {
      const cause = inOneLine(error)
      this.#unfollowed = condition('underlay-unfollowed', this.#current.name, { cause })
    }
    this.#conditionLog.replace(this.conditions)
    return { retryInMs: delayMs }
  }

  /** Compares the interface with the present underlay, and moves if it is time to. Resolves with the milliseconds until the next check. */
  async #follow(): Promise<number> {
    const { name, addresses, loopback } = this.#current
    const { readLink, setupRole } = this.#options
    const link = await readLink(loopback ?? name)
    const links = loopback === undefined ? [link] : [link, await readLink(name)]
    this.#fault = faultOfUnderlay(this.#current, links, setupRole)
    const missing = addresses.filter((address) => link === null || !carries(link, address))
    // For an address of a loopback device the routes decide on the interface, so the selection is always made.
    const isIntact = link !== null && missing.length === 0 && loopback === undefined
    const better = isIntact ? ((await this.#failBack()) ?? (await this.#replaceVirtualIp(link))) : null
    if (better !== null) return this.#leave([], better)
    const to = isIntact ? await this.#stay(link) : await this.#select()
    const isInOtherVrf = to !== null && to.vrf !== this.#vrf
    this.#otherVrf = isInOtherVrf ? condition('underlay-vrf-changed', to.name, { vrf: to.vrf ?? 'default' }) : null
    if (to === null || !isSameUnderlay(to, this.#current)) {
      return this.#leave(missing.length > 0 ? missing : addresses, to)
    }
    if (this.#isHalfMoved && !this.#isStopped) await this.#options.move(to)
    this.#isHalfMoved = false
    // The selection keeps a missing IPv6 address until the interface has another one.
    this.#missing = this.#conditionsOf(missing)
    this.#fixed = null
    this.#next = null
    await this.#compareMtu(to.mtuBytes)
    const isLasting = isIntact && hasCarrier(link) && addresses.every(this.#lastingOn(link))
    return isLasting && !(await this.#awaitsPrimaryRoute()) ? SAFETY_CHECK_MS : CHECK_MS
  }

  /** The uplink from which the node has failed over, if it is back; else `null`. */
  async #failBack(): Promise<UnderlayInterface | null> {
    if (this.#current.attachment?.primary === undefined) return null
    const to = await this.#select()
    return to?.attachment?.primary === undefined ? to : null
  }

  async #awaitsPrimaryRoute(): Promise<boolean> {
    const primary = this.#current.attachment?.primary
    const link = primary === undefined ? null : await this.#options.readLink(primary.interface)
    return link !== null && hasCarrier(link)
  }

  /** Returns a test that fails for a virtual IP of the link to which the node has moved. */
  #lastingOn(link: LinkInfo): (address: UnderlayAddress) => boolean {
    const virtual = usableAddresses(link).filter(looksVirtual).map(addressOf)
    return (address) => !virtual.includes(address) || this.#startAddresses.includes(address)
  }

  /** The replacement for a virtual IP to which the node has moved, and which another host may take; else `null`. */
  async #replaceVirtualIp(link: LinkInfo): Promise<UnderlayInterface | null> {
    const { name, addresses } = this.#current
    const isLasting = this.#lastingOn(link)
    if (addresses.every(isLasting)) return null
    const to = await this.#select([...this.#startAddresses, ...addresses.filter(isLasting)])
    return to?.name === name && to.addresses.every(isLasting) ? to : null
  }

  /** An interface that has its addresses is left only if it has no carrier, and another one has the same addresses. */
  async #stay(link: LinkInfo): Promise<UnderlayInterface> {
    const other = hasCarrier(link) ? null : await this.#select()
    if (other !== null && haveSameAddresses(other, this.#current)) return other
    return { ...this.#current, vrf: vrfOf(link), mtuBytes: link.mtu }
  }

  /** Moves to the selected underlay, if there is one, and reports the missing addresses until then. Resolves with the milliseconds until the next check. */
  async #leave(missing: readonly UnderlayAddress[], to: UnderlayInterface | null): Promise<number> {
    const { clock, fixed } = this.#options
    this.#missing = this.#conditionsOf(missing)
    const lost = fixed.find((address) => missing.includes(address) && !to?.addresses.includes(address))
    this.#fixed =
      lost === undefined ? null : condition('underlay-fixed', formatAddress(lost), { flag: publicAddressFlag(lost) })
    if (to === null || lost !== undefined) {
      this.#next = null
      return lost === undefined ? SEARCH_MS : CHECK_MS
    }
    if (this.#next === null || !isSameUnderlay(this.#next.to, to)) this.#next = { to, sinceMs: clock.bootMs() }
    const settleMs = haveSameAddresses(to, this.#current) ? 0 : MOVE_DELAY_MS
    const leftMs = this.#next.sinceMs + settleMs - clock.bootMs()
    if (leftMs > 0) return leftMs
    await this.#move(to)
    return CHECK_MS
  }

  #conditionsOf(missing: readonly UnderlayAddress[]): Condition[] {
    const { name, addresses } = this.#current
    const code = missing.includes(addresses[0]) ? 'underlay-missing' : 'underlay-family-missing'
    return missing.map(formatAddress).map((address) => condition(code, address, { interface: name, address }))
  }

  /** The underlay that is selected now; `null` if no interface is usable. */
  async #select(previous: readonly UnderlayAddress[] = this.#current.addresses): Promise<UnderlayInterface | null> {
    const { addresses, attachment } = this.#current
    try {
      return await this.#options.select(previous, { address: addresses[0], attachment })
    } catch (error) {
      if (error instanceof FlanneletteError && error.code === 'interface-unsuitable') return null
      throw error
    }
  }

  async #move(to: UnderlayInterface): Promise<void> {
    if (this.#isStopped) return
    const from = this.#current
    this.#isHalfMoved = true
    await this.#options.move(to)
    this.#isHalfMoved = false
    this.#current = to
    this.#fault = null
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
  return one.name === other.name && one.loopback === other.loopback && haveSameAddresses(one, other)
}

function haveSameAddresses(one: UnderlayInterface, other: UnderlayInterface): boolean {
  return one.addresses.join() === other.addresses.join()
}
