// Sends one real ping through a lab, and finds out where it and its reply went.
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { attempt } from '../../../src/host/command.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { inNetwork } from '../host/namespace-socket.ts'
import { Captures, type Leg, PROBE_BYTES, type Sighting } from './captures.ts'

const IP_AND_ICMP_BYTES = 28
/** The counters of /proc/net/snmp for the messages that have passed all filters and reached ICMP. */
const COUNTERS = { request: 'InEchos', reply: 'InEchoReps' } as const
/** The shortest pause between two looks at a thread, milliseconds. */
const POLL_MS = 2
/** A program may hand a packet from thread to thread while a round looks at the wrong one. */
const QUIET_ROUNDS = 2

export interface Observation {
  readonly sightings: readonly Sighting[]
  /** The member whose kernel took the packet as its own; `null` if none did. */
  readonly receivers: Readonly<Record<Leg, string | null>>
}

export class Prober {
  readonly #lab: Lab
  readonly #namespaces: ReadonlyMap<string, string>
  readonly #captures: Captures
  #countsBefore = new Map<string, Record<Leg, number>>()

  private constructor(lab: Lab, namespaces: ReadonlyMap<string, string>, captures: Captures) {
    this.#lab = lab
    this.#namespaces = namespaces
    this.#captures = captures
  }

  /** Call inside a test. */
  static async start(lab: Lab): Promise<Prober> {
    const members = [...lab.pods, ...lab.hosts, lab.member('switch')]
    const namespaces = new Map(members.map(({ name, namespace }) => [name, namespace]))
    return new Prober(lab, namespaces, await Captures.start(namespaces))
  }

  /** Sends a ping that must not be fragmented, and does not wait for its reply. `pattern`: hex digits for its payload. */
  async send(from: string, to: string, pattern: string): Promise<void> {
    await this.#captures.clear()
    this.#countsBefore = this.#counts()
    const { namespace, address } = this.#lab.endpoint(from)
    const flags = [
      '-n',
      '-c1',
      '-W0.001',
      '-Mdo',
      `-s${PROBE_BYTES - IP_AND_ICMP_BYTES}`,
      `-p${pattern}`,
      `-I${address}`,
    ]
    // Whether ping fails does not matter: a pod that cannot send shows in the captures.
    await attempt(['ping', ...flags, this.#lab.endpoint(to).address], { namespace })
  }

  /**
   * Returns what became of the ping, once it has stopped moving. The kernel forwards within the call that sends, so a
   * packet can wait only for a timer or for a program. A program with a packet in its queue is not asleep.
   */
  async observe(): Promise<Observation> {
    let sightings = await this.#captures.sightings()
    for (let quietRounds = 0; quietRounds < QUIET_ROUNDS; ) {
      await untilEachHasSlept(threadsIn([...this.#namespaces.values()]))
      const earlier = sightings
      sightings = await this.#captures.sightings()
      quietRounds = sightings.length === earlier.length ? quietRounds + 1 : 0
    }
    const counts = [...this.#counts()]
    const receiverOf = (leg: Leg) =>
      counts.find(([member, count]) => count[leg] > this.#countsBefore.get(member)![leg])?.[0] ?? null
    return { sightings, receivers: { request: receiverOf('request'), reply: receiverOf('reply') } }
  }

  #counts(): Map<string, Record<Leg, number>> {
    return new Map([...this.#namespaces].map(([member, namespace]) => [member, echoCounts(namespace)]))
  }
}

function echoCounts(namespace: string): Record<Leg, number> {
  const text = inNetwork(namespace, () => readFileSync('/proc/thread-self/net/snmp', 'utf8'))
  const [names = [], values = []] = text.match(/^Icmp: .*/gm)!.map((line) => line.split(' '))
  const count = (leg: Leg) => Number(values[names.indexOf(COUNTERS[leg])])
  return { request: count('request'), reply: count('reply') }
}

/** Returns `fallback` if the process or thread has ended meanwhile. */
function unlessGone<T>(read: () => T, fallback: T): T {
  try {
    return read()
  } catch {
    return fallback
  }
}

/** Returns the ids of the processes in these network namespaces. */
export function processesIn(namespaces: readonly string[]): number[] {
  const inodes = namespaces.map((namespace) => statSync(`/run/netns/${namespace}`).ino)
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger)
  return pids.filter((pid) => unlessGone(() => inodes.includes(statSync(`/proc/${pid}/ns/net`).ino), false))
}

/** Returns the directories of the threads below /proc. */
function threadsIn(namespaces: readonly string[]): string[] {
  return processesIn(namespaces).flatMap((pid) =>
    unlessGone(() => readdirSync(`/proc/${pid}/task`), []).map((thread) => `/proc/${pid}/task/${thread}`),
  )
}

async function untilEachHasSlept(threads: readonly string[]): Promise<void> {
  const isBusy = (thread: string) => /\) [RD] /.test(unlessGone(() => readFileSync(`${thread}/stat`, 'utf8'), ''))
  for (let busy = threads.filter(isBusy); busy.length > 0; busy = busy.filter(isBusy)) await pause(POLL_MS)
}
