// The TAP of tunnel GSO, as the main thread creates, repairs and removes it. Device, address and settings end with the
// descriptor, so that neither a crash nor a takeover leaves anything on the host.
import { formatMac } from '../../../../dataplane/index.ts'
import { TAP_USE, tunnelTapCalls } from '../../../../dataplane/internal.ts'
import { closeDescriptor, errno, type SharedTap } from '../../../../dataplane/linux.ts'
import { systemFileText } from '../../../base/text-input.ts'
import { batch, readLink } from '../../../host/ip.ts'
import { kernelHasIpv6, writeSetting } from '../../../host/sysctl.ts'
import { TAP_PREFIX, type TapPeers } from './tunnel-gso-blockers.ts'

/** Locally administered; it never appears on a wire. */
const TAP_MAC = 0x0200_0067_736f
/** The reverse-path filter, even the loose one, drops these packets on a device without an address. */
const TAP_ADDRESS = '127.84.72.1'
/** Settings of the TAP alone, with which the kernel forwards packets from an address of this host (ip-sysctl.rst). */
const TAP_SETTINGS = { forwarding: 1, accept_local: 1, rp_filter: 2 }

type TapCalls = Awaited<ReturnType<typeof tunnelTapCalls>>

export class TunnelGsoTap {
  /** For the workers. */
  readonly shared: SharedTap
  readonly #calls: TapCalls
  #name: string | null = null

  /** Opens a descriptor that has no device yet. Resolves with the reason if that fails. */
  static async open(): Promise<TunnelGsoTap | string> {
    const calls = await tunnelTapCalls()
    const fd = calls.openCloneDevice()
    return fd < 0 ? cannotCreate(-fd) : new TunnelGsoTap(calls, fd)
  }

  private constructor(calls: TapCalls, fd: number) {
    this.shared = { fd, mac: TAP_MAC, enabled: new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)) }
    this.#calls = calls
  }

  /** `null` without a device. */
  get name(): string | null {
    return this.#name
  }

  enable(isEnabled: boolean, peers: TapPeers = 'all'): void {
    Atomics.store(this.shared.enabled, 0, TAP_USE[isEnabled ? peers : 'none'])
  }

  /** Creates the device, down, unless it exists. Returns the reason if that fails. */
  attach(): string | null {
    const attached = this.#calls.attachTunnelTap(this.shared.fd, TAP_PREFIX)
    if (typeof attached === 'string') this.#name = attached
    else if (attached.step === 'offload') return 'it needs Linux 6.17 or newer'
    else if (attached.errno !== errno.EEXIST) return cannotCreate(attached.errno)
    return null
  }

  /**
   * Creates and configures the device as far as necessary, and resolves with its name. It comes up last: until then it
   * refuses writes, and the workers use the socket.
   * @throws Error when the kernel refuses a step
   */
  async repair(): Promise<string> {
    const failure = this.attach()
    const name = this.#name
    if (failure !== null || name === null) throw new Error(failure ?? cannotCreate(errno.EEXIST))
    for (const [key, value] of Object.entries(TAP_SETTINGS)) await writeSetting(`net/ipv4/conf/${name}/${key}`, value)
    const link = await readLink(name)
    const mac = formatMac(TAP_MAC)
    const hasAddress = link?.addr_info?.some(({ local }) => local === TAP_ADDRESS)
    if (hasAddress && link?.address === mac && link.flags.includes('UP')) return name
    if (kernelHasIpv6()) await writeSetting(`net/ipv6/conf/${name}/disable_ipv6`, 1)
    await batch('ip', [
      `address replace ${TAP_ADDRESS}/32 dev ${name} scope host`,
      `link set ${name} address ${mac} arp off up`,
    ])
    return name
  }

  /** Returns whether the device exists and has its settings. The rules of udev may overwrite those of a new device. */
  hasSettings(): boolean {
    return Object.entries(TAP_SETTINGS).every(
      ([key, value]) => systemFileText(`/proc/sys/net/ipv4/conf/${this.#name}/${key}`) === `${value}\n`,
    )
  }

  /** Returns a function that tells whether nf_tables has changed since this call. */
  watchRules(): () => boolean {
    const generation = this.#calls.readNftGeneration()
    return () => this.#calls.readNftGeneration() !== generation
  }

  /** Removes the device; the descriptor can create another. @throws FlanneletteError `host-command` */
  async remove(): Promise<void> {
    this.enable(false)
    if (this.#name !== null && (await readLink(this.#name)) !== null) await batch('ip', [`link delete ${this.#name}`])
    this.#name = null
  }

  /** Closes the descriptor, and with it the device. The workers must have ended. */
  close(): Promise<void> {
    return closeDescriptor(this.shared.fd)
  }
}

function cannotCreate(failure: number): string {
  return `a TAP device cannot be created (errno ${failure})`
}
