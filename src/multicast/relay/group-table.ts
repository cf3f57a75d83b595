// Who listens to which group: the pods of this node, and those of its peers. Groups and the addresses of relays are signed
// 32-bit numbers.

import { isCarriedGroup } from './filter.ts'
import { type Announcement, MAX_GROUPS } from './relay-message.ts'

/**
 * A group ends when three queries in a row get no report. That one rule covers a leave, a pod that is killed, and the last
 * of several listeners, so a leave needs no handling.
 */
export const QUERY_INTERVAL_MS = 2000
export const QUERY_RESPONSE_MS = 500
const MEMBERSHIP_MS = 3 * QUERY_INTERVAL_MS + 1000
export const ANNOUNCE_INTERVAL_MS = 4000
const SILENCE_MS = 3 * ANNOUNCE_INTERVAL_MS + 2000

interface HeardRelay {
  readonly groups: ReadonlySet<number>
  /** False while that relay says that it does not hear this one. */
  readonly hearsUs: boolean
  readonly heardMs: number
  /** The time of its last response; `-Infinity` before the first. */
  readonly respondedMs: number
}

export class GroupTable {
  /** The groups of this node's pods, and when each ends. */
  readonly local = new Map<number, number>()
  readonly relays = new Map<number, HeardRelay>()
  /** By group, the relays that want it. */
  readonly receivers = new Map<number, readonly number[]>()

  /** Starts or renews a group of this node. */
  join(group: number, nowMs: number): 'new' | 'renewed' | 'not-carried' | 'table-full' {
    if (!isCarriedGroup(group)) return 'not-carried'
    const isNew = !this.local.has(group | 0)
    if (isNew && this.local.size >= MAX_GROUPS) return 'table-full'
    this.local.set(group | 0, nowMs + MEMBERSHIP_MS)
    return isNew ? 'new' : 'renewed'
  }

  hear(relay: number, announcement: Announcement, nowMs: number): void {
    if (announcement.isStopping) {
      this.forget(relay)
      return
    }
    const groups = new Set(announcement.groups.filter(isCarriedGroup))
    this.#setGroups(relay, groups)
    const respondedMs = announcement.isResponse ? nowMs : (this.relays.get(relay)?.respondedMs ?? -Infinity)
    this.relays.set(relay, { groups, hearsUs: !announcement.isDeaf, heardMs: nowMs, respondedMs })
  }

  /** Returns the relays that count as working, but have sent no response since that time. */
  unresponsiveSince(sinceMs: number): number[] {
    return [...this.relays].flatMap(([relay, { hearsUs, respondedMs }]) =>
      hearsUs && respondedMs < sinceMs ? relay : [],
    )
  }

  forget(relay: number): void {
    this.#setGroups(relay, new Set())
    this.relays.delete(relay)
  }

  /** Removes what was not renewed in time. Returns whether a group of this node has ended. */
  expire(nowMs: number): boolean {
    for (const [relay, { heardMs }] of this.relays) if (heardMs + SILENCE_MS <= nowMs) this.forget(relay)
    const countBefore = this.local.size
    for (const [group, endsMs] of this.local) if (endsMs <= nowMs) this.local.delete(group)
    return this.local.size < countBefore
  }

  #setGroups(relay: number, groups: ReadonlySet<number>): void {
    const before = this.relays.get(relay)?.groups ?? new Set()
    for (const group of groups) {
      if (!before.has(group)) this.receivers.set(group, [...(this.receivers.get(group) ?? []), relay])
    }
    for (const group of before) {
      if (groups.has(group)) continue
      const others = this.receivers.get(group)!.filter((receiver) => receiver !== relay)
      if (others.length > 0) this.receivers.set(group, others)
      else this.receivers.delete(group)
    }
  }
}
