// Captures in this process. tcpdump either holds packets back without a time limit, or writes each one by itself, which
// takes a fifth of a busy application's rate.
import { openPcapCapture } from '../../../dataplane/internal.ts'
import type { PacketTap, TapOptions } from './packet-tap.ts'

const BLOCK_TIMEOUT_MS = 50

export async function openLibpcapTap(options: TapOptions): Promise<PacketTap> {
  const capture = await openPcapCapture({ ...options, blockTimeoutMs: BLOCK_TIMEOUT_MS })
  return {
    // The kernel may let its timer expire twice, and a busy host runs it late.
    delayMs: 3 * BLOCK_TIMEOUT_MS,
    read: () => capture.read(),
    statistics: () => ({ timeMs: Date.now(), missed: capture.countDropped() }),
    close: () => capture.close(),
  }
}
