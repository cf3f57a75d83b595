// A scenario and a position in it. Stepping forward runs an action; stepping back replays the scenario from its start.

import { ENGINE_MEMORY_BYTES, formatIpv4, PacketMemory } from '../../../dataplane/index.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import { byStart } from '../../tools/trace/journey/journey.ts'
import type { AddressNames } from '../../tools/trace/packet-trace.ts'
import type { ClusterSnapshot, HostTables, WhyQuestion } from '../../tools/web/cluster.ts'
import type { Network } from '../../tools/web/path/network.ts'
import type { Trip } from '../../tools/web/path/trip.ts'
import { parseQuestionPort } from '../../tools/web/question-port.ts'
import { NO_JOURNEYS, type RecentJourneys, withJourneys } from '../../tools/web/source.ts'
import { LANGUAGES, type Texts } from '../../tools/web/texts/languages.ts'
import { type Sample, withSample } from '../../tools/web/traffic-rates.ts'
import type { WhyResult } from '../../tools/why/walk.ts'
import { type ActionResult, actionText, resultOfSend } from './action-text.ts'
import { findMember, initialState } from './cluster-state.ts'
import { simulatedFaults, simulatedNames, simulatedSnapshot, simulatedTables, storedLease } from './cluster-view.ts'
import { exerciseProbes, exerciseScript, unguardedHosts } from './exercises.ts'
import { parseAction, parseScenario } from './parse-scenario.ts'
import { drawsOf } from './random.ts'
import type { Action, HostSettings, LinkSettings, Scenario, Send } from './scenario.ts'
import { SimulatedCluster } from './simulated-cluster.ts'
import { listedJourneys, tripOfSend } from './transit.ts'
import { askCluster, copyWithoutChance } from './why-result.ts'
import { addWork } from './work.ts'

/** All that a replay discards. */
interface Run {
  readonly cluster: SimulatedCluster
  position: number
  work: number
  /** Tells the outcome of the last action in a language. */
  outcome: ((texts: Texts) => ActionResult) | null
  /** Makes the trip of the last traffic: a replay needs only the last one. */
  lastTrip: (() => Trip) | null
  previewTrip: (() => Trip) | null
  samples: readonly Sample[]
  recent: RecentJourneys
}

const madeOnce = memoizeByObject((make: () => Trip) => make())

/**
 * Holds up to 4 MiB of WebAssembly memory for each host, and reuses it: browsers limit the number of such memories, so keep
 * one instance and call `load`. Wrong input throws FlanneletteError `usage` and changes nothing.
 */
export class Simulation {
  /** The language of outcomes, snapshots and responses. */
  texts: Texts = LANGUAGES.en.texts
  readonly #memories = { cluster: [] as PacketMemory[], copy: [] as PacketMemory[] }
  #scenario: Scenario
  #run: Run

  constructor(scenario: Scenario) {
    this.#scenario = parseScenario(scenario)
    this.#run = this.#start()
    this.seek(Infinity)
  }

  /** Includes the actions ahead of the position. */
  get scenario(): Scenario {
    return this.#scenario
  }

  get position(): number {
    return this.#run.position
  }

  get outcome(): ActionResult | null {
    return this.#run.outcome?.(this.texts) ?? null
  }

  /** Of the last traffic up to the position; see `shownTransits` for the choice among its packets. */
  get lastTrip(): Trip | null {
    return this.#run.lastTrip && madeOnce(this.#run.lastTrip)
  }

  /** What would become of the last traffic in the cluster as it is now; `null` unless the cluster has changed since. */
  get previewTrip(): Trip | null {
    return this.#run.previewTrip && madeOnce(this.#run.previewTrip)
  }

  /** The counters at the start and after each action; of a long scenario, the latest. */
  get samples(): readonly Sample[] {
    return this.#run.samples
  }

  get names(): AddressNames {
    return simulatedNames(this.#run.cluster.state)
  }

  load(scenario: Scenario, position = Infinity): void {
    this.#scenario = parseScenario(scenario)
    this.#run = this.#start()
    this.seek(position)
  }

  /** Runs an action, which replaces those ahead of the position. */
  apply(action: Action): ActionResult {
    const parsed = parseAction(action, this.#run.cluster.state, 'the action')
    const actions = this.#scenario.actions.slice(0, this.position).concat(parsed)
    this.#perform(parsed)
    this.#scenario = { ...this.#scenario, actions }
    return this.outcome!
  }

  /** A position outside the scenario stands for its start or its end. */
  seek(position: number): void {
    if (position < this.position) this.#run = this.#start()
    for (const action of this.#scenario.actions.slice(this.position, Math.max(0, position))) this.#perform(action)
  }

  /** An exercise lists no faults: those of the learner are told by comparison, which would show the hidden one. */
  snapshot(): ClusterSnapshot {
    const { cluster } = this.#run
    return {
      kind: 'simulation',
      name: 'playground',
      timeMs: cluster.clock.nowMs,
      hosts: cluster.hosts.map((host) => simulatedSnapshot(host, this.texts)),
      leases: cluster.state.flatMap(storedLease),
      lastSent: this.#lastQuestion(),
      faults: this.#scenario.setup.exercise === undefined ? simulatedFaults(cluster.state, this.texts) : [],
    }
  }

  tables(host: string): HostTables {
    return simulatedTables(this.#run.cluster.host(host))
  }

  network(): Network {
    return this.#run.cluster.network
  }

  /** Returns the last 200 journeys, the oldest first, and the number of earlier ones. */
  journeys(): RecentJourneys {
    return this.#run.recent
  }

  settingsOf(host: string): HostSettings {
    return this.#run.cluster.host(host).state.settings
  }

  /** `from` and `to` are two different hosts. */
  linkOf(from: string, to: string): LinkSettings {
    return this.#run.cluster.host(from).state.links.get(to)!
  }

  sourceOf(pod: string): string {
    return formatIpv4(findMember(this.#run.cluster.state, pod).member.source)
  }

  /** Changes nothing. */
  why({ from, to, protocol, port = '', sizeBytes, mayFragment = false }: WhyQuestion): WhyResult {
    const { cluster } = this.#run
    const send = { kind: 'send', from: findMember(cluster.state, from).member.name, to, protocol, sizeBytes } as const
    parseAction(send, cluster.state, 'the question')
    const destinationPort = protocol === 'icmp' ? undefined : parseQuestionPort(port)
    return askCluster(cluster, this.#memoriesFor('copy'), { ...send, destinationPort, mayFragment }, this.texts)
  }

  /** Sends traffic between all hosts of a copy of the cluster. `unguarded` are the hosts that `unguardedHosts` names. */
  check(): { passed: boolean; probes: { send: Send; passed: boolean }[]; unguarded: string[] } {
    const copy = this.#run.cluster.copy(this.#memoriesFor('copy'), drawsOf(0))
    const probes = exerciseProbes(copy.state).map((send) => ({ send, passed: copy.send(send).completed > 0 }))
    const unguarded = unguardedHosts(this.#scenario, copy.state)
    return { passed: probes.every(({ passed }) => passed) && unguarded.length === 0, probes, unguarded }
  }

  #lastSend(): Send | undefined {
    return this.#scenario.actions.slice(0, this.position).findLast((action) => action.kind === 'send')
  }

  #lastQuestion(): WhyQuestion | undefined {
    const send = this.#lastSend()
    if (send === undefined) return undefined
    const { from, to, protocol, sizeBytes, mayFragment = false } = send
    return { from, to, protocol, sizeBytes, mayFragment }
  }

  #resendInCopy(): Trip {
    const copy = copyWithoutChance(this.#run.cluster, this.#memoriesFor('copy'))
    const trip = tripOfSend(copy.network, copy.send({ ...this.#lastSend()!, count: 1 }))
    const { legs } = this.why(this.#lastQuestion()!)
    const dependsOnChance = legs.some(({ decisions }) => decisions.some(({ result }) => result === 'unknown'))
    return { ...trip, dependsOnChance }
  }

  #memoriesFor(user: 'cluster' | 'copy'): PacketMemory[] {
    const memories = this.#memories[user]
    while (memories.length < this.#scenario.setup.hosts) memories.push(new PacketMemory(ENGINE_MEMORY_BYTES))
    return memories
  }

  #start(): Run {
    const scenario = this.#scenario
    const cluster = new SimulatedCluster(initialState(scenario), this.#memoriesFor('cluster'), drawsOf(scenario.seed))
    for (const change of exerciseScript(scenario).fault) cluster.change(change)
    const samples = withCounters([], cluster)
    return {
      cluster,
      position: 0,
      work: 0,
      outcome: null,
      lastTrip: null,
      previewTrip: null,
      samples,
      recent: NO_JOURNEYS,
    }
  }

  #perform(action: Action): void {
    const run = this.#run
    run.work = addWork(run.work, action)
    run.position += 1
    if (action.kind === 'send') {
      const { network } = run.cluster
      const report = run.cluster.send(action)
      run.lastTrip = () => tripOfSend(network, report)
      run.previewTrip = null
      const journeys = report.transits.flatMap(listedJourneys).sort(byStart)
      run.recent = withJourneys(run.recent, { journeys, omitted: 0 })
      run.outcome = (texts) => resultOfSend(action, report, this.names, texts)
    } else {
      run.cluster.change(action)
      if (run.lastTrip !== null) run.previewTrip = () => this.#resendInCopy()
      run.outcome = (texts) => ({ text: actionText(action, texts), succeeded: true })
    }
    run.samples = withCounters(run.samples, run.cluster)
  }
}

function withCounters(samples: readonly Sample[], cluster: SimulatedCluster): Sample[] {
  const hosts = cluster.hosts.map(({ state, traffic }) => ({ name: state.name, traffic }))
  return withSample(samples, { timeMs: cluster.clock.nowMs, hosts })
}
