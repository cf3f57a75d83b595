// The backend `wireguard`: one key, and one device or one for each family. WireGuard itself is the kernel's, or that of a
// userspace program; flannelette implements no cryptography. Loaded only for this backend.
import { FlanneletteError } from '../../../base/errors.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import type { BackendConfig, WireguardConfig } from '../../../config/backend-config.ts'
import type { DataplaneKind } from '../../../config/options.ts'
import type { WireguardOptions } from '../../../config/wireguard-options.ts'
import { isInstalled } from '../../../host/command.ts'
import { readLink } from '../../../host/ip.ts'
import { requireNetworkAdmin } from '../../../host/process.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import type { Backend, BackendReport } from '../backend.ts'
import { DirectRouting } from '../direct-routing.ts'
import { type LocalNode, mapTunnels, type NodePlan } from '../node.ts'
import { PerTunnel } from '../per-tunnel.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import { type Implementation, implementationOf, type WireguardDevice } from './device.ts'
import type { HubCandidates } from './hub.ts'
import { KernelDevice, kernelHasWireguard } from './kernel-device.ts'
import { KeyFile } from './key-file.ts'
import { ProgramDevice } from './program-device.ts'
import { WireguardTunnel } from './tunnel.ts'

export interface WireguardHost {
  readonly options: WireguardOptions & { readonly keyFile: string; readonly stateDirectory?: string }
  /** `userspace` stands for the program. */
  readonly dataplane: DataplaneKind
  readonly tools: RouteTools
  readonly knownNodes: () => HubCandidates
  /** Another daemon maintains the devices during the start. */
  readonly isTakeover: boolean
}

interface Choice {
  readonly implementation: Implementation
  /** `null` where the operator has chosen. */
  readonly why: string | null
}

/** @throws FlanneletteError `not-permitted`, `device-foreign`, `driver-unavailable`, `host-command` */
export async function openWireguard(
  backend: BackendConfig,
  config: WireguardConfig,
  host: WireguardHost,
): Promise<Backend> {
  const { deviceName, ipv6DeviceName, port, ipv6Port = port } = backend
  requireNetworkAdmin(deviceName)
  const second = ipv6DeviceName === null ? [] : [{ name: ipv6DeviceName, port: ipv6Port }]
  const ports = [{ name: deviceName, port }, ...second] as const
  const links = await Promise.all(ports.map(({ name }) => readLink(name)))
  const [present = null] = links.flatMap((link) => (link === null ? [] : implementationOf(link)))
  const { implementation, why } = await choose(present, host)
  const what = implementation === 'kernel' ? "the kernel's WireGuard" : host.options.program
  host.tools.log.info('dataplane-chosen', `using ${what}${why === null ? '' : `: ${why}`}`, { dataplane: 'wireguard' })
  const devices = mapTunnels(ports, (port) => {
    const device =
      implementation === 'kernel' ? new KernelDevice(port.name) : new ProgramDevice(port.name, host.options)
    return { ...port, device }
  })
  return new WireguardBackend(devices, config, host, why)
}

/** `present`: what implements the existing device. */
async function choose(present: Implementation | null, host: WireguardHost): Promise<Choice> {
  const { dataplane, options, isTakeover } = host
  const { program } = options
  const asked = dataplane === 'userspace' ? 'program' : dataplane
  // A takeover cannot replace the device.
  if (asked === 'auto' && isTakeover && present !== null) {
    return { implementation: present, why: 'the previous daemon used it' }
  }
  if (asked === 'program') return { implementation: 'program', why: null }
  const hasKernel = present === 'kernel' || (await kernelHasWireguard())
  if (asked === 'kernel') {
    if (hasKernel) return { implementation: 'kernel', why: null }
    throw new FlanneletteError('driver-unavailable', 'this kernel has no WireGuard', {
      remedy: steps(
        step('Load the kernel module.', sh`modprobe wireguard`),
        `Or remove --dataplane to use ${program}.`,
      ),
    })
  }
  if (!hasKernel) return { implementation: 'program', why: 'this kernel has no WireGuard' }
  if (isInstalled('wg') || !isInstalled(program)) return { implementation: 'kernel', why: 'this kernel has WireGuard' }
  return { implementation: 'program', why: "the kernel's device needs the program wg, which is missing" }
}

interface PlannedDevice {
  readonly name: string
  readonly port: number
  readonly device: WireguardDevice
}

class WireguardBackend extends PerTunnel {
  readonly #devices: readonly [PlannedDevice, ...PlannedDevice[]]
  readonly #config: WireguardConfig
  readonly #host: WireguardHost
  readonly #why: string | null
  readonly #tunnels: readonly WireguardTunnel[]
  /** `null` before `prepare`. */
  #keyFile: KeyFile | null = null

  constructor(
    devices: readonly [PlannedDevice, ...PlannedDevice[]],
    config: WireguardConfig,
    host: WireguardHost,
    why: string | null,
  ) {
    const { tools, options, isTakeover, knownNodes } = host
    const privateKey = () => this.#prepared.keys.privateKey
    const shared = {
      config,
      tools,
      program: options.program,
      stateDirectory: options.stateDirectory,
      privateKey,
      knownNodes,
    }
    const tunnels = mapTunnels(devices, ({ name, device }) => new WireguardTunnel({ ...shared, name, device }))
    // Without its key, DirectRouting removes the routes of an earlier backend, which would bypass the encryption.
    const routed = mapTunnels(tunnels, (tunnel) => new DirectRouting(tunnel, tools))
    super(routed, isTakeover ? 'keep' : 'remove')
    this.#devices = devices
    this.#config = config
    this.#host = host
    this.#why = why
    this.#tunnels = tunnels
  }

  /** Resolves with the public key. */
  override async prepare(plan: NodePlan): Promise<string> {
    this.#keyFile = new KeyFile(this.#host.options.keyFile, this.#host.tools.log)
    await super.prepare(plan)
    return this.#keyFile.keys.publicKey
  }

  replaceKey(): string {
    this.#prepared.replace()
    return this.#prepared.keys.publicKey
  }

  override async start(node: LocalNode): Promise<void> {
    this.#prepared.save()
    await super.start(node)
  }

  override report(): BackendReport {
    const { mode, keepaliveSeconds, presharedKey, hub } = this.#config
    const status = {
      publicKey: this.#keyFile?.keys.publicKey ?? null,
      mode,
      keepaliveSeconds,
      hasPresharedKey: presharedKey !== null,
      ...(hub !== undefined && { hub }),
      program: this.#devices[0].device.implementation === 'kernel' ? null : this.#host.options.program,
      devices: this.#devices.map(({ name, port, device }) => ({ device: name, port, pid: device.pid })),
    }
    const sessionsOf = (lease: Lease) => this.#tunnels.flatMap((tunnel) => tunnel.sessionsOf(lease))
    return { ...super.report(), why: this.#why, wireguard: { status, sessionsOf } }
  }

  get #prepared(): KeyFile {
    if (this.#keyFile === null) throw new Error('the backend is not prepared')
    return this.#keyFile
  }
}
