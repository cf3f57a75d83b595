// Checks if another host refuses IP in IP, as udp-refusal.ts does for a port. Silence proves nothing: a host with the module
// tunnel4 knows the protocol even without a tunnel.
import { setTimeout } from 'node:timers/promises'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import { probeIpip } from '../../../../dataplane/internal.ts'
import type { UdpResponse } from '../../../host/udp-refusal.ts'

/** Sends from `localAddress` and listens for `waitMs`. Without CAP_NET_RAW nothing is sent, and the result is `silent`. */
export async function askIpip(address: string, localAddress: string, waitMs: number): Promise<UdpResponse> {
  const peer = parseIpv4(address)
  const local = parseIpv4(localAddress)
  const probe = peer === null || local === null ? null : await probeIpip(local, peer)
  if (probe === null) return 'silent'
  await setTimeout(waitMs)
  return probe.end() ? 'refused' : 'silent'
}
