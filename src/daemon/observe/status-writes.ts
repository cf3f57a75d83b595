// When a changed status is worth a write to a disk. With its journal, each write costs a file system tens of kilobytes, and
// traffic changes the status every second, which would wear an SD card out. So its counters may be minutes old, and a
// program that needs current ones asks the local socket. The file cannot be a link into /run, which containers cannot follow.
import { statfsSync } from 'node:fs'
import { orNull } from '../../base/or-null.ts'
import type { DaemonStatus, PeerStatus } from '../../model/status/daemon-status.ts'
import { isSilent } from '../../model/status/peer-watch.ts'
import { MAX_USUAL_PEERS, WriteDelay } from '../state/write-delay.ts'

/** Time for which counters stay unwritten, and in which one more event may be written, milliseconds. */
const REST_MS = 600_000
/** The counters of a larger file stay unwritten for proportionally longer. */
const USUAL_BYTES = 32 * 1024
/** Events that are written without a rest. A fault that comes and goes all day uses them up. */
const MAX_EVENT_WRITES = 100
/** Pauses of the traffic that are written without a rest. */
const MAX_PAUSE_WRITES = 20
/** Time from the check that finds other peers to their write, unless that is an event. Checks are at most 5 s apart. */
const PEERS_DELAY_MS = 4000
/** The types of tmpfs and ramfs in statfs(2). */
const MEMORY_TYPES: readonly number[] = [0x01021994, 0x858458f6]

/** Allows a burst of writes, and then one for each rest. */
class WriteBudget {
  readonly #burstMs: number
  /** The boot-clock time at which all writes so far would have ended, had each been followed by a rest. */
  #restedMs = 0

  constructor(burst: number) {
    this.#burstMs = burst * REST_MS
  }

  allows(nowMs: number): boolean {
    return this.#restedMs - nowMs < this.#burstMs
  }

  spend(nowMs: number): void {
    this.#restedMs = Math.min(nowMs + this.#burstMs, Math.max(this.#restedMs, nowMs)) + REST_MS
  }
}

interface LastWrite extends Pick<DaemonStatus, 'state'> {
  readonly events: string
  /** When changed counters are written. */
  readonly dueMs: number
}

export class StatusWrites {
  #last: LastWrite | null = null
  readonly #events = new WriteBudget(MAX_EVENT_WRITES)
  readonly #pauses = new WriteBudget(MAX_PAUSE_WRITES)
  readonly #peers = new WriteDelay(PEERS_DELAY_MS)
  #generation: number | null = null

  /** Call it with each status, before the other methods. */
  notePeers({ generation }: DaemonStatus, nowMs: number): void {
    if (generation !== this.#generation) this.#peers.noteChange(nowMs)
    this.#generation = generation
  }

  /** When a change of the peers must be written; `Infinity` if the file has them all. */
  get peersDueMs(): number {
    return this.#peers.dueMs
  }

  /** Returns whether a status that differs from the written one must be written now. `isPause`: it has stopped changing. */
  isDue(status: DaemonStatus, nowMs: number, isPause = false): boolean {
    const last = this.#last
    if (last === null || status.state !== last.state || nowMs >= last.dueMs) return true
    if (nowMs >= this.peersDueMs) return true
    if (isPause && !isLarge(status) && this.#pauses.allows(nowMs)) return true
    return this.#events.allows(nowMs) && eventsOf(status) !== last.events
  }

  record(status: DaemonStatus, bytes: number, nowMs: number, isPause = false): void {
    const events = eventsOf(status)
    if (events !== this.#last?.events) this.#events.spend(nowMs)
    if (isPause) this.#pauses.spend(nowMs)
    this.#peers.noteWrite()
    this.#last = {
      state: status.state,
      events,
      dueMs: nowMs + REST_MS * Math.max(1, bytes / USUAL_BYTES),
    }
  }
}

export function isLarge({ peers }: DaemonStatus): boolean {
  return peers.length > MAX_USUAL_PEERS
}

export function withoutHealthyPeers(status: DaemonStatus): DaemonStatus {
  return { ...status, peers: status.peers.filter((peer) => isSilent(peer) || peer.state === 'pending') }
}

/** Returns the status without the parts that traffic and time change. In a large file, a peer that joins or leaves is no event. */
function eventsOf(status: DaemonStatus): string {
  const compared = isLarge(status) ? { ...withoutHealthyPeers(status), generation: 0 } : status
  const { since, counters, offenders, health, conditions, peers, ...rest } = compared
  const faults = conditions.map(({ code, subject, severity, message }) => {
    if (code === 'source-refused') return code // its subject is the sender of the latest packet
    return severity === 'notice' ? `${code} ${subject}` : message
  })
  return JSON.stringify([rest, health?.live, health?.ready, faults, peers.map(eventsOfPeer)])
}

function eventsOfPeer({ traffic, sessions, state, expiresAt, revision, ...rest }: PeerStatus): unknown {
  const endpoints = sessions?.map(({ publicKey, endpoint, lastHandshake, through }) => [
    publicKey,
    through?.name,
    endpoint,
    lastHandshake !== null,
  ])
  return [rest, isSilent({ state }), endpoints]
}

export function isInMemory(directory: string): boolean {
  return MEMORY_TYPES.includes(orNull(() => statfsSync(directory).type) ?? 0)
}
