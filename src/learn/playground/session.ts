// The state of the playground: one simulation, which the controls change and the views watch.

import { BASIC_SYNTAX, compileBasicExpression, runBasicProgram } from '../../tools/trace/filter/basic-expression.ts'
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import type { ClusterSnapshot, WhyQuestion } from '../../tools/web/cluster.ts'
import type { ClusterSource, RecentJourneys, Watcher } from '../../tools/web/source.ts'
import type { Texts } from '../../tools/web/texts/languages.ts'
import { type Action, DEFAULT_SCENARIO, type Scenario, type Send } from '../simulation/scenario.ts'
import { Simulation } from '../simulation/simulation.ts'
import { sliceEnd } from '../simulation/work.ts'

/** Every new cluster begins with this ping, so that the views have a packet to show. */
export const FIRST_PING: Send = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }

type Phrase = (texts: Texts) => string

/** Methods that change the simulation throw an Error for bad input; its message can be shown. */
export class Session implements ClusterSource {
  /** For reading: watchers learn only of changes that the session makes. */
  readonly simulation = new Simulation({ ...DEFAULT_SCENARIO, actions: [FIRST_PING] })
  /** A new object after each change. */
  cluster = this.simulation.snapshot()
  /** Number of scenarios loaded so far. */
  generation = 0
  /** Why the link in the address bar was refused; holds until the next change. */
  linkProblem: Phrase | undefined
  /** The position that the simulation has, or that a replay under way will reach. */
  goal = this.simulation.position
  /** Is called when the user, and not a link or the timeline, has made one. */
  onNew: (what: 'cluster' | 'packet') => void = () => {}
  readonly #listeners = new Set<() => void>()
  #replay: ReturnType<typeof setTimeout> | undefined

  get samples() {
    return this.simulation.samples
  }

  get lastTrip() {
    return this.simulation.lastTrip
  }

  get previewTrip() {
    return this.simulation.previewTrip
  }

  get isExercise() {
    return this.simulation.scenario.setup.exercise !== undefined
  }

  /** False for the cluster with which the page opens, and for an exercise that is untouched or solved. */
  get hasWork(): boolean {
    const { scenario } = this.simulation
    if (this.isExercise) return scenario.actions.length > 0 && !this.simulation.check().passed
    return JSON.stringify([scenario.setup, scenario.actions]) !== JSON.stringify([DEFAULT_SCENARIO.setup, [FIRST_PING]])
  }

  load(scenario: Scenario, position = Infinity): void {
    this.simulation.load(scenario, 0)
    this.generation++
    this.seek(position)
  }

  /** Loads a cluster that the user has asked for. */
  start(scenario: Scenario): void {
    this.load(scenario)
    this.onNew('cluster')
  }

  /** Ends a replay where it is. */
  apply(action: Action): void {
    this.simulation.apply(action)
    if (action.kind === 'send') this.onNew('packet')
    this.seek(this.simulation.position)
  }

  /** Many actions are replayed in slices, between which the page shows its progress and takes input. */
  seek(position: number): void {
    const { simulation } = this
    const { actions } = simulation.scenario
    clearTimeout(this.#replay)
    this.goal = Math.max(0, Math.min(position, actions.length))
    simulation.seek(sliceEnd(actions, this.goal < simulation.position ? 0 : simulation.position, this.goal))
    if (simulation.position < this.goal) this.#replay = setTimeout(() => this.seek(this.goal))
    this.#publish()
  }

  /** Ends a replay, whose next slice would remove the message. */
  refuseLink(cause: Phrase): void {
    this.seek(this.simulation.position)
    this.#publish((texts) => texts.playground.link.refused(cause(texts)))
  }

  speak(texts: Texts): void {
    if (texts === this.simulation.texts) return
    this.simulation.texts = texts
    this.#publish(this.linkProblem)
  }

  /** Calls `listener` after each change. Returns the function that ends this. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  watchCluster(watcher: Watcher<ClusterSnapshot>): () => void {
    return this.#watch(() => {
      watcher.onValue(this.cluster)
      if (this.linkProblem !== undefined) watcher.onProblem(this.linkProblem(this.simulation.texts))
    })
  }

  watchJourneys(filter: string, watcher: Watcher<RecentJourneys>): () => void {
    const matches = matcherOf(filter)
    return this.#watch(() => {
      if (matches === null) return watcher.onProblem(this.simulation.texts.playground.badFilter(filter, BASIC_SYNTAX))
      const { journeys, omitted } = this.simulation.journeys()
      watcher.onValue({ journeys: journeys.filter(({ traces }) => traces.some(matches)), omitted })
    })
  }

  async tables(host: string) {
    return this.simulation.tables(host)
  }

  async why(question: WhyQuestion) {
    return this.simulation.why(question)
  }

  async network() {
    return this.simulation.network()
  }

  #watch(listener: () => void): () => void {
    listener()
    return this.subscribe(listener)
  }

  #publish(linkProblem?: Phrase): void {
    this.linkProblem = linkProblem
    this.cluster = this.simulation.snapshot()
    for (const listener of this.#listeners) listener()
  }
}

/** Returns `null` for an expression that would need libpcap. */
function matcherOf(filter: string): ((trace: PacketTrace) => boolean) | null {
  if (filter.trim() === '') return () => true
  const program = compileBasicExpression(filter)
  if (program === null) return null
  return ({ inner }) => inner !== null && runBasicProgram(program, inner.bytes)
}
