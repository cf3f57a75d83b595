// Tunnel GSO that the operator has asked for with `--tunnel-gso`: the TAP exists as long as the daemon, and every reason
// against its use is a warning. Without the flag, tunnel-gso-auto.ts decides.
import type { OperatorSettings } from '../../../../dataplane/index.ts'
import { enabledFeature, type Feature, type SharedTap, unsupportedFeature } from '../../../../dataplane/linux.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import { hostFailureOf } from '../../../host/command.ts'
import { readRuleset } from '../../../host/firewall/verdict/read-ruleset.ts'
import { readFeatures } from '../../../host/interface.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import type { LocalVtep } from '../node.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import {
  forwardingObstacle,
  interfaceObstacle,
  JUDGED_PEERS,
  peerAddressesOf,
  settingsObstacle,
} from './tunnel-gso-obstacles.ts'
import { TunnelGsoTap } from './tunnel-gso-tap.ts'

/** A check lists the whole firewall: it repeats soon only while there are super-packets. Milliseconds. */
const BUSY_CHECK_MS = 5000
const IDLE_CHECK_MS = 300_000
const PROBE_MS = 1000

export interface TunnelGsoOptions extends Pick<RouteTools, 'clock' | 'watch'> {
  readonly settings: OperatorSettings
  readonly node: () => LocalVtep
  readonly peers: () => readonly Lease[]
  /** Returns the counters of the workers. */
  readonly counters: () => Readonly<Record<string, number>>
  /** Called with the first state, and with each change. */
  readonly onFeature: (feature: Feature) => void
}

/** Owns the TAP, and tells the workers whether to use it. */
export interface TunnelGsoSupervisor {
  /** For the workers. */
  readonly tap: SharedTap
  /** To be called when node or peers have changed. */
  recheck(): Promise<void>
  /** To be called when packets move after a second without one. */
  wake?(): void
  /** Removes the TAP; the workers must have ended. */
  close(): Promise<void>
}

export class RequestedTunnelGso implements TunnelGsoSupervisor {
  readonly tap: SharedTap
  readonly #options: TunnelGsoOptions
  readonly #device: TunnelGsoTap
  readonly #loop: Reconciler
  #why: string | null = null
  /** The count at the last check. */
  #superPackets = 0
  /** Tells whether nf_tables has changed since the last check began. */
  #hasNewRules = () => false

  /** Resolves with `null`, after `onFeature` has got the reason, if this daemon can never use tunnel GSO. */
  static async open(options: TunnelGsoOptions): Promise<TunnelGsoSupervisor | null> {
    const opened = settingsObstacle(options.settings, options.node()) ?? (await openWithDevice())
    if (typeof opened !== 'string') return new RequestedTunnelGso(options, opened)
    options.onFeature(unsupportedFeature('tunnel-gso', opened))
    return null
  }

  private constructor(options: TunnelGsoOptions, device: TunnelGsoTap) {
    this.tap = device.shared
    this.#options = options
    this.#device = device
    this.#loop = new Reconciler({
      clock: options.clock,
      check: () => this.#check(),
      probe: { everyMs: PROBE_MS, isIntact: () => this.#probe() },
      intervalMs: IDLE_CHECK_MS,
      restMs: BUSY_CHECK_MS,
    })
  }

  /** Checks soon. Only the first call waits: the TAP is not used before it. */
  async recheck(): Promise<void> {
    if (this.#why === null) await this.#loop.run()
    else this.#loop.kick()
  }

  async close(): Promise<void> {
    await this.#loop.stop()
    await this.#device.close()
  }

  /** Returns whether no check is due. New rules may drop what the TAP forwards: the socket sends until they are judged. */
  #probe(): boolean {
    if (this.#hasNewRules()) this.#device.enable(false)
    return this.#countSuperPackets() === this.#superPackets
  }

  #countSuperPackets(): number {
    return this.#options.counters()['outbound.super-packets'] ?? 0
  }

  async #check(): Promise<CheckResult> {
    this.#superPackets = this.#countSuperPackets()
    this.#hasNewRules = this.#device.watchRules()
    const obstacle = await this.#findObstacle().catch((error) => hostFailureOf(error).cause)
    this.#device.enable(obstacle === null)
    const feature =
      obstacle === null
        ? enabledFeature('tunnel-gso', `super-packets leave through ${this.#device.name}`)
        : unsupportedFeature('tunnel-gso', obstacle)
    if (feature.why !== this.#why) this.#options.onFeature(feature)
    this.#why = feature.why
    return 'in-sync'
  }

  async #findObstacle(): Promise<string | null> {
    const node = this.#options.node()
    const slower = interfaceObstacle(node.underlayInterface, await readFeatures(node.underlayInterface))
    if (slower !== null) return slower
    const name = await this.#device.repair()
    const peers = peerAddressesOf(this.#options.peers().slice(0, JUDGED_PEERS), node)
    return forwardingObstacle(name, node, peers, await readRuleset())
  }
}

/** Resolves with a TAP that is down, or with the reason for which there is no TAP. */
async function openWithDevice(): Promise<TunnelGsoTap | string> {
  const device = await TunnelGsoTap.open()
  if (typeof device === 'string') return device
  const failure = device.attach()
  if (failure !== null) await device.close()
  return failure ?? device
}
