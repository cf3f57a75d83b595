// Reads from a daemon's status what a trace needs to know about its node.

import { FlanneletteError, usageError } from '../../base/errors.ts'
import { localSocketError } from '../../base/local-socket.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { apiSocketOf } from '../../model/instances/daemon-arguments.ts'
import { findStatus, type StatusLocation } from '../../model/instances/status-source.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import type { TracedDaemon } from './journey/live.ts'

export interface FoundDaemon extends TracedDaemon {
  readonly pid: number
}

/**
 * @param filter of the trace, for the command that replaces it where the kernel forwards
 * @throws FlanneletteError if the daemon cannot be traced
 */
export async function daemonAt(location: StatusLocation, hostName?: string, filter = ''): Promise<FoundDaemon> {
  const { isLive, status } = await findStatus(location)
  const { pid, node, lease, dataplane } = status
  const socketPath = location.apiSocket ?? apiSocketOf(pid, location.stateDirectory)
  if (!isLive) throw localSocketError(socketPath)
  if (node === null || lease === null) {
    throw new FlanneletteError('daemon-unreachable', `the daemon at ${socketPath} does not forward packets yet`, {
      remedy: 'check it with flannelette status',
    })
  }
  const name = hostName ?? lease.publicIp
  const { device, mac, vni, port, underlayAddress, underlayInterface, ipv6Device } = node
  const { engine: encapsulation } = backendOf(status)
  if (dataplane !== 'userspace' || encapsulation === null) {
    const remedy = connectionsRemedy(filter)
    throw usageError(`the packets of ${name} do not pass through its daemon (dataplane ${dataplane})`, remedy)
  }
  const ipv6Tunnel = ipv6Device
    ? { device: ipv6Device.device, mac: ipv6Device.mac, underlayAddress: ipv6Device.underlayAddress }
    : null
  return {
    pid,
    socketPath,
    addresses: [...new Set([lease.publicIp, lease.publicIpv6 ?? lease.publicIp])],
    node: { name, encapsulation, device, mac, vni, port, underlayAddress, underlayInterface, ipv6Tunnel },
  }
}

/** Returns the remedy for a node whose packets pass through no daemon. */
export function connectionsRemedy(filter: string): string {
  const command = shellCommand('flannelette', 'trace', '--connections', ...(filter === '' ? [] : [filter]))
  return `follow its connections in a capture: ${command}`
}
