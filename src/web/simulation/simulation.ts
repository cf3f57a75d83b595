// A scenario and a position in it. Stepping forward runs an action; stepping back replays the scenario from its start.
import { ENGINE_MEMORY_BYTES, formatIpv4, PacketMemory } from '../../../dataplane/index.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import { byStart, hasFailed, type Journey, journeyOf } from '../../tools/trace/journey/journey.ts'
import type { AddressNames, TracedNode } from '../../tools/trace/packet-trace.ts'
import { journeyVerdictText } from '../../tools/trace/view/journey-text.ts'
import type { WhyAnswer } from '../../tools/why/walk.ts'
import type { ClusterSnapshot, HostTables, WhyQuestion } from '../cluster.ts'
import { type Sample, withSample } from '../traffic-rates.ts'
import type { Network } from '../way/network.ts'
import type { Trip } from '../way/stop.ts'
import { tripOfJourney } from '../way/trip.ts'
import { actionText } from './action-text.ts'
import { findMember, initialState } from './cluster-state.ts'
import { simulatedFaults, simulatedNames, simulatedSnapshot, simulatedTables, storedLease } from './cluster-view.ts'
import { exerciseFault, exerciseProbes } from './exercises.ts'
import { parseAction, parseScenario } from './parse-scenario.ts'
import { drawsOf } from './random.ts'
import {
  type Action,
  HEALTHY_LINK,
  type HostSettings,
  type LinkSettings,
  type Scenario,
  type Send,
} from './scenario.ts'
import { type SendReport, SimulatedCluster, type Transit } from './simulated-cluster.ts'
import { journeysOf, tripOfSend, wayOfTransit } from './simulated-trip.ts'
import { simulatedWhy } from './simulated-why.ts'
import { addWork } from './work.ts'

interface Outcome {
  /** The action, and for traffic what its sender and a trace would show. */
  readonly text: string
  readonly succeeded: boolean
}

/** All that a replay discards. */
interface Run {
  readonly cluster: SimulatedCluster
  /** The texts of the faults of an exercise. */
  readonly hidden: ReadonlySet<string>
  position: number
  work: number
  outcome: Outcome | null
  /** Makes the trip of the last traffic: a replay needs only the last one. */
  lastTrip: (() => Trip) | null
  samples: readonly Sample[]
  recent: { readonly journeys: readonly Journey[]; readonly omitted: number }
}

const MOST_JOURNEYS = 200

const madeOnce = memoizeByObject((make: () => Trip) => make())

/**
 * Holds up to 4 MiB of WebAssembly memory for each host, and reuses it: browsers limit the number of such memories, so keep
 * one instance and call `load`. Wrong input throws FlanneletteError `usage` and changes nothing.
 */
export class Simulation {
  readonly #memories = { cluster: [] as PacketMemory[], copy: [] as PacketMemory[] }
  /** The packet behind each journey, and the tables that it met. */
  readonly #origins = new WeakMap<Journey, { readonly network: Network; readonly transit: Transit }>()
  #scenario: Scenario
  #run: Run

  /** Runs all actions. */
  constructor(scenario: Scenario) {
    this.#scenario = parseScenario(scenario)
    this.#run = this.#start()
    this.seek(Infinity)
  }

  /** Includes the actions ahead of the position. */
  get scenario(): Scenario {
    return this.#scenario
  }

  /** Number of actions that have run. */
  get position(): number {
    return this.#run.position
  }

  /** Of the last action that has run. */
  get outcome(): Outcome | null {
    return this.#run.outcome
  }

  /** Of the last traffic up to the position; see `tripOfSend` for the choice among its packets. */
  get lastTrip(): Trip | null {
    return this.#run.lastTrip && madeOnce(this.#run.lastTrip)
  }

  /** The counters at the start and after each action; of a long scenario, the latest. */
  get samples(): readonly Sample[] {
    return this.#run.samples
  }

  get names(): AddressNames {
    return simulatedNames(this.#run.cluster.state)
  }

  get nodes(): TracedNode[] {
    return this.#run.cluster.hosts.filter(({ state }) => state.dataplane === 'userspace').map(({ node }) => node)
  }

  load(scenario: Scenario, position = Infinity): void {
    this.#scenario = parseScenario(scenario)
    this.#run = this.#start()
    this.seek(position)
  }

  /** Runs an action, which replaces those ahead of the position. */
  apply(action: Action): Outcome {
    const parsed = parseAction(action, this.#run.cluster.state, 'the action')
    const actions = this.#scenario.actions.slice(0, this.position).concat(parsed)
    const outcome = this.#perform(parsed)
    this.#scenario = { ...this.#scenario, actions }
    return outcome
  }

  /** A position outside the scenario stands for its start or its end. */
  seek(position: number): void {
    if (position < this.position) this.#run = this.#start()
    for (const action of this.#scenario.actions.slice(this.position, Math.max(0, position))) this.#perform(action)
  }

  snapshot(): ClusterSnapshot {
    const { cluster, hidden } = this.#run
    return {
      kind: 'simulation',
      name: 'playground',
      timeMs: cluster.clock.nowMs,
      hosts: cluster.hosts.map(simulatedSnapshot),
      leases: cluster.state.flatMap(storedLease),
      faults: simulatedFaults(cluster.state).filter(({ text }) => !hidden.has(text)),
    }
  }

  tables(host: string): HostTables {
    return simulatedTables(this.#run.cluster.host(host))
  }

  network(): Network {
    return this.#run.cluster.network
  }

  /** Changes nothing. A link that may pass the packet passes it. */
  trip(question: WhyQuestion): Trip {
    const send = this.#sendFor(question)
    const copy = this.#run.cluster.copy(this.#memoriesFor('copy'))
    const certain = (percent: number) => (percent === 100 ? percent : 0)
    for (const { links } of copy.state) {
      for (const [peer, link] of links) {
        const chances = { lossPercent: certain(link.lossPercent), corruptPercent: certain(link.corruptPercent) }
        links.set(peer, { ...link, ...chances, duplicatePercent: 0, reorderPercent: 0 })
      }
    }
    return tripOfSend(copy.network, copy.state, send, copy.send(send))
  }

  /** Shows a listed journey in the tables of its time. */
  tripOf(journey: Journey): Trip {
    const origin = this.#origins.get(journey)
    if (origin === undefined) return tripOfJourney(this.network(), journey)
    const { network, transit } = origin
    const isDuplicate = journey !== journeysOf(transit)[0]
    return isDuplicate ? tripOfJourney(network, journey) : { network, ways: [wayOfTransit(network, transit)] }
  }

  /** Returns the last 200 journeys, the oldest first, and the number of earlier ones. */
  journeys(): Run['recent'] {
    return this.#run.recent
  }

  settingsOf(host: string): HostSettings {
    return this.#run.cluster.host(host).state.settings
  }

  /** With `*`: the first link that matches. */
  linkOf(from: string, to: string): LinkSettings {
    const links = this.#run.cluster.state.flatMap(({ name, links }) =>
      from === '*' || from === name ? [...links] : [],
    )
    return links.find(([peer]) => to === '*' || to === peer)?.[1] ?? HEALTHY_LINK
  }

  sourceOf(pod: string): string {
    return formatIpv4(findMember(this.#run.cluster.state, pod).member.source)
  }

  /** Changes nothing. */
  why(question: WhyQuestion): WhyAnswer {
    return simulatedWhy(this.#run.cluster, this.#memoriesFor('copy'), this.#sendFor(question))
  }

  /** Sends traffic between all hosts of a copy of the cluster. The texts name no cause: finding it is the exercise. */
  check(): { passed: boolean; probes: { text: string; passed: boolean }[] } {
    const copy = this.#run.cluster.copy(this.#memoriesFor('copy'))
    const probes = exerciseProbes(copy.state).map((send) => ({
      text: actionText(send),
      passed: copy.send(send).completed > 0,
    }))
    return { passed: probes.every(({ passed }) => passed), probes }
  }

  #sendFor({ from, to, protocol, sizeBytes }: WhyQuestion): Send {
    const { state } = this.#run.cluster
    const send = { kind: 'send', from: findMember(state, from).member.name, to, protocol, sizeBytes } as const
    parseAction(send, state, 'the question')
    return send
  }

  #memoriesFor(user: 'cluster' | 'copy'): PacketMemory[] {
    const memories = this.#memories[user]
    while (memories.length < this.#scenario.setup.hosts) memories.push(new PacketMemory(ENGINE_MEMORY_BYTES))
    return memories
  }

  #start(): Run {
    const scenario = this.#scenario
    const cluster = new SimulatedCluster(initialState(scenario), this.#memoriesFor('cluster'), drawsOf(scenario.seed))
    for (const change of exerciseFault(scenario)) cluster.change(change)
    const hidden = new Set(simulatedFaults(cluster.state).map(({ text }) => text))
    const samples = withCounters([], cluster)
    const recent = { journeys: [], omitted: 0 }
    return { cluster, hidden, position: 0, work: 0, outcome: null, lastTrip: null, samples, recent }
  }

  #perform(action: Action): Outcome {
    const run = this.#run
    run.work = addWork(run.work, action)
    run.position += 1
    if (action.kind === 'send') {
      const { network, state } = run.cluster
      const report = run.cluster.send(action)
      run.lastTrip = () => tripOfSend(network, state, action, report)
      for (const transit of report.transits) {
        for (const journey of journeysOf(transit)) this.#origins.set(journey, { network, transit })
      }
      const all = run.recent.journeys.concat(report.transits.flatMap(journeysOf).sort(byStart))
      const journeys = all.slice(-MOST_JOURNEYS)
      run.recent = { journeys, omitted: run.recent.omitted + all.length - journeys.length }
      run.outcome = this.#outcomeOf(action, report)
    } else {
      run.cluster.change(action)
      run.outcome = { text: actionText(action), succeeded: true }
    }
    run.samples = withCounters(run.samples, run.cluster)
    return run.outcome
  }

  #outcomeOf(send: Send, { transits, completed }: SendReport): Outcome {
    const { count = 1 } = send
    const succeeded = completed === count
    const clauses = [count > 1 ? `${completed} of ${count} answered` : succeeded ? 'answered' : 'no answer']
    if (transits.every(({ traces }) => traces.length === 0)) clauses.push('this traffic does not use the tunnel')
    if (!succeeded) clauses.push(...firstFailure(transits, this.names))
    return { text: `${actionText(send)}: ${clauses.join('; ')}`, succeeded }
  }
}

function withCounters(samples: readonly Sample[], cluster: SimulatedCluster): Sample[] {
  const hosts = cluster.hosts.map(({ state, traffic }) => ({ name: state.name, traffic }))
  return withSample(samples, { timeMs: cluster.clock.nowMs, hosts })
}

function firstFailure(transits: readonly Transit[], names: AddressNames): string[] {
  for (const transit of transits) {
    if (transit.stackDiscard !== undefined) return [transit.stackDiscard.text]
    // A kernel's VTEP is judged by the engine that stands for it.
    const [sent, ...arrivals] = transit.traces
    const journeys = sent === undefined ? [] : [journeyOf([sent, ...arrivals.slice(0, 1)], true), ...journeysOf(transit)]
    const failed = journeys.find(hasFailed)
    if (failed !== undefined) return [`${transit.leg} ${journeyVerdictText(failed, names)}`]
    if (transit.underlayDiscard !== undefined) return [`${transit.leg}: ${transit.underlayDiscard.text}`]
  }
  return []
}
