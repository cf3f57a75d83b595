// Sends a connection attempt or an echo request from any network namespace, and tells who has responded.
import { setTimeout as pause } from 'node:timers/promises'
import { formatAddress } from '../../../../dataplane/index.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import type { Path } from '../../node/path.ts'
import type { ProbeResponse, ProbeTarget } from '../connection-probe.native.ts'

export interface ProbeRound {
  readonly waitMs: number
  readonly resendMs: number
  /** Ends the wait early. */
  readonly signal?: AbortSignal | undefined
}

const MAX_POLL_MS = 50

/** Resolves with `null` for silence. @throws Error if this process may not enter the namespace or open the sockets */
export async function sendProbe(
  target: ProbeTarget,
  { waitMs, resendMs, signal }: ProbeRound,
): Promise<ProbeResponse | null> {
  const { ConnectionProbe } = await import('../connection-probe.native.ts')
  const sockets = new ConnectionProbe(target)
  const startMs = performance.now()
  let nextSendMs = 0
  try {
    for (let elapsedMs = 0; elapsedMs < waitMs && !signal?.aborted; elapsedMs = performance.now() - startMs) {
      if (elapsedMs >= nextSendMs) {
        sockets.send()
        nextSendMs = elapsedMs + resendMs
      }
      await pause(Math.min(1 + elapsedMs, MAX_POLL_MS))
      const response = sockets.poll()
      if (response !== null) return response
    }
    return null
  } finally {
    sockets.close()
  }
}

export function isAnswer(response: ProbeResponse | null): boolean {
  return response?.kind === 'connected' || response?.kind === 'reset'
}

export function isFromPeer(response: ProbeResponse | null, { publicIp, subnet }: Path): boolean {
  if (response === null || !('by' in response)) return false
  const sender = formatAddress(response.by)
  return sender === publicIp || covers(subnet, sender)
}
