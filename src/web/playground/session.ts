// The state of the playground: one simulation, which the controls change and the views watch.

import { BASIC_SYNTAX, compileBasicExpression, runBasicProgram } from '../../tools/trace/filter/basic-expression.ts'
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import type { ClusterSnapshot, WhyQuestion } from '../cluster.ts'
import { type Action, DEFAULT_SCENARIO, type Scenario, type Send } from '../simulation/scenario.ts'
import { Simulation } from '../simulation/simulation.ts'
import type { ClusterSource, RecentJourneys, Watcher } from '../source.ts'

/** Every new cluster begins with this ping, so that the views have a packet to show. */
export const FIRST_PING: Send = { kind: 'send', protocol: 'icmp', from: 'pod1.1', to: 'pod2.1', sizeBytes: 84 }

/** Methods that change the simulation throw an Error for bad input; its message can be shown. */
export class Session implements ClusterSource {
  /** For reading: watchers learn only of changes that the session makes. */
  readonly simulation = new Simulation({ ...DEFAULT_SCENARIO, actions: [FIRST_PING] })
  /** A new object after each change. */
  cluster = this.simulation.snapshot()
  /** Number of scenarios loaded so far. */
  generation = 0
  /** Why the link in the address bar was refused; holds until the next change. */
  linkProblem: string | undefined
  readonly #listeners = new Set<() => void>()

  get samples() {
    return this.simulation.samples
  }

  load(scenario: Scenario, position?: number): void {
    this.simulation.load(scenario, position)
    this.generation++
    this.#publish()
  }

  apply(action: Action): void {
    this.simulation.apply(action)
    this.#publish()
  }

  seek(position: number): void {
    this.simulation.seek(position)
    this.#publish()
  }

  refuseLink(problem: string): void {
    this.#publish(problem)
  }

  /** Calls `listener` after each change. Returns the function that ends this. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  watchCluster(watcher: Watcher<ClusterSnapshot>): () => void {
    return this.#watch(() => {
      watcher.onValue(this.cluster)
      if (this.linkProblem !== undefined) watcher.onProblem(this.linkProblem)
    })
  }

  watchJourneys(filter: string, watcher: Watcher<RecentJourneys>): () => void {
    const matches = matcherOf(filter)
    return this.#watch(() => {
      if (matches === null) return watcher.onProblem(`Cannot use the filter '${filter}'; use ${BASIC_SYNTAX}.`)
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

  #watch(listener: () => void): () => void {
    listener()
    return this.subscribe(listener)
  }

  #publish(linkProblem?: string): void {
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
