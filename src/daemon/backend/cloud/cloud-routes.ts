// The backends `aws-vpc` and `gce`: no device, and no route on the host. Each node has the cloud route its subnet to its
// instance, and packets to peers leave by the host's default route. A check reads the cloud, repairs this node's route
// (own-route.ts) and removes those of nodes that have left (stale-routes.ts). No failure of the cloud ends the daemon.
import { formatAddress, formatPrefix, overlaps, type Prefix } from '../../../../dataplane/index.ts'
import { Backoff } from '../../../base/backoff.ts'
import { delay, type Timer } from '../../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../../base/errors.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import { sh, step } from '../../../base/remedy.ts'
import type { CloudBackend } from '../../../config/backend-config.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { isReady } from '../../../model/status/node-state.ts'
import { countPending, NO_PATHS, type PeerPaths } from '../../../model/status/peer-paths.ts'
import { ConditionLog } from '../../condition-log.ts'
import type { Backend, BackendReport, LeaseStanding } from '../backend.ts'
import { type LocalNode, localNetworks, networkFor } from '../node.ts'
import { emptyReport } from '../report.ts'
import { CheckCalls } from './check-calls.ts'
import type { CloudClient, CloudClientOptions, CloudView } from './cloud-client.ts'
import { ignoredVariables } from './ignored-variables.ts'
import { openCloud } from './open-cloud.ts'
import { OwnRoute } from './own-route.ts'
import { PeerTables } from './peer-tables.ts'
import { type CloudNode, ipv4Subnets, managedTables, pathsInCloud } from './route-plan.ts'
import { RouteRecord } from './route-record.ts'
import { findRouteRemovals } from './route-removal.ts'
import { StaleRoutes, type StaleRouteTools } from './stale-routes.ts'

/** Milliseconds for which a start waits for the first check; the node is not ready until that has written the route. */
const FIRST_CHECK_MS = 5000
const FIRST_RETRY_MS = 500
/**
 * Milliseconds between two checks of a node for each of its peers, at least. All nodes share one limit of the account, and
 * EC2 allows 20 reads a second; so the whole cluster checks at most five times a second.
 */
const SPREAD_MS_PER_PEER = 200
/** Peers for each of which the interval grows by `--cloud-resync`. */
const PEERS_PER_RESYNC = 100

export interface CloudTools extends StaleRouteTools, Omit<CloudClientOptions, 'signal'> {
  readonly stateDirectory: string
  readonly standing: () => LeaseStanding
  /** Called when the report may have changed. */
  readonly onChange: () => void
}

interface Running {
  readonly client: CloudClient
  readonly own: OwnRoute
  readonly stale: StaleRoutes
  readonly peerTables: PeerTables
  readonly loop: Reconciler
  node: CloudNode
}

export class CloudRoutes implements Backend {
  readonly #backend: CloudBackend
  readonly #tools: CloudTools
  readonly #stopping = new AbortController()
  readonly #record: RouteRecord
  readonly #conditionLog: ConditionLog
  readonly #backoff: Backoff
  readonly #ignoredVariables: readonly Condition[]
  readonly #pathsOf = memoizeLast(pathsInCloud)
  #client: CloudClient | null = null
  #running: Running | null = null
  /** `null` until the first set is known; the cloud is not read before. */
  #peers: readonly Lease[] | null = null
  #generation = 0
  /** The last reading that succeeded, and what was wrong after it. */
  #view: CloudView | null = null
  #findings: readonly Condition[] = []
  /** Of the calls of the last check. */
  #failures: readonly Condition[] = []
  /** Set while a check for changed peers is due. */
  #joinTimer: Timer | null = null

  constructor(backend: CloudBackend, tools: CloudTools) {
    const { stateDirectory, log, resyncMs, random } = tools
    this.#backend = backend
    this.#tools = tools
    this.#record = new RouteRecord(stateDirectory, log)
    this.#conditionLog = new ConditionLog(log)
    this.#ignoredVariables = ignoredVariables(backend.type, tools.environment)
    this.#backoff = new Backoff({ firstMs: FIRST_RETRY_MS, maxMs: resyncMs, jitter: 0.5, random })
  }

  /** @throws FlanneletteError `usage` for wrong variables */
  async prepare(): Promise<void> {
    this.#client = await openCloud(this.#backend, { ...this.#tools, signal: this.#stopping.signal })
  }

  async start(local: LocalNode): Promise<void> {
    const client = this.#client
    if (client === null) throw new Error('the backend is not prepared')
    const { clock } = this.#tools
    const loop = new Reconciler({ clock, intervalMs: Number.POSITIVE_INFINITY, check: () => this.#check(running) })
    const node = cloudNodeOf(local)
    const own = new OwnRoute(client, this.#tools)
    const stale = new StaleRoutes(client, this.#tools)
    const running: Running = { client, own, stale, peerTables: new PeerTables(client), loop, node }
    this.#running = running
    if (!this.#record.has(node)) {
      this.#findings = [condition('cloud-route-missing', formatPrefix(node.subnet), { tables: [] })]
    }
  }

  async update(local: LocalNode): Promise<void> {
    if (this.#running === null) return
    this.#running.node = cloudNodeOf(local)
    this.resync()
  }

  async setPeers(peers: readonly Lease[]): Promise<number> {
    if (this.#running === null) throw new Error('the backend is not started')
    const isFirst = this.#peers === null
    this.#peers = peers
    this.#generation += 1
    this.#running.stale.noteLeases(peers)
    if (isFirst) await this.#awaitFirstCheck(this.#running)
    else this.#checkSoon()
    return this.#generation
  }

  resync(): void {
    this.#running?.loop.kick()
  }

  /** @throws FlanneletteError `cloud-failed` if the route is to be removed, and stays */
  async stop(mode: 'keep' | 'remove'): Promise<void> {
    const running = this.#running
    this.#stopping.abort()
    this.#joinTimer?.cancel()
    await running?.loop.stop()
    if (mode === 'remove' && running !== null) await this.#removeRoutes(running.node)
  }

  report(): BackendReport {
    return { ...emptyReport('cloud'), conditions: this.#conditions, paths: this.#paths }
  }

  get #conditions(): Condition[] {
    return [...this.#findings, ...this.#failures, ...this.#ignoredVariables]
  }

  get #paths(): PeerPaths {
    if (this.#view === null || this.#running === null || this.#peers === null) return NO_PATHS
    return this.#pathsOf(this.#view, this.#running.node, this.#peers)
  }

  get #hasUnroutedPeer(): boolean {
    return countPending(this.#peers ?? [], this.#paths) > 0
  }

  get #spreadMs(): number {
    return (this.#peers?.length ?? 0) * SPREAD_MS_PER_PEER
  }

  async #awaitFirstCheck({ loop }: Running): Promise<void> {
    const checked = new AbortController()
    void loop.run().finally(() => checked.abort())
    await delay(this.#tools.clock, FIRST_CHECK_MS, checked.signal)
  }

  /** A new peer may bring a table that needs this node's route. A cloud that fails is not asked more often for it. */
  #checkSoon(): void {
    const { clock, random } = this.#tools
    if (this.#failures.length > 0 || this.#stopping.signal.aborted) return
    this.#backoff.reset()
    this.#joinTimer ??= clock.after(this.#spreadMs * (0.5 + random()), () => {
      this.#joinTimer = null
      this.resync()
    })
  }

  async #check(running: Running): Promise<CheckResult> {
    if (this.#peers === null) return 'in-sync'
    const { client, node, own } = running
    const calls = new CheckCalls()
    const view = (await calls.attempt(() => client.read(node.address)))?.result
    const findings = view === undefined ? this.#findings : await this.#repair(running, view, node, calls)
    if (this.#stopping.signal.aborted) return 'in-sync'
    if (view !== undefined) this.#record.set(isReady(findings) ? node : null)
    this.#view = view ?? this.#view
    this.#findings = findings
    this.#failures = calls.failures
    this.#conditionLog.replace(this.#conditions)
    this.#tools.onChange()
    const isSettled = calls.failures.length === 0 && isReady(findings) && !own.isUnconfirmed && !this.#hasUnroutedPeer
    return { retryInMs: this.#delayMs(isSettled) }
  }

  async #repair(running: Running, view: CloudView, node: CloudNode, calls: CheckCalls): Promise<Condition[]> {
    const { own, stale, peerTables } = running
    const { routeTables } = this.#backend
    const known = managedTables(view, node, routeTables)
    const others = routeTables === null ? view.tables.filter((table) => !known.includes(table)) : []
    const tables = [...known, ...(await peerTables.among(others, this.#peers ?? [], calls))]
    const check = { view, node, tables, calls }
    const { isCurrent, isOwnExpired } = this.#tools.standing()
    const findings = await own.keep(check, isOwnExpired ? 'expired' : isCurrent ? 'confirmed' : 'assumed')
    await stale.remove(check, () => this.#claimedSubnets(node))
    const unknown = (routeTables ?? []).filter((id) => !tables.some((table) => table.id === id))
    findings.push(...unknown.map((id) => condition('cloud-table-unknown', id, {})))
    if (view.reserved !== null && overlaps(view.reserved, node.network)) {
      const range = formatPrefix(view.reserved)
      findings.push(condition('cloud-network-reserved', formatPrefix(node.network), { range }))
    }
    return findings
  }

  /** Returns `null` while the store is away: the peers may be outdated. */
  #claimedSubnets({ subnet }: CloudNode): readonly Prefix[] | null {
    const { isCurrent, unusedSubnets } = this.#tools.standing()
    return isCurrent ? [subnet, ...ipv4Subnets(this.#peers ?? []), ...unusedSubnets] : null
  }

  /** Random shares keep the nodes from checking in step. */
  #delayMs(isSettled: boolean): number {
    const { resyncMs, random } = this.#tools
    const intervalMs = resyncMs * Math.max(1, (this.#peers?.length ?? 0) / PEERS_PER_RESYNC)
    if (isSettled) this.#backoff.reset()
    const delayMs = isSettled ? intervalMs * (1 + random() / 4) : this.#backoff.next(intervalMs)
    // A node whose pods cannot be reached does not wait for its turn.
    return isReady(this.#findings) ? Math.max(delayMs, this.#spreadMs * (1 + random())) : delayMs
  }

  async #removeRoutes(node: CloudNode): Promise<void> {
    const { log } = this.#tools
    const route = `the route of ${formatPrefix(node.subnet)} from the cloud`
    this.#record.set(null)
    try {
      const removals = await findRouteRemovals(this.#backend, node, this.#tools)
      await Promise.all(removals.map(({ run }) => run()))
      if (removals.length > 0) log.info('cloud-route-removed', `removed ${route}`)
    } catch (error) {
      const remedy = step('Fix that error, then remove the route.', sh`flannelette cleanup`)
      throw new FlanneletteError('cloud-failed', `cannot remove ${route}: ${inOneLine(error)}`, { remedy })
    }
  }
}

function cloudNodeOf(node: LocalNode): CloudNode {
  const { network, subnet } = networkFor(localNetworks(node), 'ipv4')!
  return { network, subnet, range: node.subnetRange ?? null, address: formatAddress(node.tunnels[0].underlayAddress) }
}
