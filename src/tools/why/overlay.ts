// Chooses how a packet is followed through the overlay device of a stack: by WireGuard's peers, or by an engine.
import { backendOf } from '../../model/status/status-backend.ts'
import type { PacketPath } from './path.ts'
import type { Departure, InTunnel } from './position.ts'
import { enterTunnel, leaveTunnel, sentByPeer, type Tunnelled } from './tunnel.ts'
import { encrypt, encryptedByPeer } from './wireguard.ts'

/** Returns `null` if the path has ended. */
export async function enterOverlay(path: PacketPath, departure: Departure): Promise<InTunnel | null> {
  return findsPeerByKey(departure) ? encrypt(path, departure) : withExit(enterTunnel(path, departure))
}

/**
 * Returns what a peer sends for a packet that arrives on the device; `null` if the path has ended.
 * @param behind an address that is routed through that peer
 */
export async function arriveByOverlay(path: PacketPath, arrival: Departure, behind: string): Promise<InTunnel | null> {
  if (findsPeerByKey(arrival)) return encryptedByPeer(path, arrival, behind)
  return withExit(sentByPeer(path, arrival, behind))
}

function findsPeerByKey({ stack }: Departure): boolean {
  return backendOf(stack.view!.status!).nextHop === 'key'
}

export function withExit(sent: Tunnelled | null): InTunnel | null {
  return sent && { ...sent, leave: (path, stack) => leaveTunnel(path, stack, sent) }
}
