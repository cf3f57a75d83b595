// What the session of a WireGuard device with a peer says about the path to it, for `doctor`, `ping` and `why`.
import { formatAddress, parseIpAddress } from '../../../dataplane/index.ts'
import { shellCommand } from '../../base/shell-command.ts'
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

/** Returns where a device sends to; `null` if it knows no address of the peer. */
export function endpointOf({ publicIp, publicIpv6 }: PeerView, session?: SessionStatus): PeerEndpoint | null {
  const [, text = '', port] = /^\[?([^%\]]+).*:(\d+)$/.exec(session?.endpoint ?? '') ?? []
  const value = parseIpAddress(text)
  if (value === null) return null
  const address = formatAddress(value)
  return { address, port: Number(port), isBehindNat: address !== publicIp && address !== publicIpv6 }
}

/** WireGuard answers no message that it cannot verify, so these causes look the same from here. The likeliest is first. */
export function silenceCauses(port: number): string[] {
  return [
    `a firewall on the path: ${shellCommand('tcpdump', '-ni', 'any', 'udp', 'port', port)} there shows nothing`,
    'one node does not have the present key of the other: both must reach the store; compare flannelette status -o json',
    'the nodes have started with different values of Backend.PSK: restart the daemon that reports config-changed',
    'the peer is behind NAT and has not sent first: set Backend.PersistentKeepaliveInterval to 25',
  ]
}

/** Returns a clause on the last handshake, with its time. */
export function handshakeInWords({ lastHandshake }: SessionStatus): string {
  return lastHandshake === null ? 'no handshake has succeeded' : `the last handshake was at ${lastHandshake}`
}
