// A backend that moves no packets. It records its calls, and reports what a test sets.
import { enabledFeature } from '../../../dataplane/io/feature.ts'
import type { Backend, BackendReport } from '../../../src/daemon/backend/backend.ts'
import type { LocalNode, LocalVtep, NodePlan, VtepPlan } from '../../../src/daemon/backend/node.ts'
import { emptyReport } from '../../../src/daemon/backend/report.ts'
import { type Lease, nameOf } from '../../../src/model/lease/lease.ts'
import type { Condition } from '../../../src/model/status/conditions.ts'
import type { DataplaneName } from '../../../src/model/status/daemon-status.ts'
import type { PeerPath, PeerPaths } from '../../../src/model/status/peer-paths.ts'

export class FakeBackend<Plan = NodePlan, Node = LocalNode> implements Backend<Plan, Node> {
  readonly #dataplane: DataplaneName
  plan: Plan | null = null
  local: Node | null = null
  /** Parts of the report that differ from the defaults below. */
  readonly reported: { -readonly [Key in keyof BackendReport]?: BackendReport[Key] } = {}
  /** Every set of peers, with its cause. */
  readonly tables: { readonly peers: readonly Lease[]; readonly cause: string }[] = []
  readonly stops: ('keep' | 'remove')[] = []
  /** Errors of the next calls, first one first. */
  readonly prepareFailures: Error[] = []
  readonly startFailures: Error[] = []
  readonly updateFailures: Error[] = []
  readonly peersFailures: Error[] = []
  /** When set, `setPeers` waits for it. */
  gate: Promise<void> | null = null
  /** Result of `prepare`. */
  leaseData: unknown

  constructor(dataplane: DataplaneName = 'userspace') {
    this.#dataplane = dataplane
  }

  async prepare(plan: Plan): Promise<unknown> {
    failWith(this.prepareFailures)
    this.plan = plan
    return this.leaseData
  }

  async start(node: Node): Promise<void> {
    failWith(this.startFailures)
    this.local = node
  }

  async update(node: Node): Promise<void> {
    failWith(this.updateFailures)
    this.local = node
  }

  async setPeers(peers: readonly Lease[], cause: string): Promise<number> {
    await this.gate
    failWith(this.peersFailures)
    this.tables.push({ peers, cause })
    return this.tables.length
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    this.stops.push(mode)
  }

  report(): BackendReport {
    return {
      ...emptyReport(this.#dataplane),
      driver: 'offload',
      features: [enabledFeature('udp-gso', 'as in a test')],
      workerRestarts: [0, 2],
      traffic: () => new Map(),
      counters: () => ({ 'outbound.packets.read': 7 }),
      ...this.reported,
    }
  }

  /** Subnets of the current peers. */
  get subnets(): string[] {
    return (this.tables.at(-1)?.peers ?? []).map(nameOf)
  }
}

/** The backend of one tunnel. */
export class FakeTunnel extends FakeBackend<VtepPlan, LocalVtep> {}

/** Paths of pending subnets, each with its reason. */
export function pendingWith(reasons: Readonly<Record<string, Condition>>): PeerPaths {
  return new Map(
    Object.entries(reasons).map(([subnet, reason]): [string, PeerPath] => [subnet, { kind: 'none', reason }]),
  )
}

/** The pending subnets, each with its reason. */
export function pendingIn(paths: PeerPaths): Record<string, Condition> {
  const pending: Record<string, Condition> = {}
  for (const [subnet, path] of paths) if (path.kind === 'none') pending[subnet] = path.reason
  return pending
}

function failWith(failures: Error[]): void {
  const failure = failures.shift()
  if (failure !== undefined) throw failure
}
