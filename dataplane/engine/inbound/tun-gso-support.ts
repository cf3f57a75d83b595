// Records which kinds of super-packets the kernel accepts from the TUN, and if it accepts partial checksums. Some
// kernels refuse a kind that other versions accept (Linux 6.6.44 and 6.10.3 refuse all super-packets whose last segment
// is short); a kind that was refused {@link REFUSALS} times is not tried again.
import type { EngineSettings } from '../../settings.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'

/** Refusals before a kind is disabled. */
const REFUSALS = 3

interface Kind {
  isSupported: boolean
  refusals: number
  readonly downgrade: number
}

export class TunGsoSupport {
  readonly #counters: Counters
  readonly #tcp4: Kind
  readonly #tcp6: Kind
  readonly #udp: Kind
  readonly #shortTail: Kind
  readonly #partialChecksum: Kind

  constructor(counters: Counters, settings: Pick<EngineSettings, 'mergeTcp' | 'mergeUdp'>) {
    this.#counters = counters
    const { mergeTcp, mergeUdp } = settings
    this.#tcp4 = { isSupported: mergeTcp, refusals: 0, downgrade: cellOf('downgrade.tun-gso-tcp4') }
    this.#tcp6 = { isSupported: mergeTcp, refusals: 0, downgrade: cellOf('downgrade.tun-gso-tcp6') }
    this.#udp = { isSupported: mergeUdp, refusals: 0, downgrade: cellOf('downgrade.tun-gso-udp') }
    this.#shortTail = { isSupported: true, refusals: 0, downgrade: cellOf('downgrade.tun-short-tail') }
    this.#partialChecksum = { isSupported: true, refusals: 0, downgrade: cellOf('downgrade.tun-checksum') }
  }

  /** Returns whether packets of that kind may be coalesced. */
  mayCoalesce(isTcp: boolean, version: number): boolean {
    if (!isTcp) return this.#udp.isSupported
    return version === 4 ? this.#tcp4.isSupported : this.#tcp6.isSupported
  }

  /** True if the last segment of a super-packet may be shorter than the others. */
  get takesShortTail(): boolean {
    return this.#shortTail.isSupported
  }

  /**
   * Returns whether a packet that arrived as a super-packet (or, for GSO_NONE, with a partial checksum) may be written
   * as it is.
   */
  takes(gsoType: number, hasShortTail: boolean): boolean {
    if (hasShortTail && this.#shortTail.refusals >= REFUSALS) return false
    return this.#kindOf(gsoType).refusals < REFUSALS
  }

  /** The kernel refused a super-packet and accepted its packets one by one. A short tail counts as the cause first. */
  onRefused(gsoType: number, hasShortTail: boolean): void {
    const kind = hasShortTail && this.#shortTail.isSupported ? this.#shortTail : this.#kindOf(gsoType)
    kind.refusals += 1
    if (kind.refusals !== REFUSALS) return
    kind.isSupported = false
    this.#counters.add(kind.downgrade, 1)
  }

  #kindOf(gsoType: number): Kind {
    if (gsoType === virtioNet.GSO_NONE) return this.#partialChecksum
    if (gsoType === virtioNet.GSO_UDP_L4) return this.#udp
    return gsoType === virtioNet.GSO_TCPV4 ? this.#tcp4 : this.#tcp6
  }
}
