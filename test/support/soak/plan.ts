// The events of a soak, as a pure function of its seed. A longer soak begins with the rounds of a shorter one.
import { createHash } from 'node:crypto'

export const HOST_COUNT = 5
export const SUBNET_COUNT = 4
export const MEMBER_COUNT = 3
/** No event affects this host, so its daemon runs for the whole soak, and a leak adds up. */
export const WITNESS = 1

/** What an event changes. Events that change the same thing follow each other; all others overlap. */
export type Lane = 'daemon' | 'host' | 'partition' | 'store' | 'config'

export const EVENT_LANES = {
  kill: 'daemon',
  stop: 'daemon',
  freeze: 'daemon',
  takeover: 'daemon',
  'interrupted-takeover': 'daemon',
  reboot: 'daemon',
  'lost-state': 'daemon',
  'new-address': 'host',
  'deleted-device': 'host',
  'deleted-routes': 'host',
  'deleted-rules': 'host',
  'deleted-lease': 'host',
  partition: 'partition',
  'member-killed': 'store',
  'member-frozen': 'store',
  'quorum-lost': 'store',
  'changed-config': 'config',
} as const satisfies Record<string, Lane>

export type EventKind = keyof typeof EVENT_LANES

export interface SoakEvent {
  readonly kind: EventKind
  /** Seconds after the beginning of its round. */
  readonly atSeconds: number
  /** The number of a host; in the lane `store`, of an etcd member. Both count from 1. */
  readonly target: number
  /** How long a fault lasts, if it does. */
  readonly seconds: number
  /** Chooses among the forms of an event, from 0 to 11. */
  readonly variant: number
}

const ABSENCES = ['stopped', 'partitioned', 'frozen', 'powered-off'] as const

/** A host stays away until its lease has expired and another host has its subnet. */
export interface Absence {
  readonly kind: (typeof ABSENCES)[number]
  readonly host: number
}

const BAD_CONFIGS = ['busy-port', 'unknown-backend'] as const

/** A daemon is restarted with a config that cannot start. */
export interface BadConfig {
  readonly kind: (typeof BAD_CONFIGS)[number]
  /** If this host has no subnet at that time, the next one is restarted. */
  readonly host: number
}

/** Events, then a calm period, then the checks. */
export interface Round {
  /** It begins before the events, and ends at the beginning of the next round. */
  readonly absence: Absence | null
  /** It is written before the events, and undone when the node forwards again. */
  readonly badConfig: BadConfig | null
  readonly events: readonly SoakEvent[]
  /** The checks begin no earlier than so many seconds after the beginning of the round. */
  readonly seconds: number
}

const KINDS = Object.keys(EVENT_LANES) as EventKind[]
const TARGET_HOSTS = [2, 3, 4, 5]
/** Lengths of the three rounds of a cycle, which add up to two minutes. The first one outlasts a lease. */
const ROUND_SECONDS = { absence: 75, return: 5, changes: 40 }

/** Returns rounds for at least so many minutes. Each cycle of three rounds has each kind of event once. */
export function planSoak(seed: number, minutes: number): Round[] {
  const dice = new Dice(seed)
  const absences = dice.shuffled(ABSENCES)
  const badConfigs = dice.shuffled(BAD_CONFIGS)
  const rounds: Round[] = []
  // The absence of a host without a subnet changes little. At first that is the last host, then usually the one that has returned.
  let waiting = HOST_COUNT
  for (let cycle = 0; 2 * cycle < minutes; cycle++) {
    const kinds = dice.shuffled(KINDS)
    const holders = TARGET_HOSTS.filter((host) => host !== waiting)
    const absence = { kind: absences[cycle % absences.length]!, host: dice.pick(holders) }
    waiting = absence.host
    const badConfig = { kind: badConfigs[cycle % badConfigs.length]!, host: dice.pick(TARGET_HOSTS) }
    const present = TARGET_HOSTS.filter((host) => host !== absence.host)
    const half = Math.ceil(kinds.length / 2)
    const first = planEvents(dice, kinds.slice(0, half), present)
    const second = planEvents(dice, kinds.slice(half), TARGET_HOSTS)
    rounds.push(
      { absence, badConfig: null, events: first, seconds: ROUND_SECONDS.absence },
      // No event may hide what the host does on its return.
      { absence: null, badConfig: null, events: [], seconds: ROUND_SECONDS.return },
      { absence: null, badConfig, events: second, seconds: ROUND_SECONDS.changes },
    )
  }
  return rounds
}

function planEvents(dice: Dice, kinds: readonly EventKind[], hosts: readonly number[]): SoakEvent[] {
  let atSeconds = 0
  return kinds.map((kind) => {
    atSeconds += dice.between(0, 5)
    const target = EVENT_LANES[kind] === 'store' ? dice.between(1, MEMBER_COUNT) : dice.pick(hosts)
    return { kind, atSeconds, target, seconds: dice.between(2, 15), variant: dice.between(0, 11) }
  })
}

export function eventInWords({ kind, target, seconds, variant }: SoakEvent): string {
  const subject = EVENT_LANES[kind] === 'store' ? 'member' : 'host'
  return `${kind} ${subject}${target} (${seconds} s, variant ${variant})`
}

/** Draws from a hash, because `seededRandom` gives related numbers for the seeds 1, 2 and 3 that are usual. */
class Dice {
  readonly #seed: number
  #throws = 0

  constructor(seed: number) {
    this.#seed = seed
  }

  /** Both bounds are included. */
  between(min: number, max: number): number {
    return min + Math.floor(this.#random() * (max - min + 1))
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.between(0, items.length - 1)]!
  }

  shuffled<Item>(items: readonly Item[]): Item[] {
    const ranked = items.map((item) => ({ item, rank: this.#random() }))
    return ranked.sort((a, b) => a.rank - b.rank).map(({ item }) => item)
  }

  /** Returns a number in [0, 1). */
  #random(): number {
    this.#throws += 1
    return createHash('sha256').update(`${this.#seed} ${this.#throws}`).digest().readUInt32BE() / 2 ** 32
  }
}
