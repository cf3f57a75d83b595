// Tunnel GSO without a flag. Until the node sends bulk traffic nothing is checked and no device exists. The TAP is then
// created only if its packets are treated as those of the socket, and is removed when the traffic has ended. A reason
// against it is no fault, and no timer runs while no packet moves.
import { release } from 'node:os'
import { disabledFeature, enabledFeature, isKernelAtLeast, type SharedTap } from '../../../../dataplane/linux.ts'
import { Backoff } from '../../../base/backoff.ts'
import type { Timer } from '../../../base/clock.ts'
import { type CheckResult, Reconciler, type Watch } from '../../../base/reconciler.ts'
import { hostFailureOf } from '../../../host/command.ts'
import { readRuleset } from '../../../host/firewall/verdict/read-ruleset.ts'
import type { TunnelGsoOptions, TunnelGsoSupervisor } from './tunnel-gso.ts'
import {
  forwardingObstacle,
  gainingPeers,
  hasLegacyTables,
  hostDifference,
  pathDifference,
  peerAddressesOf,
  settingsObstacle,
  type TapPeers,
} from './tunnel-gso-obstacles.ts'
import { TunnelGsoTap } from './tunnel-gso-tap.ts'

/** Interval at which the counters and the host are sampled while packets move, milliseconds. */
const SAMPLE_MS = 200
/** Super-packets in one sample that are bulk traffic: 2000 a second, which is up to 1 Gbit/s. */
const BULK_SUPER_PACKETS = 400
/** Time without a packet after which sampling ends, milliseconds. It exceeds the second after which workers report one. */
const SILENCE_MS = 2000
/** Shortest time between two checks, which list the whole firewall; milliseconds. */
const REST_MS = 5000
/** Age at which a check is repeated while the TAP is used, milliseconds: qdiscs and IPsec policies are not watched. */
const STALE_MS = 30_000
/** Time without bulk traffic after which the TAP is removed, and time for which an obstacle holds; milliseconds. */
const LINGER_MS = 300_000

type Device = Pick<TunnelGsoTap, 'shared' | 'name' | 'enable' | 'remove' | 'close'>

/** What a check has found. */
export type TapVerdict =
  | { readonly obstacle: string }
  /** `holds` is cheap, and returns false once the firewall or the settings of the TAP have changed. */
  | { readonly obstacle: null; readonly holds: () => boolean; readonly peers?: TapPeers }

export class AutomaticTunnelGso implements TunnelGsoSupervisor {
  readonly tap: SharedTap
  readonly #options: TunnelGsoOptions
  readonly #device: Device
  readonly #judge: () => Promise<TapVerdict>
  readonly #loop: Reconciler
  readonly #watch: Watch
  /** Delays the checks of a host that changes all the time. */
  readonly #backoff = new Backoff({ firstMs: REST_MS, maxMs: LINGER_MS })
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

  /** Resolves with `null` if this daemon can never use tunnel GSO. */
  static async open(options: TunnelGsoOptions): Promise<TunnelGsoSupervisor | null> {
    if (!isKernelAtLeast(release(), [6, 17, 0]) || settingsObstacle(options.settings, options.node()) !== null)
      return null
    const device = await TunnelGsoTap.open()
    return typeof device === 'string' ? null : new AutomaticTunnelGso(options, device, () => judge(options, device))
  }

  /** `judge` creates the device unless it finds an obstacle first. */
  constructor(options: TunnelGsoOptions, device: Device, judge: () => Promise<TapVerdict>) {
    const { clock, watch } = options
    this.tap = device.shared
    this.#options = options
    this.#device = device
    this.#judge = judge
    this.#loop = new Reconciler({ clock, check: () => this.#check(), intervalMs: Infinity, restMs: REST_MS })
    this.#watch = watch(() => {
      if (this.#verdict?.obstacle === null) this.#staleMs = 0
    })
  }

  /** The socket sends until the paths to new peers are judged. */
  async recheck(): Promise<void> {
    if (this.#verdict?.obstacle === null && this.#paths !== this.#describePaths()) this.#forget()
  }

  wake(): void {
    this.#movedMs = this.#options.clock.bootMs()
    if (this.#timer === null && !this.#isClosed) this.#sample(false)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#watch.stop()
    await this.#loop.stop()
    await this.#device.close()
  }

  /** `isTimed`: the last sample was taken {@link SAMPLE_MS} ago. */
  #sample(isTimed: boolean): void {
    const { clock, counters } = this.#options
    const nowMs = clock.bootMs()
    const counts = counters()
    const packets = (counts['outbound.packets.read'] ?? 0) + (counts['inbound.packets.read'] ?? 0)
    const superPackets = counts['outbound.super-packets'] ?? 0
    const newSuperPackets = superPackets - this.#superPackets
    const isBulk = isTimed && newSuperPackets >= BULK_SUPER_PACKETS
    if (packets !== this.#packets) this.#movedMs = nowMs
    if (isBulk) this.#bulkMs = nowMs
    this.#packets = packets
    this.#superPackets = superPackets

    if (this.#verdict?.obstacle === null && !this.#verdict.holds()) this.#forget()
    const verdict = this.#verdict
    const isUsable = verdict?.obstacle === null
    if (nowMs >= this.#staleMs && (isBulk || (isUsable && newSuperPackets > 0))) this.#loop.kick()
    // Only samples notice a change of the host, so the TAP is not used without them.
    const isSampling = nowMs - this.#movedMs < SILENCE_MS
    this.#device.enable(isUsable && isSampling, isUsable ? verdict.peers : undefined)
    this.#timer = isSampling ? clock.after(SAMPLE_MS, () => this.#sample(true)) : null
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
    const isWanted = nowMs - this.#bulkMs < LINGER_MS
    const paths = this.#describePaths()
    if (this.#verdict !== null && nowMs - this.#checkedMs >= STALE_MS) this.#backoff.reset()
    this.#checkedMs = nowMs
    this.#staleMs = nowMs + STALE_MS
    const verdict = isWanted
      ? await this.#judge().catch((error): TapVerdict => ({ obstacle: hostFailureOf(error).cause }))
      : { obstacle: 'this node sends no bulk traffic' }
    this.#verdict = verdict
    this.#paths = paths
    this.#report(verdict.obstacle)
    if (verdict.obstacle === null) {
      await this.recheck() // peers may have changed meanwhile
      return { retryInMs: LINGER_MS }
    }
    this.#staleMs = isWanted ? nowMs + LINGER_MS : 0
    // A device that cannot be removed is not used, and ends with the daemon.
    await this.#device.remove().catch(() => {})
    return 'in-sync'
  }

  #report(obstacle: string | null): void {
    const feature =
      obstacle === null
        ? enabledFeature('tunnel-gso', `super-packets leave through ${this.#device.name}`)
        : disabledFeature('tunnel-gso', obstacle)
    if (feature.why !== this.#why) this.#options.onFeature(feature)
    this.#why = feature.why
  }
}

/** Judges all that can be judged without the device, before it is created. @throws FlanneletteError `host-command` */
async function judge(options: TunnelGsoOptions, device: TunnelGsoTap): Promise<TapVerdict> {
  const node = options.node()
  const peers = peerAddressesOf(options.peers(), node)
  const ofHost = await hostDifference(node.underlayInterface)
  if (ofHost !== null) return { obstacle: ofHost }
  const gaining = await gainingPeers(node, options.peers())
  if (gaining === null) return { obstacle: `on ${node.underlayInterface} it is faster only towards kernel hosts` }
  const hasNewRules = device.watchRules()
  const ruleset = await readRuleset()
  const obstacle =
    (await pathDifference(node, peers, ruleset)) ??
    (await forwardingObstacle(await device.repair(), node, peers, ruleset))
  if (obstacle !== null) return { obstacle }
  return { obstacle, peers: gaining, holds: () => !hasNewRules() && !hasLegacyTables() && device.hasSettings() }
}
