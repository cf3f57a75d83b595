// What the session of a WireGuard device with a peer says about the path to it, for `doctor`, `ping` and `why`.

import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { prefixed, type Remedy, sh, step, steps } from '../../base/remedy.ts'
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
  `Set Backend.PersistentKeepaliveInterval to ${DEFAULT_KEEPALIVE_SECONDS}.`,
  `Backend.PersistentKeepaliveInterval=${DEFAULT_KEEPALIVE_SECONDS}`,
)

/** @param natEndpoint the result of {@link natEndpointOf} */
export function withNatCause(natEndpoint: string | undefined, remedy: Remedy): Remedy {
  if (natEndpoint === undefined) return remedy
  return steps(
    `The peer is behind NAT: its packets came from ${natEndpoint}, which is not the address in its lease.`,
    'A NAT drops the mapping of an idle peer.',
    KEEPALIVE_REMEDY,
    prefixed('If that does not help, ', remedy),
  )
}

/** WireGuard answers no message that it cannot verify, so only the peer can tell a firewall from an old key or clock. */
export function silentSessionRemedy(
  { lastHandshake }: SessionStatus,
  peer: string,
  natEndpoint: string | undefined,
): Remedy {
  const check = step("Check the peer's firewall, config and clock.", sh`flannelette doctor`, peer)
  const state = lastHandshake === null ? 'no handshake has succeeded' : `the last handshake was at ${lastHandshake}`
  return steps(`In WireGuard, ${state}.`, withNatCause(natEndpoint, check))
}
