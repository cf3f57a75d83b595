// Owns the TAP of tunnel GSO, and tells the workers whether to use it. With `--tunnel-gso` the TAP exists as long as the
// daemon, and every reason against its use is a warning. Without the flag nothing is checked and no device exists until the
// node sends bulk traffic, and the TAP is removed when that has ended. A reason against it is then no fault, and no timer runs
// while no packet moves.
import type { OperatorSettings } from '../../../../dataplane/index.ts'
import { disabledFeature, enabledFeature, type Feature, unsupportedFeature } from '../../../../dataplane/linux.ts'
import { Backoff } from '../../../base/backoff.ts'
import type { Timer } from '../../../base/clock.ts'
import { type CheckResult, Reconciler, type Watch } from '../../../base/reconciler.ts'
import { hostFailureOf } from '../../../host/command.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import type { LocalVtep } from '../node.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import { peerAddressesOf, type TapPeers } from './tunnel-gso-blockers.ts'
import type { TunnelGsoTap } from './tunnel-gso-tap.ts'

/** Shortest time between two checks, which list the whole firewall; milliseconds. */
const REST_MS = 5000
/** Time after which a TAP is checked without traffic, and an automatic one is removed without bulk traffic; milliseconds. */
const LINGER_MS = 300_000

/** Times are milliseconds. */
interface Pace {
  readonly sampleMs: number
  /** Time without a packet after which sampling ends. It exceeds the second after which workers report one. */
  readonly silenceMs: number
  /** Super-packets in one sample that are bulk traffic. */
  readonly bulkSuperPackets: number
  /** Age at which a check is repeated while the TAP is used: qdiscs and IPsec policies are not watched. */
  readonly staleMs: number
  /** Longest time for which bulk traffic causes no check, after a blocker or while the host changes all the time. */
  readonly holdOffMs: number
}

const REQUESTED: Pace = { sampleMs: 1000, silenceMs: Infinity, bulkSuperPackets: 1, staleMs: 0, holdOffMs: 0 }
/** Bulk traffic is 2000 super-packets a second, which is up to 1 Gbit/s. */
const AUTOMATIC: Pace = { sampleMs: 200, silenceMs: 2000, bulkSuperPackets: 400, staleMs: 30_000, holdOffMs: LINGER_MS }

export interface TunnelGsoOptions extends Pick<RouteTools, 'clock' | 'watch'> {
  readonly settings: OperatorSettings
  readonly node: () => LocalVtep
  readonly peers: () => readonly Lease[]
  readonly counters: () => Readonly<Record<string, number>>
  /** Called with the first state, and with each change. */
  readonly onFeature: (feature: Feature) => void
}

type Device = Pick<TunnelGsoTap, 'shared' | 'name' | 'enable' | 'remove' | 'close'>

/** What a check has found. */
export type TapVerdict =
  | { readonly blocker: string }
  /** `holds` is cheap, and returns false once the firewall or the settings of the TAP have changed. */
  | { readonly blocker: null; readonly holds: () => boolean; readonly peers?: TapPeers }

export class TunnelGsoSupervisor {
  /** For the workers. */
  readonly tap: Device['shared']
  readonly #options: TunnelGsoOptions
  readonly #isRequested: boolean
  readonly #pace: Pace
  readonly #device: Device
  readonly #evaluate: () => Promise<TapVerdict>
  readonly #loop: Reconciler
  readonly #watch: Watch
  /** Delays the checks of a host that changes all the time. */
  readonly #backoff: Backoff
  #timer: Timer | null = null
  #isClosed = false
  /** `null` before a check, and after a change that the last check has not seen. */
  #verdict: TapVerdict | null = null
  /** The node and the peers for which the verdict holds. */
  #paths = ''
  #why: string | null = null
  #packets = 0
  #superPackets = 0
  // Boot times, milliseconds.
  #movedMs = 0
  #bulkMs = Number.NEGATIVE_INFINITY
  #checkedMs = 0
  #staleMs = 0

  /** `evaluate` creates the device unless it finds a blocker first. */
  constructor(options: TunnelGsoOptions, device: Device, evaluate: () => Promise<TapVerdict>) {
    const { clock, watch } = options
    this.tap = device.shared
    this.#options = options
    this.#isRequested = options.settings.tunnelGso === 'on'
    this.#pace = this.#isRequested ? REQUESTED : AUTOMATIC
    this.#backoff = new Backoff({ firstMs: REST_MS, maxMs: this.#pace.holdOffMs })
    this.#device = device
    this.#evaluate = evaluate
    this.#loop = new Reconciler({ clock, check: () => this.#check(), intervalMs: Infinity, restMs: REST_MS })
    this.#watch = watch(() => {
      if (this.#verdict?.blocker === null) this.#staleMs = 0
    })
    if (this.#isRequested) this.wake()
  }

  /** To be called when node or peers have changed. It waits only for the first check of a requested TAP. */
  async recheck(): Promise<void> {
    if (!this.#isRequested) this.#forgetIfPathsChanged()
    else if (this.#why === null) await this.#loop.run()
    else this.#loop.kick()
  }

  /** To be called when packets move after a second without one. */
  wake(): void {
    this.#movedMs = this.#options.clock.bootMs()
    if (this.#timer === null && !this.#isClosed) this.#sample(false)
  }

  /** Removes the TAP; the workers must have ended. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#watch.stop()
    await this.#loop.stop()
    await this.#device.close()
  }

  /** `isTimed`: the last sample was taken `sampleMs` ago. */
  #sample(isTimed: boolean): void {
    const { clock, counters } = this.#options
    const { sampleMs, silenceMs, bulkSuperPackets } = this.#pace
    const nowMs = clock.bootMs()
    const counts = counters()
    const packets = (counts['outbound.packets.read'] ?? 0) + (counts['inbound.packets.read'] ?? 0)
    const superPackets = counts['outbound.super-packets'] ?? 0
    const newSuperPackets = superPackets - this.#superPackets
    const isBulk = isTimed && newSuperPackets >= bulkSuperPackets
    if (packets !== this.#packets) this.#movedMs = nowMs
    if (isBulk) this.#bulkMs = nowMs
    this.#packets = packets
    this.#superPackets = superPackets

    if (this.#verdict?.blocker === null && !this.#verdict.holds()) this.#forget()
    const verdict = this.#verdict
    const isUsable = verdict?.blocker === null
    if (nowMs >= this.#staleMs && (isBulk || (isUsable && newSuperPackets > 0))) this.#loop.kick()
    // Only samples notice a change of the host, so the TAP is not used without them.
    const isSampling = nowMs - this.#movedMs < silenceMs
    this.#device.enable(isUsable && isSampling, isUsable ? verdict.peers : undefined)
    this.#timer = isSampling ? clock.after(sampleMs, () => this.#sample(true)) : null
  }

  /** The socket sends until the paths to new peers are evaluated. */
  #forgetIfPathsChanged(): void {
    if (this.#verdict?.blocker === null && this.#paths !== this.#describePaths()) this.#forget()
  }

  #forget(): void {
    this.#device.enable(false)
    this.#verdict = null
    this.#staleMs = this.#checkedMs + this.#backoff.next()
  }

  #describePaths(): string {
    const node = this.#options.node()
    return [node.underlayInterface, node.underlayAddress, ...peerAddressesOf(this.#options.peers(), node)].join()
  }

  async #check(): Promise<CheckResult> {
    const nowMs = this.#options.clock.bootMs()
    const isWanted = this.#isRequested || nowMs - this.#bulkMs < LINGER_MS
    const paths = this.#describePaths()
    if (this.#verdict !== null && nowMs - this.#checkedMs >= this.#pace.staleMs) this.#backoff.reset()
    this.#checkedMs = nowMs
    this.#staleMs = nowMs + this.#pace.staleMs
    const verdict = isWanted
      ? await this.#evaluate().catch((error): TapVerdict => ({ blocker: hostFailureOf(error).cause }))
      : { blocker: 'this node sends no bulk traffic' }
    this.#verdict = verdict
    this.#paths = paths
    this.#report(verdict.blocker)
    if (this.#isRequested) {
      this.#device.enable(verdict.blocker === null)
      return { retryInMs: LINGER_MS }
    }
    if (verdict.blocker === null) {
      this.#forgetIfPathsChanged() // peers may have changed meanwhile
      return { retryInMs: LINGER_MS }
    }
    this.#staleMs = isWanted ? nowMs + this.#pace.holdOffMs : 0
    // A device that cannot be removed is not used, and ends with the daemon.
    await this.#device.remove().catch(() => {})
    return 'in-sync'
  }

  #report(blocker: string | null): void {
    const unusedFeature = this.#isRequested ? unsupportedFeature : disabledFeature
    const feature =
      blocker === null
        ? enabledFeature('tunnel-gso', `super-packets leave through ${this.#device.name}`)
        : unusedFeature('tunnel-gso', blocker)
    if (feature.why !== this.#why) this.#options.onFeature(feature)
    this.#why = feature.why
  }
}
