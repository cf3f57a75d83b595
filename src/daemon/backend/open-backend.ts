// Opens the backend of a network config: one opener for each type. Called once the config is known, before anything is
// written to the store or to the host.
import type { TunnelName } from '../../../dataplane/index.ts'
import type { Log } from '../../base/log.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { BACKENDS, type BackendRow, type BackendType } from '../../config/backend-rows.ts'
import type { DataplaneKind } from '../../config/options.ts'
import { isInstalled } from '../../host/command.ts'
import { deviceKindBlocker } from '../../host/device-support.ts'
import { AllocBackend } from './alloc.ts'
import type { Backend, BackendReport, TunnelBackend } from './backend.ts'
import type { CloudTools } from './cloud/cloud-routes.ts'
import { DirectRouting } from './direct-routing.ts'
import { ExtensionBackend, type ExtensionTools } from './extension/extension.ts'
import { HostGateway } from './host-gw.ts'
import { PerTunnel } from './per-tunnel.ts'
import type { RouteTools } from './routes/peer-routes.ts'
import type { WireguardHost } from './wireguard/wireguard.ts'

/** Makes the backend of one tunnel. `why`: why `auto` chose it, else `null`. So many `devices` share the host; default: 1. */
type TunnelFactory = (why: string | null, devices?: number) => TunnelBackend

export interface BackendHost {
  readonly log: Log
  readonly dataplane: DataplaneKind
  /** False if `dataplane` is only the flag's default. Default: true. */
  readonly isDataplaneSet?: boolean
  readonly kernel: TunnelFactory
  readonly userspace: TunnelFactory
  /** Why the kernel cannot make VXLAN devices, `null` when it can. @throws FlanneletteError when that is unknown */
  readonly vxlanBlocker: () => Promise<string | null>
  /** Why the kernel cannot make ipip devices, as `vxlanBlocker`. */
  readonly ipipBlocker: () => Promise<string | null>
  /** Another daemon forwards through the devices during the start. Default: no daemon does. */
  readonly isTakeover?: boolean
  readonly routes: RouteTools
  readonly extension: () => ExtensionTools
  readonly cloud: () => CloudTools
  readonly wireguard: () => WireguardHost['options']
  readonly knownNodes: WireguardHost['knownNodes']
}

type KernelProbes = Pick<BackendHost, 'vxlanBlocker' | 'ipipBlocker'>

export const KERNEL_PROBES: KernelProbes = {
  vxlanBlocker: async () => (isInstalled('bridge') ? deviceKindBlocker('vxlan') : 'the program bridge is missing'),
  ipipBlocker: () => deviceKindBlocker('ipip'),
}

type Opener = (config: BackendConfig, host: BackendHost) => Backend | Promise<Backend>

const OPENERS: Readonly<Record<BackendType, Opener>> = {
  vxlan: openTunnels,
  'host-gw': (_, host) => new HostGateway(host.routes),
  udp: openTunnels,
  wireguard: openEncrypted,
  ipip: openTunnels,
  extension: ({ commands }, host) => new ExtensionBackend(commands!, host.extension()),
  alloc: () => new AllocBackend(),
  'aws-vpc': openCloudRoutes,
  gce: openCloudRoutes,
}

/** @throws FlanneletteError `not-permitted`, `host-command` where `auto` cannot find out what the kernel supports */
export async function openBackend(config: BackendConfig, host: BackendHost): Promise<Backend> {
  return OPENERS[config.type](config, host)
}

async function openCloudRoutes({ cloud }: BackendConfig, host: BackendHost): Promise<Backend> {
  const { CloudRoutes } = await import('./cloud/cloud-routes.ts')
  return new CloudRoutes(cloud!, host.cloud())
}

/** What the status shows of the backend before the network config is known. */
export function reportUnopened({ dataplane, kernel, userspace }: BackendHost): BackendReport {
  if (dataplane === 'kernel') return kernel(null).report()
  return userspace(dataplane === 'auto' ? 'auto: not chosen yet' : null).report()
}

/** WireGuard prefers the kernel unless the operator has chosen. */
async function openEncrypted(config: BackendConfig, host: BackendHost): Promise<Backend> {
  const { openWireguard } = await import('./wireguard/wireguard.ts')
  const { isDataplaneSet = true, isTakeover = false, routes: tools, knownNodes } = host
  const dataplane = isDataplaneSet ? host.dataplane : 'auto'
  return openWireguard(config, config.wireguard!, {
    options: host.wireguard(),
    dataplane,
    tools,
    isTakeover,
    knownNodes,
  })
}

/** One backend for each tunnel device, beside direct routes to neighbours. */
async function openTunnels(config: BackendConfig, host: BackendHost): Promise<Backend> {
  const { dataplane, why } = await chooseDataplane(config, host)
  const devices = config.ipv6DeviceName === null ? 1 : 2
  const open = () => new DirectRouting(host[dataplane](why, devices), host.routes)
  return new PerTunnel(devices === 1 ? [open()] : [open(), open()], host.isTakeover ? 'keep' : 'remove')
}

/** Returns why the kernel cannot forward a tunnel of the engine; `null` if it can. @throws FlanneletteError if that is unknown */
export async function kernelBlocker({ type, engine }: BackendRow, host: KernelProbes): Promise<string | null> {
  const asks: Record<TunnelName, BackendHost['vxlanBlocker'] | null> = {
    vxlan: host.vxlanBlocker,
    ipip: host.ipipBlocker,
    udp: null,
  }
  const ask = engine === null ? null : asks[engine]
  return ask === null ? `the kernel has no tunnel for the ${type} backend` : ask()
}

/** For a backend with an engine. A dataplane that the operator has named is not tried. */
export async function chooseDataplane(
  { type }: Pick<BackendConfig, 'type'>,
  host: KernelProbes & Pick<BackendHost, 'dataplane' | 'isDataplaneSet' | 'log'>,
): Promise<{ readonly dataplane: 'kernel' | 'userspace'; readonly why: string | null }> {
  const { dataplane, isDataplaneSet = true, log } = host
  const backend = BACKENDS[type]
  const prefersKernel = !isDataplaneSet && backend.forwarders[0] === 'kernel'
  if (dataplane !== 'auto' && !prefersKernel) return { dataplane, why: null }
  const blocker = await kernelBlocker(backend, host)
  const chosen = blocker === null ? 'kernel' : 'userspace'
  const why = blocker ?? `this kernel has ${backend.linkKind} devices`
  log.info('dataplane-chosen', `${chosen} dataplane, chosen by auto: ${why}`, { dataplane: chosen })
  return { dataplane: chosen, why: `auto: ${why}` }
}
