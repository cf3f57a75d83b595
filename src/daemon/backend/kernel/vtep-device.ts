// The kernel's VXLAN or ipip device: creates it, keeps a compatible one, and refuses a device of another program. The plan is
// computed by pure functions; ensureKernelDevice runs it.
import { formatAddress, formatMac } from '../../../../dataplane/index.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import { IP_FAMILIES } from '../../../base/ip-family.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import { ENCAPSULATIONS, type Encapsulation } from '../../../config/encapsulations.ts'
import { overheadBytes } from '../../../config/mtu.ts'
import type { InNamespace } from '../../../host/command.ts'
import { batch, type LinkInfo, readLink, showJson } from '../../../host/ip.ts'
import {
  addAddress,
  addressesIn,
  allowIpv6,
  deviceBusy,
  evaluateOverlayDevice,
  formatHost,
  ignoreRouterAdvertisements,
  isAttached,
  planNoLinkLocal,
} from '../../../host/overlay-link.ts'
import { isOurDevice } from '../../../host/ownership.ts'
import { lostRoutesClause } from '../../../host/routes/host-routing.ts'
import { DEVICE_ALIAS } from '../../../host/routes/route-entry.ts'
import { kernelHasIpv6 } from '../../../host/sysctl.ts'
import { isOverIpv6, type LocalVtep, networkFor, type VtepPlan } from '../node.ts'
import { tryPort } from '../tunnel-port.ts'
import type { LinkProperty, TunnelLink } from './tunnel-link.ts'
import { VXLAN_LINK } from './vxlan-device.ts'

/** As in flannel, one device serves all peers. It sends each packet to the gateway of its route, with that packet's TTL and DF. */
const IPIP_LINK: TunnelLink = {
  properties(link, { underlayAddress }) {
    const { local, remote = 'any', ttl = 0, pmtudisc = false, link: lower = 'none' } = link.linkinfo?.info_data ?? {}
    return [
      ['local address', local, formatAddress(underlayAddress)],
      ['remote address', remote, 'any'],
      ['lower device', lower, 'none'],
      ['TTL', ttl === 0 ? 'inherit' : ttl, 'inherit'],
      ['DF on all packets', pmtudisc, false],
    ]
  },
  creationArguments: (local) => `mtu ${local.mtuBytes} ${ipipArguments(local)}`,
  moveArguments: ipipArguments,
  duplicate: (local) => `another ipip device already has the local address ${formatAddress(local.underlayAddress)}`,
}

/** WireGuard's device has a backend of its own. */
const LINKS: Readonly<Record<Encapsulation, TunnelLink | null>> = {
  vxlan: VXLAN_LINK,
  ipip: IPIP_LINK,
  udp: null,
  wireguard: null,
  none: null,
}

/** @throws FlanneletteError `config-invalid` */
export function requireKernelTunnel({ encapsulation }: VtepPlan): TunnelLink {
  const link = LINKS[encapsulation]
  if (link !== null) return link
  throw new FlanneletteError('config-invalid', `the kernel has no tunnel for the ${encapsulation} backend`, {
    remedy: 'Use --dataplane userspace, or switch to the vxlan backend.',
  })
}

/**
 * Why an existing device cannot be used as it is; empty when it can. A device of another kind differs in its kind only,
 * because it has none of the other properties.
 */
export function deviceDifferences(link: LinkInfo, local: VtepPlan, udpChecksum: boolean): string[] {
  const kind: LinkProperty = ['kind', link.linkinfo?.info_kind, ENCAPSULATIONS[local.encapsulation].linkKind]
  const properties = differs(kind) ? [kind] : requireKernelTunnel(local).properties(link, local, udpChecksum)
  return properties.filter(differs).map(([name, actual, wanted]) => `${name} ${actual ?? 'none'}, wanted ${wanted}`)
}

function differs([, actual, wanted]: LinkProperty): boolean {
  return actual !== wanted
}

/** Commands that create the device, or correct MAC, MTU and alias of `link`. */
export function planDevice(local: LocalVtep, link: LinkInfo | null, udpChecksum: boolean, hasIpv6 = true): string[] {
  const name = local.deviceName
  const mac = formatMac(local.mac)
  const plan: string[] = []
  if (link === null) {
    const creation = requireKernelTunnel(local).creationArguments(local, udpChecksum)
    plan.push(`link add ${name} ${creation}`, `link set dev ${name} alias ${DEVICE_ALIAS}`)
  } else {
    const hasMac = ENCAPSULATIONS[local.encapsulation].nextHop === 'vtep-mac'
    if (hasMac && link.address !== mac) plan.push(`link set dev ${name} address ${mac}`)
    if (link.mtu !== local.mtuBytes) plan.push(`link set dev ${name} mtu ${local.mtuBytes}`)
    if (link.ifalias !== DEVICE_ALIAS) plan.push(`link set dev ${name} alias ${DEVICE_ALIAS}`)
  }
  if (hasIpv6) plan.push(...planNoLinkLocal(name, link, local.mtuBytes))
  return plan
}

/** Returns the commands that give the device one address of each family and set it up; none if it is so already. */
export function planAddresses(local: LocalVtep, link: LinkInfo | null): string[] {
  const name = local.deviceName
  const commands = addressChanges(local, link).flatMap(({ missing, surplus }) => [
    ...missing.map((address) => addAddress(address, name)),
    ...surplus.map((address) => `address delete ${address} dev ${name}`),
  ])
  return link?.flags.includes('UP') === true ? commands : [...commands, `link set dev ${name} up`]
}

/** Compares the addresses of the device with the first address of the node's subnet, for each family. */
function addressChanges({ networks }: LocalVtep, link: LinkInfo | null): { missing: string[]; surplus: string[] }[] {
  const ipv4 = networkFor(networks, 'ipv4')
  // As in flannel, the daemon owns the IPv4 addresses in the pod network, and all IPv6 addresses but link-local ones.
  const owned = { ipv4: ipv4 === undefined ? [] : addressesIn(link, ipv4.network), ipv6: globalIpv6Addresses(link) }
  return IP_FAMILIES.map((family) => {
    const subnet = networkFor(networks, family)?.subnet
    const wanted = subnet === undefined ? [] : [formatHost(subnet.address)]
    return {
      missing: wanted.filter((address) => !owned[family].includes(address)),
      surplus: owned[family].filter((address) => !wanted.includes(address)),
    }
  })
}

function globalIpv6Addresses(link: LinkInfo | null): string[] {
  const ipv6 = (link?.addr_info ?? []).filter(({ family, scope }) => family === 'inet6' && scope === 'global')
  return ipv6.map(({ local, prefixlen }) => `${local}/${prefixlen}`)
}

/**
 * Checks whether `ensureKernelDevice` would work, without changing anything. The port is tried only where the kernel has no
 * VXLAN device: devices with the same port share it.
 * @throws FlanneletteError `device-foreign`, `device-busy`, `port-busy`, `host-command`
 */
export async function probeKernelDevice(local: VtepPlan, udpChecksum: boolean, where: InNamespace): Promise<void> {
  const link = await readLink(local.deviceName, where)
  requireUsable(link, local, udpChecksum)
  if (ENCAPSULATIONS[local.encapsulation].protocol !== 'udp') return
  const sharing = await showJson<LinkInfo>('ip', ['link', 'show', 'type', 'vxlan'], where)
  if (where.namespace === undefined && sharing.length === 0) await tryPort(local)
}

function portBusy(local: Pick<VtepPlan, 'port'>, cause: unknown): FlanneletteError {
  return new FlanneletteError('port-busy', `UDP port ${local.port} is in use by another program`, {
    remedy: steps(
      step('Find the program that holds the port.', sh`ss -lunp ${`sport = :${local.port}`}`),
      'Stop that program, or choose a different port in the network config.',
    ),
    cause,
  })
}

/**
 * Creates or adopts the device, and corrects it. A device of the daemon that does not fit is created again; a fitting one
 * that flannel left is adopted; any other is refused. A device that cannot be completed is deleted.
 * @throws FlanneletteError `device-foreign`, `port-busy`, `not-permitted`, `host-command`
 */
export async function ensureKernelDevice(
  local: LocalVtep,
  udpChecksum: boolean,
  where: InNamespace,
): Promise<DeviceWork> {
  const name = local.deviceName
  let link = await readLink(name, where)
  const differences = requireUsable(link, local, udpChecksum)
  const lostRoutes = differences.length > 0 ? await lostRoutesClause(name, where) : ''
  if (differences.length > 0) {
    await batch('ip', [`link delete dev ${name}`], where)
    link = null
  }
  const plan = planDevice(await withFittingMtu(local, link, where), link, udpChecksum, kernelHasIpv6())
  try {
    await batch('ip', plan, where)
    if (networkFor(local.networks, 'ipv6') !== undefined) await allowIpv6(name, where)
    const addresses = planAddresses(local, link)
    await batch('ip', addresses, where)
    plan.push(...addresses)
  } catch (error) {
    if (link === null) await batch('ip', [`link delete dev ${name}`], where).catch(() => {})
    throw explainDeviceFailure(error, local)
  }
  await ignoreRouterAdvertisements(name, where)
  if (differences.length > 0) return { what: 'recreated', why: differences, lostRoutes }
  if (link === null) return { what: 'created', why: [] }
  if (plan.length === 0) return { what: 'kept', why: [] }
  return {
    what: 'repaired',
    why: plan,
    removedAddresses: addressChanges(local, link).flatMap(({ surplus }) => surplus),
  }
}

export interface DeviceWork {
  readonly what: 'kept' | 'repaired' | 'created' | 'recreated'
  /** What did not fit, for a device that was created again; the commands, for a repaired one. */
  readonly why: readonly string[]
  /** For a device that was created again: see `lostRoutesClause`. */
  readonly lostRoutes?: string
  /** For a repaired device: the addresses that were deleted, with their lengths. */
  readonly removedAddresses?: readonly string[]
}

/**
 * Limits the MTU to what the lower device leaves room for: the kernel reduces it silently for a new device, and refuses to set
 * it for an existing one. The daemon has logged a warning for a config with a larger MTU.
 */
async function withFittingMtu(local: LocalVtep, link: LinkInfo | null, where: InNamespace): Promise<LocalVtep> {
  if (link?.mtu === local.mtuBytes) return local
  const lower = await readLink(local.underlayInterface, where)
  const maxBytes = (lower?.mtu ?? Number.POSITIVE_INFINITY) - overheadBytes(local.encapsulation, isOverIpv6(local))
  return { ...local, mtuBytes: Math.min(local.mtuBytes, maxBytes) }
}

/**
 * Returns why the existing device must be created again; empty when it fits or is absent. The TUN of an earlier run is
 * the daemon's too, unless a process holds it.
 * @throws FlanneletteError `device-busy`, `device-foreign` for a device that neither fits nor may be deleted
 */
function requireUsable(link: LinkInfo | null, local: VtepPlan, udpChecksum: boolean): string[] {
  if (link === null) return []
  const differences = deviceDifferences(link, local, udpChecksum)
  const device = evaluateOverlayDevice(local.deviceName, link)
  if (device.kind === 'ours' && isAttached(link)) throw deviceBusy(local.deviceName)
  if (differences.length === 0 || isOurDevice(link) || device.kind !== 'foreign') return differences
  const message = `${local.deviceName} is ${device.what} that is not ours (${differences.join('; ')})`
  const remedy = step('If nothing needs that device, delete it.', device.removeCommand)
  throw new FlanneletteError('device-foreign', message, { remedy })
}

export function explainDeviceFailure(error: unknown, local: VtepPlan): unknown {
  if (!(error instanceof FlanneletteError)) return error
  if (/Address already in use/.test(error.message)) return portBusy(local, error)
  const linkKind = ENCAPSULATIONS[local.encapsulation].linkKind ?? local.encapsulation
  if (/VXLAN device with the specified VNI already exists|File exists/.test(error.message)) {
    const remedy = steps(
      step('Find the other device.', sh`ip -d link show type ${linkKind}`),
      'If no program needs that device, delete it.',
    )
    return new FlanneletteError('device-foreign', requireKernelTunnel(local).duplicate(local), { remedy, cause: error })
  }
  if (/Unknown device type|Operation not supported/i.test(error.message)) {
    return new FlanneletteError('host-command', `this kernel has no ${linkKind} device`, {
      remedy: steps(
        step('Load the kernel module.', sh`modprobe ${linkKind}`),
        'Or use --dataplane userspace, which does not need the module.',
      ),
      cause: error,
    })
  }
  return error
}

/** The local address tells the device from `tunl0`, which the module creates. */
function ipipArguments({ underlayAddress }: VtepPlan): string {
  return `type ipip local ${formatAddress(underlayAddress)} nopmtudisc ttl inherit`
}
