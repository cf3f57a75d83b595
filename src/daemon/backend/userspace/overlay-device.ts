// The overlay device of the userspace dataplane: opens its queues, configures address, MTU and routes, and checks them. A kernel
// VTEP of an earlier run forwards without a daemon and holds name and port until it is deleted: it is deleted only when
// everything else has succeeded.

import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { formatPrefix, type OperatorSettings } from '../../../../dataplane/index.ts'
import { errno, readDeviceMtu, type TunFailure } from '../../../../dataplane/linux.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import type { SharedDescriptors } from '../../../base/shared-descriptors.ts'
import { linkOperand } from '../../../base/shell-command.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { deviceColumns } from '../../../host/interface.ts'
import { batch, type LinkInfo, readLink, showJson } from '../../../host/ip.ts'
import {
  configureOverlayLink,
  deviceBusy,
  inspectOverlayDevice,
  isAttached,
  removeOverlayLink,
} from '../../../host/overlay-link.ts'
import { isOurDevice } from '../../../host/ownership.ts'
import { networkAdminMissing } from '../../../host/process.ts'
import { lostRoutesClause } from '../../../host/routes/host-routing.ts'
import { sharedReadings } from '../../../host/shared-readings.ts'
import type { LocalNetwork, LocalVtep, VtepPlan } from '../node.ts'
import { warnOfRemovedAddresses } from '../removed-addresses.ts'
import { hasIpv6Address, hasRoute, readRouteList } from '../routes/proc-route.ts'
import { adoptQueues, type DeviceQueues, openQueues } from './device-queues.ts'
import type { QueueMemory } from './queue-memory.ts'

/**
 * Creates or opens the device; see openQueues. One that an earlier run made with one queue cannot serve several workers, and
 * is created again. @throws FlanneletteError device-foreign, device-busy, tun-unavailable, not-permitted
 */
export async function openDevice(
  deviceName: string,
  settings: OperatorSettings & QueueMemory,
  log: Log,
): Promise<DeviceQueues> {
  const present = await inspectOverlayDevice(deviceName)
  if (present.kind === 'foreign') {
    throw new FlanneletteError('device-foreign', `${deviceName} is already there: ${present.what}`, {
      remedy: step('If nothing needs that device, delete it.', present.removeCommand),
    })
  }
  // The kernel refuses this only for a device with one queue; to one with several it would attach another queue.
  if (present.kind === 'ours' && isAttached(present.link)) throw deviceBusy(deviceName)
  let opened = await openQueues(deviceName, settings, settings.workers)
  if (present.kind === 'ours' && 'step' in opened && opened.step === 'attach' && opened.errno === errno.EINVAL) {
    const lost = await lostRoutesClause(deviceName)
    const why = `${deviceName} was made for one worker`
    log.warn('device-recreated', `replaced the device: ${why}; packets are lost for a moment${lost}`)
    await removeOverlayLink(deviceName)
    opened = await openQueues(deviceName, settings, settings.workers)
  }
  sharedReadings.forget()
  if ('step' in opened) throw tunError(deviceName, opened)
  return opened
}

/** Uses the queues of a predecessor; resolves with `null` without one. @throws FlanneletteError tun-unavailable */
export async function adoptDevice(
  deviceName: string,
  settings: OperatorSettings & QueueMemory,
  shared: SharedDescriptors,
) {
  const adopted = await adoptQueues(deviceName, settings, shared)
  if (adopted !== null && 'step' in adopted) throw tunError(deviceName, adopted)
  return adopted
}

/** Sets addresses, MTU, the length of the queues, and routes. */
export async function configureDevice(local: LocalVtep, queuePackets: number, log: Log): Promise<void> {
  const { deviceName: name, mtuBytes } = local
  const networks = local.networks.map(({ network, subnet }) => ({ network, address: subnet.address }))
  warnOfRemovedAddresses(await configureOverlayLink({ name, mtuBytes, queuePackets, networks }), local, log)
}

/** Whether the device is configured, by a check that is cheap enough to run often. */
export async function isConfigured(local: LocalVtep): Promise<boolean> {
  return (await isRouted(local)) && (await readDeviceMtu(local.deviceName)) === local.mtuBytes
}

/**
 * Whether the kernel sends the networks' packets into the device: not when it is down or has lost its IPv4 address. An IPv6
 * route remains without its address, so the address is checked too.
 */
async function isRouted({ networks, deviceName }: LocalVtep): Promise<boolean> {
  for (const local of networks) {
    if (!(await hasNetworkRoute(local, deviceName))) return false
    if (local.family === 'ipv4') continue
    const addresses = readFileSync('/proc/thread-self/net/if_inet6', 'latin1')
    if (!hasIpv6Address(addresses, local.subnet.address, deviceName)) return false
  }
  return true
}

async function hasNetworkRoute({ family, network }: LocalNetwork, deviceName: string): Promise<boolean> {
  const list = readRouteList(family)
  if (list !== null) return hasRoute(list, network, deviceName)
  if (deviceColumns(deviceName) === null) return false
  const selector = ['exact', formatPrefix(network), 'dev', deviceName]
  return (await showJson('ip', [family === 'ipv4' ? '-4' : '-6', 'route', 'show', ...selector])).length > 0
}

/** Packets that the device's full queues lost before the engine could read them, as the kernel counts them (proc(5)). */
export function transmitDropped(deviceName: string): number {
  return deviceColumns(deviceName)?.[11] ?? 0
}

function tunError(name: string, failure: TunFailure): FlanneletteError {
  if (failure.step === 'open' && (failure.errno === errno.EACCES || failure.errno === errno.EPERM)) {
    return new FlanneletteError('not-permitted', `/dev/net/tun may not be opened (errno ${failure.errno})`, {
      remedy:
        'Run the daemon as root. Start a container with --device /dev/net/tun --cap-add NET_ADMIN. A pod may need privileged: true.',
    })
  }
  if (failure.step === 'open') {
    return new FlanneletteError('tun-unavailable', `/dev/net/tun cannot be opened (errno ${failure.errno})`, {
      remedy: steps(
        step('Load the kernel module.', sh`modprobe tun`),
        step('If the device file is missing, create it.', sh`mkdir -p /dev/net && mknod /dev/net/tun c 10 200`),
        'If the kernel was built without CONFIG_TUN, use the host-gw backend.',
      ),
    })
  }
  if (failure.errno === errno.EBUSY) return deviceBusy(name)
  if (failure.errno === errno.EPERM) return networkAdminMissing(name)
  return new FlanneletteError(
    'tun-unavailable',
    `${name} cannot be created (${failure.step}, errno ${failure.errno})`,
    {
      remedy: step('If a device with this name is left over, delete it.', sh`ip link delete ${linkOperand(name)}`),
    },
  )
}

/** @throws FlanneletteError `config-invalid`: packets that are read from a TUN have no mark */
export function refuseGroupPolicy({ groupPolicy }: Pick<VtepPlan, 'groupPolicy'>): void {
  if (groupPolicy !== true) return
  throw new FlanneletteError('config-invalid', 'Backend.GBP is true, and only the kernel sees the marks of packets', {
    remedy: 'Use --dataplane kernel on every node, or set Backend.GBP to false for all nodes.',
  })
}

/** Name of the TUN that is opened instead while the VTEP holds the name; not persistent. */
export const PROBE_DEVICE = 'flannel.try'

/**
 * Whether the kernel's VTEP or ipip device of a previous run holds the device's name. With `replacesFlannel` any VTEP with the name and
 * the VNI counts.
 * @throws FlanneletteError `port-busy` when the port would stay taken without it, `host-command`
 */
export async function findOwnVtep(
  { encapsulation, deviceName, port, underlayAddress, vni }: VtepPlan,
  replacesFlannel = false,
): Promise<boolean> {
  const { protocol, linkKind } = ENCAPSULATIONS[encapsulation]
  if (protocol !== 'udp') {
    const link = await readLink(deviceName)
    return link?.linkinfo?.info_kind === linkKind && (isOurDevice(link) || replacesFlannel)
  }
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  const vteps = links.filter(({ linkinfo }) => linkinfo?.info_kind === 'vxlan')
  const isOwn = (link: LinkInfo) => isOurDevice(link) || (replacesFlannel && link.linkinfo?.info_data?.id === vni)
  if (!vteps.some((link) => link.ifname === deviceName && isOwn(link))) return false
  const overIpv6 = typeof underlayAddress === 'bigint'
  const other = vteps.find(({ ifname, linkinfo }) => {
    const { port: taken, local6 } = linkinfo?.info_data ?? {}
    // The kernel has a separate socket for each family.
    return ifname !== deviceName && taken === port && (local6 !== undefined) === overIpv6
  })
  if (other === undefined) return true
  throw new FlanneletteError(
    'port-busy',
    `UDP port ${port} is already used by the kernel vxlan device ${other.ifname}`,
    {
      remedy: 'Use --dataplane kernel, which can share the port, or choose a different Backend.Port.',
    },
  )
}

/**
 * Deletes it, with its routes and entries. It is renamed first: a flanneld that still runs waits for the deletion of a device
 * with this name, and would then replace the TUN by a new VTEP. @throws FlanneletteError `host-command`
 */
export async function removeOwnVtep(deviceName: string, log: Log): Promise<void> {
  const message = `replaced the kernel VTEP ${deviceName} by a TUN; packets are lost for a moment`
  log.warn('device-recreated', message + (await lostRoutesClause(deviceName)))
  const renamed = `flannel.x${randomBytes(3).toString('hex')}`
  const rename = [`link set dev ${deviceName} down`, `link set dev ${deviceName} name ${renamed}`]
  await batch('ip', [...rename, `link delete dev ${renamed}`])
}
