// Tries the backend of a new config beside the running daemon, before that is stopped: its programs, keys, driver, devices,
// ports and cloud. A device or port that the running daemon holds cannot be tried, so a spare one stands in for it.

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { formatAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { type LinkInfo, showJson } from '../../host/ip.ts'
import { mapTunnels, type NodePlan, vtepsOf } from '../backend/node.ts'
import { type BackendHost, kernelBlocker, openBackend } from '../backend/open-backend.ts'
import { tryPort, tryPortInBothFamilies } from '../backend/tunnel-port.ts'
import { PROBE_DEVICE } from '../backend/userspace/overlay-device.ts'

export interface BackendCheck {
  readonly config: BackendConfig
  readonly node: NodePlan
  readonly running: BackendConfig
  /** It must share no descriptors with the daemon of this process. */
  readonly host: BackendHost
}

/** Leaves nothing on the host. @throws FlanneletteError as `Backend.prepare` */
export async function checkBackend({ config, node, running, host }: BackendCheck): Promise<void> {
  // The preparation of this backend runs a command of the operator, which may change the host.
  if (config.commands !== undefined) return
  if (config.cloud !== undefined) {
    const { checkCloud } = await import('../backend/cloud/cloud-check.ts')
    return checkCloud(config.cloud, formatAddress(node.tunnels[0].underlayAddress), host.cloud())
  }
  const backend = await openBackend(config, host)
  const { dataplane } = backend.report()
  const plan = await withSpares(node, running)
  // Under the real names of the devices, which select the key of the remedy. The preparation skips a device that exists.
  if (config.wireguard !== undefined) {
    for (const tunnel of vtepsOf(node)) if (!portsOf(running).includes(tunnel.port)) await tryPortInBothFamilies(tunnel)
  }
  try {
    await backend.prepare(plan)
  } catch (error) {
    // A route into the running device conflicts with the spare one only. The check of the host has used the real names.
    if (!(error instanceof FlanneletteError) || error.code !== 'network-overlap') throw error
  } finally {
    await backend.stop('keep')
  }
  if (dataplane === 'kernel') await checkKernelDevice(plan, host)
}

function portsOf({ port, ipv6Port }: BackendConfig): number[] {
  return [port, ipv6Port ?? 0].filter(Boolean)
}

async function withSpares(node: NodePlan, running: BackendConfig): Promise<NodePlan> {
  const heldDevices = [running.deviceName, running.ipv6DeviceName].filter(Boolean)
  const heldPorts = portsOf(running)
  const sparePort = await findFreePort()
  const tunnels = mapTunnels(node.tunnels, (tunnel, index) => {
    const { deviceName, port = node.port } = tunnel
    return {
      ...tunnel,
      deviceName: heldDevices.includes(deviceName) ? `${PROBE_DEVICE}${index}` : deviceName,
      port: heldPorts.includes(port) ? sparePort : port,
    }
  })
  return { ...node, tunnels }
}

async function findFreePort(): Promise<number> {
  const socket = createSocket('udp4')
  await once(socket.bind(0), 'listening')
  const { port } = socket.address()
  await once(socket.close(), 'close')
  return port
}

/** The preparation creates no device, and leaves the port out on a host that has a VXLAN device. */
async function checkKernelDevice(plan: NodePlan, host: BackendHost): Promise<void> {
  const backend = BACKENDS[plan.backend]
  const dropCause = await kernelBlocker(backend, host)
  if (dropCause !== null) {
    throw new FlanneletteError('host-command', dropCause, {
      remedy: 'Use --dataplane userspace, which does not need this kernel feature.',
    })
  }
  if (backend.protocol !== 'udp') return
  const devices = await showJson<LinkInfo>('ip', ['link', 'show', 'type', backend.linkKind!])
  const sharedPorts = devices.map(({ linkinfo }) => linkinfo?.info_data?.port)
  for (const vtep of vtepsOf(plan)) if (!sharedPorts.includes(vtep.port)) await tryPort(vtep)
}
