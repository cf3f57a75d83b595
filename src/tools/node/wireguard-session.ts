// What the session of a WireGuard device with a peer says about the path to it, for `doctor`, `ping` and `why`.

import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { DEFAULT_KEEPALIVE_SECONDS } from '../../config/backends/wireguard.ts'
import { withNetworkSet } from '../../config/network-set-remedy.ts'
import type { SessionStatus } from '../../model/status/wireguard-status.ts'
import type { PeerView } from './node-view.ts'

export interface PeerEndpoint {
  readonly address: string
  readonly port: number
  /** True if the lease has other addresses: the device has learnt this one from the peer's packets. */
  readonly isBehindNat: boolean
}

export function sessionOn({ sessions }: PeerView, device: string): SessionStatus | undefined {
  return sessions?.find((session) => session.device === device)
}

/** Returns where a device sends to, which may be the hub; `null` if it knows no address of the peer. */
export function endpointOf({ publicIp, publicIpv6 }: PeerView, session?: SessionStatus): PeerEndpoint | null {
  const [, text = '', port] = /^\[?([^%\]]+).*:(\d+)$/.exec((session?.through ?? session)?.endpoint ?? '') ?? []
  const value = parseIpAddress(text)
  if (value === null) return null
  const address = formatAddress(value)
  return { address, port: Number(port), isBehindNat: address !== publicIp && address !== publicIpv6 }
}

/** Returns the endpoint from which the peer was last heard, if its lease does not have that address; else `undefined`. */
export function natEndpointOf(peer: PeerView, session?: SessionStatus): string | undefined {
  if (session === undefined || session.through !== undefined) return undefined
  const endpoint = session.heardFrom ?? session.endpoint
  return endpoint !== null && endpointOf(peer, { ...session, endpoint })?.isBehindNat ? endpoint : undefined
}

export const KEEPALIVE_REMEDY = withNetworkSet(
  `set Backend.PersistentKeepaliveInterval to ${DEFAULT_KEEPALIVE_SECONDS}`,
  `Backend.PersistentKeepaliveInterval=${DEFAULT_KEEPALIVE_SECONDS}`,
)

export function natCause(natEndpoint: string): string {
  const evidence = `it was heard from ${natEndpoint}, which is not the address of its lease`
  return `the peer is behind NAT, which forgets it when it is idle (${evidence}): ${KEEPALIVE_REMEDY}`
}

/**
 * WireGuard answers no message that it cannot verify, so these causes look the same from here. The likeliest is first.
 * @param natEndpoint the result of {@link natEndpointOf}
 */
export function silenceCauses(port: number, natEndpoint?: string): string[] {
  const causes = [
    `a firewall: flannelette doctor on the peer finds a rule there; with one on the path, ${shellCommand('tcpdump', '-ni', 'any', 'udp', 'port', port)} on the peer shows nothing`,
    'one node does not have the present key of the other: both must reach the store; compare flannelette status -o json',
    'the nodes have started with different values of Backend.PSK: restart the daemon that reports config-changed',
    'the clock of one node went back, as at a reboot, and the other refuses its handshakes: compare date on both',
  ]
  if (natEndpoint !== undefined) return [natCause(natEndpoint), ...causes]
  return [...causes, `the peer is behind NAT and has not sent first: ${KEEPALIVE_REMEDY}`]
}

export function handshakeInWords({ lastHandshake }: SessionStatus): string {
  return lastHandshake === null ? 'no handshake has succeeded' : `the last handshake was at ${lastHandshake}`
}
