// When a changed status is worth a write to a disk. With its journal, each write costs a file system tens of kilobytes, and
// traffic changes the status every second, which would wear an SD card out. The file cannot be a link into /run, because
// released programs refuse a link, and because the last status must survive a reboot.
import { statfsSync } from 'node:fs'
import { orNull } from '../../base/or-null.ts'
import type { DaemonStatus, PeerStatus } from '../../model/status/daemon-status.ts'
import { isSilent } from '../../model/status/peer-watch.ts'

/** Time for which counters stay unwritten, and in which one more event may be written, milliseconds. */
const REST_MS = 600_000
/** The counters of a larger file stay unwritten for proportionally longer. */
const USUAL_BYTES = 32 * 1024
/** Events that are written without a rest. A fault that comes and goes all day uses them up. */
const MAX_EVENT_WRITES = 100
/** The types of tmpfs and ramfs in statfs(2). */
const MEMORY_TYPES: readonly number[] = [0x01021994, 0x858458f6]

export class StatusWrites {
  #last: { readonly state: string; readonly events: string; readonly dueMs: number } | null = null
  /** The boot-clock time at which all writes so far would have ended, had each been followed by a rest. */
  #restedMs = 0

  /** Returns whether a status that differs from the written one must be written now. */
  isDue(status: DaemonStatus, nowMs: number): boolean {
    const last = this.#last
    if (last === null || status.state !== last.state || nowMs >= last.dueMs) return true
    return this.#restedMs - nowMs < MAX_EVENT_WRITES * REST_MS && eventsOf(status) !== last.events
  }

  record(status: DaemonStatus, bytes: number, nowMs: number): void {
    const events = eventsOf(status)
    if (events !== this.#last?.events) {
      const limitMs = nowMs + (MAX_EVENT_WRITES + 1) * REST_MS
      this.#restedMs = Math.min(limitMs, Math.max(this.#restedMs, nowMs) + REST_MS)
    }
    this.#last = { state: status.state, events, dueMs: nowMs + REST_MS * Math.max(1, bytes / USUAL_BYTES) }
  }
}

/** Returns the status without the parts that traffic and time change. */
function eventsOf({ since, counters, offenders, health, conditions, peers, ...rest }: DaemonStatus): string {
  const faults = conditions?.map(({ code, subject, severity, message }) => {
    if (code === 'source-refused') return code // its subject is the sender of the latest packet
    return severity === 'notice' ? `${code} ${subject}` : message
  })
  return JSON.stringify([rest, health?.live, health?.ready, faults, peers.map(eventsOfPeer)])
}

function eventsOfPeer({ traffic, sessions, state, expiresAt, revision, ...rest }: PeerStatus): unknown {
  const endpoints = sessions?.map(({ publicKey, endpoint, lastHandshake }) => [
    publicKey,
    endpoint,
    lastHandshake !== null,
  ])
  return [rest, isSilent({ state }), endpoints]
}

export function isInMemory(directory: string): boolean {
  return MEMORY_TYPES.includes(orNull(() => statfsSync(directory).type) ?? 0)
}
