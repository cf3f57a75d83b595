// Gives a new WireGuard network other ports if a VPN on the first host has the usual ones. No store exists yet in which
// `network set` could change them.
import { decodeBackend } from '../../config/decode-backend.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import { busyPortInWords } from '../../config/tunnel-port.ts'
import { describeBusyPort } from '../../daemon/backend/tunnel-port.ts'
import { isUdpPortFree } from '../../host/udp-ports.ts'
import type { Report } from '../changes/report.ts'
import { editConfig, parseAssignments } from './edit-config.ts'

export async function withFreePorts(rawConfig: string, report: Report): Promise<string> {
  const {
    type: backend,
    wireguard,
    deviceName,
    port,
    ipv6DeviceName,
    ipv6Port,
  } = decodeBackend(parseNetworkConfig(rawConfig))
  if (wireguard === undefined) return rawConfig
  const tunnels = [{ deviceName, port }]
  if (ipv6DeviceName !== null && ipv6Port !== undefined) tunnels.push({ deviceName: ipv6DeviceName, port: ipv6Port })
  let text = rawConfig
  for (const tunnel of tunnels) {
    if (await isUdpPortFree(tunnel.port)) continue
    const { busy } = await describeBusyPort({ backend, ...tunnel })
    text = editConfig(text, parseAssignments(busy.assignments))
    const choice = `the network gets ${busy.assignments.at(-1)}`
    report.warn(
      `${busyPortInWords(busy)}, so ${choice}. Allow that UDP port in your firewalls in place of ${busy.port}.`,
    )
  }
  return text
}
