// A machine in memory on which one daemon after another runs; store, clock, log and files survive a restart.
import { existsSync, readFileSync } from 'node:fs'
import { onTestFinished } from 'vitest'
import { parseIpv4 } from '../../../dataplane/wire/address.ts'
import type { Ipv4Prefix } from '../../../dataplane/wire/prefix.ts'
import { type LocalNode, localNetworks, networkFor } from '../../../src/daemon/backend/node.ts'
import { emptyReport } from '../../../src/daemon/backend/report.ts'
import type { AgentOptions, HostWork } from '../../../src/daemon/node/agent-options.ts'
import { NodeAgent } from '../../../src/daemon/node/node-agent.ts'
import { HealthWatch } from '../../../src/daemon/observe/health.ts'
import { statusOf } from '../../../src/daemon/observe/status-file.ts'
import type { FirewallMode } from '../../../src/host/firewall/rules.ts'
import type { UnderlayInterface } from '../../../src/host/underlay/choice.ts'
import { type Lease, nameOf } from '../../../src/model/lease/lease.ts'
import type { LeaseStore } from '../../../src/model/lease/lease-store.ts'
import { StateDirectory } from '../../../src/model/state/state-directory.ts'
import type { Condition } from '../../../src/model/status/conditions.ts'
import { seededRandom } from '../wire/seeded-random.ts'
import { FakeBackend } from './fake-backend.ts'
import { MemoryLeases } from './memory-store.ts'
import { hostLease } from './peer-lease.ts'
import { RecordingLog } from './recording-log.ts'
import { temporaryDirectory } from './temporary-directory.ts'
import { VirtualClock } from './virtual-clock.ts'

export const CONFIG = '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}'
/** Long, because tests advance the clock by days. */
export const RESYNC_MS = 300_000
export const ETH0 = {
  name: 'eth0',
  addresses: [parseIpv4('192.0.2.1')!],
  mtuBytes: 1500,
  how: 'default route',
  passedOver: [],
} as const satisfies UnderlayInterface

/** Rules and routes of a host that has none. Records its calls. */
export class FakeHostWork implements HostWork {
  readonly calls: string[] = []
  missing: readonly Condition[] = []
  /** A start waits for this. */
  gate: Promise<void> = Promise.resolve()

  async start(node: LocalNode, mode: FirewallMode): Promise<void> {
    this.calls.push(`start ${node.tunnels[0].deviceName} ${mode}`)
    await this.gate
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    this.calls.push(`stop ${mode}`)
  }

  resync(): void {
    this.calls.push('resync')
  }

  conditions(): readonly Condition[] {
    return this.missing
  }
}

/** Call inside a test; what is still running ends with it. */
export function makeHost(config: string | null = CONFIG) {
  const directory = temporaryDirectory()
  const clock = new VirtualClock()
  const shared = new MemoryLeases(clock, config)
  const log = new RecordingLog()
  const subnetFile = `${directory}/run/subnet.env`
  const random = seededRandom(3)
  const env = () => (existsSync(subnetFile) ? readFileSync(subnetFile, 'utf8') : null)
  function boot(changes: Partial<AgentOptions> = {}) {
    const backend = new FakeBackend()
    const store = shared.open(random, (sentence) => log.warn('previous-subnet-unavailable', sentence))
    const options: AgentOptions = {
      store,
      openBackend: async () => backend,
      unopenedBackend: emptyReport('userspace'),
      state: new StateDirectory(`${directory}/state`, log),
      clock,
      log,
      random,
      selectUnderlay: async () => ETH0,
      claimIdentity: async () => {},
      hostWork: new FakeHostWork(),
      publicAddresses: [],
      ipMasq: false,
      subnetFile,
      resyncMs: RESYNC_MS,
      renewMarginMs: 3600_000,
      ...changes,
    }
    const agent = new NodeAgent(options)
    onTestFinished(() => agent.stop('keep'))
    return { agent, backend, status: () => statusOf(agent.report(), { clock }) }
  }
  return { directory, clock, shared, log, subnetFile, env, boot }
}

/** The IPv4 subnet of a node. */
export function subnetOf(node: LocalNode | null): Ipv4Prefix {
  const ipv4 = networkFor(localNetworks(node!), 'ipv4')
  if (ipv4 === undefined) throw new Error('the node has no IPv4 subnet')
  return ipv4.subnet
}

export type Host = ReturnType<typeof makeHost>

/** A node whose start has finished. */
export async function started(host: Host, changes: Partial<AgentOptions> = {}) {
  const node = host.boot(changes)
  await node.agent.start()
  return node
}

/** A new host with a started node; `peers` are in the store before the start. */
export async function running(changes: Partial<AgentOptions> = {}, { config = CONFIG, peers = [] as Lease[] } = {}) {
  const host = makeHost(config)
  host.shared.edit(() => peers)
  return { host, ...(await started(host, changes)) }
}

/** A host whose node has run and was stopped; lease, state directory and subnet.env remain. */
export async function stopped(changes: Partial<AgentOptions> = {}, config = CONFIG) {
  const { host, ...first } = await running(changes, { config })
  await first.agent.stop('keep')
  return { host, first }
}

/** The host's store as one that is reached over a network. */
export function remote(host: Host): LeaseStore {
  return { ...host.shared.open(), remote: true }
}

/** Replaces all leases with a lease of host 9 for the subnet of the agent's node. */
export function reassignSubnet(host: Host, agent: NodeAgent): void {
  host.shared.edit(() => [{ ...hostLease(9, nameOf(agent.report().lease!.lease)), revision: 90 }])
}

/** The health of a node whose event loop has no lag. */
export function healthOf(agent: NodeAgent) {
  return new HealthWatch(agent.report.bind(agent), () => 0).check()
}

/** Blocks a fake at its gate until the returned function is called. */
export function closeGate(fake: { gate: Promise<void> | null }): () => void {
  let open = () => {}
  fake.gate = new Promise((resolve) => {
    open = resolve
  })
  return open
}
