// The TAP of `--tunnel-gso`: creates and repairs it, and tells the workers whether to use it. Device, address and settings
// end with the descriptor, so that neither a crash nor a takeover leaves anything on the host.
import { formatMac, type OperatorSettings } from '../../../../dataplane/index.ts'
import {
  closeDescriptor,
  enabledFeature,
  errno,
  type Feature,
  type SharedTap,
  tunnelTapCalls,
  unsupportedFeature,
} from '../../../../dataplane/linux.ts'
import type { Clock } from '../../../base/clock.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import { hostFailureOf } from '../../../host/command.ts'
import { readFeatures } from '../../../host/interface.ts'
import { batch, readLink } from '../../../host/ip.ts'
import { kernelHasIpv6, writeSetting } from '../../../host/sysctl.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { forwardingEntries } from '../../../model/lease/peer-vtep.ts'
import type { LocalVtep } from '../node.ts'
import { forwardingObstacle, interfaceObstacle, settingsObstacle, TAP_PREFIX } from './tunnel-gso-obstacles.ts'

/** Locally administered; it never appears on a wire. */
const TAP_MAC = 0x0200_0067_736f
/** The reverse-path filter, even the loose one, drops these packets on a device without an address. */
const TAP_ADDRESS = '127.84.72.1'
/** Settings of the TAP alone, with which the kernel forwards packets from an address of this host (ip-sysctl.rst). */
const TAP_SETTINGS = { forwarding: 1, accept_local: 1, rp_filter: 2 }
/** Peers whose routes and firewall verdicts stand for all. */
const JUDGED_PEERS = 256

/** A check lists the whole firewall: it repeats soon only while there are super-packets. Milliseconds. */
const BUSY_CHECK_MS = 5000
const IDLE_CHECK_MS = 300_000
const PROBE_MS = 1000

interface TunnelGsoOptions {
  readonly settings: OperatorSettings
  readonly clock: Clock
  readonly node: () => LocalVtep
  readonly peers: () => readonly Lease[]
  /** Super-packets that the workers have read so far. */
  readonly superPackets: () => number
  /** Called with the first state, and with each change. */
  readonly onFeature: (feature: Feature) => void
}

export class TunnelGsoSupervisor {
  /** For the workers. */
  readonly tap: SharedTap
  readonly #options: TunnelGsoOptions
  readonly #loop: Reconciler
  #name: string
  #why: string | null = null
  /** The count at the last check. */
  #superPackets = 0
  /** Tells whether nf_tables has changed since the last check began. */
  #hasNewRules = () => false

  /** Resolves with `null`, after `onFeature` has got the reason, if this daemon can never use tunnel GSO. */
  static async open(options: TunnelGsoOptions): Promise<TunnelGsoSupervisor | null> {
    const opened = settingsObstacle(options.settings, options.node()) ?? (await openTap())
    if (typeof opened !== 'string') return new TunnelGsoSupervisor(options, opened.fd, opened.name)
    options.onFeature(unsupportedFeature('tunnel-gso', opened))
    return null
  }

  private constructor(options: TunnelGsoOptions, fd: number, name: string) {
    this.tap = { fd, mac: TAP_MAC, enabled: new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)) }
    this.#options = options
    this.#name = name
    this.#loop = new Reconciler({
      clock: options.clock,
      check: () => this.#check(),
      probe: { everyMs: PROBE_MS, isIntact: () => this.#probe() },
      intervalMs: IDLE_CHECK_MS,
      restMs: BUSY_CHECK_MS,
    })
  }

  /** Checks soon, because node or peers have changed. Only the first call waits: the TAP is not used before it. */
  async recheck(): Promise<void> {
    if (this.#why === null) await this.#loop.run()
    else this.#loop.kick()
  }

  /** Removes the TAP; the workers must have ended. */
  async close(): Promise<void> {
    await this.#loop.stop()
    await closeDescriptor(this.tap.fd)
  }

  /** Returns whether no check is due. New rules may drop what the TAP forwards: the socket sends until they are judged. */
  #probe(): boolean {
    if (this.#hasNewRules()) Atomics.store(this.tap.enabled, 0, 0)
    return this.#options.superPackets() === this.#superPackets
  }

  async #check(): Promise<CheckResult> {
    this.#superPackets = this.#options.superPackets()
    const { readNftGeneration } = await tunnelTapCalls()
    const generation = readNftGeneration()
    this.#hasNewRules = () => readNftGeneration() !== generation
    const obstacle = await this.#findObstacle().catch((error) => hostFailureOf(error).cause)
    Atomics.store(this.tap.enabled, 0, obstacle === null ? 1 : 0)
    const feature =
      obstacle === null
        ? enabledFeature('tunnel-gso', `super-packets leave through ${this.#name}`)
        : unsupportedFeature('tunnel-gso', obstacle)
    if (feature.why !== this.#why) this.#options.onFeature(feature)
    this.#why = feature.why
    return 'in-sync'
  }

  async #findObstacle(): Promise<string | null> {
    const node = this.#options.node()
    const slower = interfaceObstacle(node.underlayInterface, await readFeatures(node.underlayInterface))
    if (slower !== null) return slower
    await this.#repair()
    const entries = forwardingEntries(this.#options.peers().slice(0, JUDGED_PEERS), node)
    return forwardingObstacle(this.#name, node, [...new Set(entries.map(({ vtep }) => vtep.underlayAddress))])
  }

  /** The device comes up last: until then it refuses writes, and the workers use the socket. */
  async #repair(): Promise<void> {
    const attached = (await tunnelTapCalls()).attachTunnelTap(this.tap.fd, TAP_PREFIX)
    if (typeof attached === 'string') this.#name = attached
    else if (attached.errno !== errno.EEXIST) throw new Error(cannotCreate(attached.errno))
    const name = this.#name
    for (const [key, value] of Object.entries(TAP_SETTINGS)) await writeSetting(`net/ipv4/conf/${name}/${key}`, value)
    const link = await readLink(name)
    const mac = formatMac(TAP_MAC)
    const hasAddress = link?.addr_info?.some(({ local }) => local === TAP_ADDRESS)
    if (hasAddress && link?.address === mac && link.flags.includes('UP')) return
    if (kernelHasIpv6()) await writeSetting(`net/ipv6/conf/${name}/disable_ipv6`, 1)
    await batch('ip', [
      `address replace ${TAP_ADDRESS}/32 dev ${name} scope host`,
      `link set ${name} address ${mac} arp off up`,
    ])
  }
}

/** Resolves with a TAP that is down, or with the reason for which there is no TAP. */
async function openTap(): Promise<{ readonly fd: number; readonly name: string } | string> {
  const { openCloneDevice, attachTunnelTap } = await tunnelTapCalls()
  const fd = openCloneDevice()
  if (fd < 0) return cannotCreate(-fd)
  const attached = attachTunnelTap(fd, TAP_PREFIX)
  if (typeof attached === 'string') return { fd, name: attached }
  await closeDescriptor(fd)
  return attached.step === 'offload' ? 'it needs Linux 6.17 or newer' : cannotCreate(attached.errno)
}

function cannotCreate(failure: number): string {
  return `a TAP device cannot be created (errno ${failure})`
}
