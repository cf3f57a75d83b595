// What the session of a WireGuard device with a peer says about the path to it, for `doctor`, `ping` and `why`.

import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { type Remedy, sh, step, steps } from '../../base/remedy.ts'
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

export function natCause(natEndpoint: string): Remedy {
  return steps(
    `The peer is behind NAT: its packets came from ${natEndpoint}, which is not the address in its lease.`,
    'A NAT drops the mapping of an idle peer.',
    KEEPALIVE_REMEDY,
  )
}

/**
 * WireGuard answers no message that it cannot verify, so these causes look the same from here. The likeliest is first.
 * @param natEndpoint the result of {@link natEndpointOf}
 */
export function silenceCauses(port: number, natEndpoint?: string): Remedy[] {
  const causes = [
    steps(
      step('A firewall may drop the packets. Check the firewall of the peer.', sh`flannelette doctor`, 'the peer'),
      step(
        'If a firewall on the path drops them, this capture shows nothing.',
        sh`tcpdump -ni any udp port ${port}`,
        'the peer',
      ),
    ),
    step(
      "One node may lack the other's current key. Check that both reach the store, and compare their keys.",
      sh`flannelette status -o json`,
      'both nodes',
    ),
    'The nodes may have started with different values of Backend.PSK. Restart the daemon that reports config-changed.',
    step(
      "A node's clock may have gone back, for example at a reboot, so that the other node refuses its handshakes. Compare the clocks.",
      sh`date`,
      'both nodes',
    ),
  ]
  if (natEndpoint !== undefined) return [natCause(natEndpoint), ...causes]
  return [
    ...causes,
    steps('The peer may be behind NAT, where it is unreachable until it sends a packet.', KEEPALIVE_REMEDY),
  ]
}

export function handshakeInWords({ lastHandshake }: SessionStatus): string {
  return lastHandshake === null ? 'no handshake has succeeded' : `the last handshake was at ${lastHandshake}`
}
