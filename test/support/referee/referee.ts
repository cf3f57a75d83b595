// Asks the map of a lab about a ping, sends that ping, and has the judge compare the two.
import { setTimeout as pause } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { labDaemons } from '../../../src/learn/lab/traced-daemons.ts'
import type { Journey } from '../../../src/tools/trace/journey/journey.ts'
import { followJourneys } from '../../../src/tools/trace/journey/live.ts'
import type { PacketLeg } from '../../../src/tools/web/path/trip.ts'
import { type Leg, PROBE_BYTES } from './captures.ts'
import { describeObservation, describeWay, untruthIn } from './judge.ts'
import { holdArpEntries, hostState } from './lab-kernel.ts'
import { LabMap } from './lab-map.ts'
import { type Observation, Prober } from './probe.ts'

/** Longest wait for a packet that the map announces, while all programs sleep: it may wait for a timer. */
const TIMER_LIMIT_MS = 3000
const POLL_MS = 20
const MAX_ATTEMPTS = 5
/** As the page of a lab traces. */
const TRACE = { snapBytes: 1536, maxDelayMs: 1000 }
/** In an IPv4 packet without options. */
const ICMP_TYPE_OFFSET = 20
const ICMP_TYPES = { request: 8, reply: 0 } as const

/** One ping, as the map shows it and as it went. */
export interface Comparison {
  /** The request and, if it arrives, its reply. */
  readonly imagined: readonly PacketLeg[]
  /** The same of the real ping, as far as engines have recorded it. */
  readonly real: readonly PacketLeg[]
  readonly observation: Observation
  /** What is untrue, and the evidence; `null` if the map is right. */
  readonly mismatch: string | null
}

export class Referee {
  readonly #lab: Lab
  readonly #prober: Prober
  readonly #map: LabMap
  #pings = 0

  private constructor(lab: Lab, prober: Prober, map: LabMap) {
    this.#lab = lab
    this.#prober = prober
    this.#map = map
  }

  /** For a lab whose hosts have one pod each. Call inside a test. */
  static async start(lab: Lab): Promise<Referee> {
    await holdArpEntries(lab)
    return new Referee(lab, await Prober.start(lab), await LabMap.open(lab))
  }

  /** Map and ping must meet the same state, so a mismatch counts only if the hosts have not changed meanwhile. */
  async compare(from: string, to: string): Promise<Comparison> {
    let before = await hostState(this.#lab)
    for (let attempt = 1; ; attempt++) {
      const comparison = await this.#compareOnce(from, to)
      if (comparison.mismatch === null) return comparison
      const after = await hostState(this.#lab)
      if (after === before) return comparison
      if (attempt === MAX_ATTEMPTS) expect(after, 'the state of the hosts').toBe(before)
      before = after
    }
  }

  async #compareOnce(from: string, to: string): Promise<Comparison> {
    const [source, destination] = [from, to].map((pod) => this.#lab.endpoint(pod).address) as [string, string]
    const { verdict, ways: imagined } = await this.#map.askPing(source, destination, PROBE_BYTES)

    const pattern = `f1a2${(this.#pings++).toString(16).padStart(4, '0')}`
    const recording = await this.#record(pattern)
    await this.#prober.send(from, to, pattern)
    const deadline = performance.now() + TIMER_LIMIT_MS
    let observation = await this.#prober.observe()
    while (imagined.some((way) => untruthIn(way, observation) !== null) && performance.now() < deadline) {
      await pause(POLL_MS)
      observation = await this.#prober.observe()
    }
    const real: PacketLeg[] = []
    for (const journey of await recording(observation)) real.push(...(await this.#map.waysOfJourney(journey)))
    // Only the imagined ways have been waited for so far.
    if (real.length > 0) observation = await this.#prober.observe()
    const isAnswered = observation.receivers.reply === from
    const wrongVerdict = verdict === (isAnswered ? 'no' : 'yes') ? `why wrongly answers ${verdict}` : null
    return { imagined, real, observation, mismatch: describeMismatch({ imagined, real }, observation) ?? wrongVerdict }
  }

  /** Starts to trace the engines. The returned function ends that, and gives the first journey of each leg. */
  async #record(pattern: string): Promise<(observation: Observation) => Promise<Journey[]>> {
    const { hosts, options } = this.#lab.report()
    const traced = hosts.filter(({ alive, dataplane }) => alive && dataplane === 'userspace').map(({ name }) => name)
    if (options.backend !== 'vxlan' || traced.length === 0) return async () => []
    const { daemons, names } = await labDaemons(this.#lab.name)
    const stop = new AbortController()
    const source = await followJourneys(daemons, names, { ...TRACE, signal: stop.signal })
    const journeys: Journey[] = []
    const collect = async () => {
      for await (const journey of source.journeys) journeys.push(journey)
    }
    const ended = collect()
    const journeyOf = (leg: Leg) => journeys.find((journey) => isProbe(journey, leg, pattern))
    return async ({ sightings }) => {
      // Only a trace that goes on can find that a packet is lost.
      const atEngines = sightings.filter(
        ({ member, device }) => traced.includes(member) && device.startsWith('flannel'),
      )
      const missing = () => atEngines.filter(({ leg }) => journeyOf(leg) === undefined)
      await expect.poll(missing, { interval: POLL_MS, message: 'packets on a TUN without a journey' }).toEqual([])
      stop.abort()
      await ended
      return [journeyOf('request'), journeyOf('reply')].filter((journey) => journey !== undefined)
    }
  }
}

function isProbe({ traces: [{ inner }] }: Journey, leg: Leg, pattern: string): boolean {
  const bytes = Buffer.from(inner?.bytes ?? [])
  return bytes[ICMP_TYPE_OFFSET] === ICMP_TYPES[leg] && bytes.includes(pattern, 0, 'hex')
}

function describeMismatch(ways: Pick<Comparison, 'imagined' | 'real'>, observation: Observation): string | null {
  const untruths = Object.entries(ways).flatMap(([kind, ofKind]) =>
    ofKind.flatMap((way) => {
      const untruth = untruthIn(way, observation)
      const decision = JSON.stringify(way.stops.at(-1)!.decision)
      return untruth === null ? [] : [`${untruth}, but the map shows`, `  the ${kind} ${describeWay(way)} ${decision}`]
    }),
  )
  if (untruths.length === 0) return null
  return [...untruths, 'tcpdump saw', ...describeObservation(observation).map((line) => `  ${line}`)].join('\n')
}
