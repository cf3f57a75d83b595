// Chooses how a packet is followed through the overlay device of a stack: by WireGuard's peers, or by an engine.
import { backendOf } from '../../model/status/status-backend.ts'
import type { Course } from './course.ts'
import type { Departure, InTunnel } from './position.ts'
import { enterTunnel, leaveTunnel, sentByPeer, type Tunnelled } from './tunnel.ts'
import { encrypt, encryptedByPeer } from './wireguard.ts'

/** Returns `null` if the course has ended. */
export async function enterOverlay(course: Course, departure: Departure): Promise<InTunnel | null> {
  return findsPeerByKey(departure) ? encrypt(course, departure) : withExit(await enterTunnel(course, departure))
}

/**
 * Returns what a peer sends for a packet that arrives on the device; `null` if the course has ended.
 * @param behind an address that is routed through that peer
 */
export async function arriveByOverlay(course: Course, arrival: Departure, behind: string): Promise<InTunnel | null> {
  if (findsPeerByKey(arrival)) return encryptedByPeer(course, arrival, behind)
  return withExit(await sentByPeer(course, arrival, behind))
}

function findsPeerByKey({ stack }: Departure): boolean {
  return backendOf(stack.view!.status!).nextHop === 'key'
}

export function withExit(sent: Tunnelled | null): InTunnel | null {
  return sent && { ...sent, leave: (course, stack) => leaveTunnel(course, stack, sent) }
}
