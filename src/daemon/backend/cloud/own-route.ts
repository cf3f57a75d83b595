// Keeps the route of this node's subnet in the tables that need it, and lets the instance forward. Writes only where a
// reading shows a difference that is not explained by a reading that lags behind an earlier write.
//
// The daemon replaces this route if it leads to another instance. A new holder of a subnet cannot know the earlier holder, so
// the lease that the store has confirmed is evidence enough. If the other instance then takes the route back, it belongs to
// another cluster, and the daemon leaves the route alone until its next start.
import { formatPrefix, samePrefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import type { CheckCalls } from './check-calls.ts'
import { type CloudClient, CloudError, type CloudRoute, type CloudTable, type CloudView } from './cloud-client.ts'
import { type CloudNode, describeCloudRoute, routesOfSubnet } from './route-plan.ts'

/** Milliseconds for which readings may still show the state before a write. */
const READ_LAG_MS = 5000
/** Milliseconds for which the route must have stayed before it is taken from the same instance again. */
const CONTEST_MS = 3_600_000
/** Key of the instance's setting among the unseen writes, whose other keys are IDs of tables. */
const FORWARDING = 'forwarding'

/** One check, after its reading. */
export interface CloudCheck {
  readonly view: CloudView
  readonly node: CloudNode
  readonly tables: readonly CloudTable[]
  readonly calls: CheckCalls
}

/**
 * How sure the node is of its subnet. `confirmed`: the store shows its lease now. `assumed`: the store is away.
 * `expired`: another node may hold the subnet, and peers remove the route.
 */
export type SubnetClaim = 'confirmed' | 'assumed' | 'expired'

export class OwnRoute {
  readonly #client: CloudClient
  readonly #clock: Clock
  readonly #log: Log
  /** Boot-clock times of the writes that no reading has shown yet. */
  readonly #unseen = new Map<string, number>()
  /** Tables in which the cloud has answered a write with "it exists" since the route was last seen. */
  readonly #disputed = new Set<string>()
  /** By table: the running instance from which the route was last taken, and the boot-clock time of that. */
  readonly #taken = new Map<string, { readonly from: string; readonly atMs: number }>()

  constructor(client: CloudClient, { clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#client = client
    this.#clock = clock
    this.#log = log
  }

  /** True if a write waits for a reading that shows it. */
  get isUnconfirmed(): boolean {
    return [...this.#unseen.keys()].some((key) => this.#mayLag(key))
  }

  /** Resolves with what is wrong afterwards, apart from the failures of the calls. */
  async keep(check: CloudCheck, claim: SubnetClaim): Promise<Condition[]> {
    const conditions: Condition[] = await this.#keepForwarding(check)
    const subnet = formatPrefix(check.node.subnet)
    const lacking: string[] = []
    for (const table of check.tables) {
      const { isRouted, foreign } = await this.#keepIn(table, check, claim)
      if (!isRouted) lacking.push(table.id)
      for (const route of foreign) {
        conditions.push(condition('cloud-route-foreign', describeCloudRoute(route), { subnet, target: route.target }))
      }
    }
    const isMissing = lacking.length > 0 || check.tables.length === 0
    return isMissing ? [condition('cloud-route-missing', subnet, { tables: lacking }), ...conditions] : conditions
  }

  async #keepForwarding({ view: { blocker, target }, calls }: CloudCheck): Promise<Condition[]> {
    if (blocker === null) this.#unseen.delete(FORWARDING)
    if (blocker === null || this.#mayLag(FORWARDING)) return []
    const enable = this.#client.enableForwarding?.bind(this.#client)
    if (enable === undefined || (await calls.attempt(() => enable(target))) === null) return [blocker]
    this.#unseen.set(FORWARDING, this.#clock.bootMs())
    this.#log.info('cloud-forwarding-enabled', `turned the source/destination check of ${target} off`)
    return []
  }

  async #keepIn(table: CloudTable, check: CloudCheck, claim: SubnetClaim) {
    const { id } = table
    const { view, node, calls } = check
    const { present, foreign } = routesOfSubnet(table, view, node)
    if (foreign.some(({ destination }) => samePrefix(destination, node.subnet))) return { isRouted: false, foreign }
    if (present?.target === view.target) {
      this.#confirm(id)
      return { isRouted: present.applies, foreign }
    }
    if (this.#mayLag(id)) return { isRouted: true, foreign }
    const isInUse = present !== undefined && !present.isDead
    // An instance that takes the route back belongs to another cluster, so the route is reported and left alone.
    if (isInUse && this.#taken.get(id)?.from === present.target)
      return { isRouted: false, foreign: [...foreign, present] }
    if (claim === 'expired' || (isInUse && claim !== 'confirmed')) return { isRouted: false, foreign }
    return { isRouted: (await calls.attempt(() => this.#write(id, present, check))) !== null, foreign }
  }

  async #write(table: string, present: CloudRoute | undefined, { view: { target }, node }: CloudCheck): Promise<void> {
    const route = `the route ${formatPrefix(node.subnet)} in ${table}`
    try {
      if (present === undefined) {
        await this.#client.create(table, node.subnet, target)
        this.#log.info('cloud-route-created', `created ${route} to ${target}`)
      } else {
        await this.#client.replace(present, target)
        if (!present.isDead) this.#taken.set(table, { from: present.target, atMs: this.#clock.bootMs() })
        this.#log.info('cloud-route-replaced', `replaced ${route}: it led to ${present.target}, and leads to ${target}`)
      }
    } catch (error) {
      // The reading may have lagged behind a write of the previous daemon. A second refusal is reported.
      const isLag = error instanceof CloudError && error.isOutdated && present === undefined
      if (!isLag || this.#disputed.has(table)) throw error
      this.#disputed.add(table)
    }
    this.#unseen.set(table, this.#clock.bootMs())
  }

  #confirm(table: string): void {
    this.#unseen.delete(table)
    this.#disputed.delete(table)
    if (this.#clock.bootMs() - (this.#taken.get(table)?.atMs ?? 0) >= CONTEST_MS) this.#taken.delete(table)
  }

  #mayLag(key: string): boolean {
    return this.#clock.bootMs() - (this.#unseen.get(key) ?? Number.NEGATIVE_INFINITY) < READ_LAG_MS
  }
}
