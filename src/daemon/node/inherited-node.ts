// A node that passes from a running daemon to its successor. It stays the same node: the successor inherits lease and network
// config in place of acquiring and reading them, and refuses whatever would change the node under the running daemon.

import { formatAddress } from '../../../dataplane/index.ts'
import { type Clock, delay } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import type { Remedy } from '../../base/remedy.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { AUTO_SOURCE_PORTS } from '../../config/options.ts'
import { isUnchanged } from '../../model/lease/diff.ts'
import { type Lease, type PublicAddresses, subnetsInWords } from '../../model/lease/lease.ts'
import { type LeaseStore, withDeadline } from '../../model/lease/lease-store.ts'
import { fromWritten, toWritten, type WrittenLease } from '../../model/state/state-directory.ts'
import { type Condition, messageOf, traitsOf } from '../../model/status/conditions.ts'
import { needsAttention } from '../../model/status/node-state.ts'
import type { NodePlan } from '../backend/node.ts'
import type { FailedConfig } from '../rollout/rollout-state.ts'
import type { NodeReport } from './node-report.ts'

/** Time for which a successor forwards before the running daemon ends, milliseconds. */
const TRIAL_MS = 300
/** Time for the conditions of a successor's start to end, and the interval at which they are read, milliseconds. */
const SETTLE_MS = 3000
const SETTLE_POLL_MS = 50

/** What a takeover cannot change, by the name that the operator reads. */
export type Invariants = Readonly<Record<string, string>>

/** JSON, and part of the protocol between versions. */
export interface InheritedNode {
  readonly lease: WrittenLease
  /** The raw network config with which the node runs. */
  readonly config: string
  readonly invariants: Invariants
  readonly store: { readonly name: string; readonly isReachable: boolean }
  /** True if no condition needs attention, apart from those of the host's setup. */
  readonly isHealthy: boolean
  /** Why a change has failed, if the node has gone back from one. */
  readonly failedChange?: string
  /** The config of that change. */
  readonly failedConfig?: FailedConfig | undefined
}

/**
 * A successor may see faults of the host's setup that its predecessor does not check, and must be able to replace it in spite of
 * them. A failed or refused change passes from daemon to daemon.
 */
function countsAgainstDaemon(fault: Condition): boolean {
  const isOfChange = fault.code === 'change-failed' || fault.code === 'config-refused'
  return needsAttention(fault) && !traitsOf(fault.code).isOfHostSetup && !isOfChange
}

export function takeoverError(why: string, remedy: Remedy = 'Restart the daemon instead.'): FlanneletteError {
  return new FlanneletteError('takeover-failed', `cannot take over: ${why}`, { remedy })
}

/** A takeover is refused because of a difference that a restart of the node would apply. */
export class RestartNeededError extends FlanneletteError {
  constructor(why: string, remedy: Remedy = 'Restart the daemon instead.') {
    super('takeover-failed', `cannot take over: ${why}`, { remedy })
  }
}

/** Returns why a daemon cannot hand its node over; `null` if it can. */
export function whyNotHandOver({ stage, backend }: NodeReport): string | null {
  if (stage !== 'running') return `its state is ${stage}`
  return backend.dataplane === 'commands' ? 'the commands of the extension backend cannot run in two daemons' : null
}

/** @throws Error for a node that has not started */
export function describeNode({ node, lease, backend, store, conditions }: NodeReport, config: string): InheritedNode {
  if (node === null || lease === null) throw new Error('the node has not started')
  const failure = conditions.find((fault) => fault.code === 'change-failed')
  return {
    lease: toWritten(lease.lease),
    config,
    invariants: invariantsOf(node, lease.lease.attributes, backend),
    store: { name: store.name, isReachable: store.isReachable },
    isHealthy: !conditions.some(countsAgainstDaemon),
    ...(failure !== undefined && { failedChange: failure.data.cause }),
  }
}

/** WireGuard of the kernel and that of a program have different devices. */
function dataplaneOf(node: NodePlan, { dataplane, driver }: NodeReport['backend']): string {
  return BACKENDS[node.backend].forwarders.includes('program') ? `${dataplane} (${driver})` : dataplane
}

export function invariantsOf(
  node: NodePlan,
  { publicIp, publicIpv6 }: PublicAddresses,
  report: NodeReport['backend'],
): Invariants {
  const published = [publicIp, publicIpv6 ?? 0].filter((address) => address !== 0)
  return {
    dataplane: dataplaneOf(node, report),
    'underlay interface': node.underlayInterface,
    'underlay address': node.tunnels.map(({ underlayAddress }) => formatAddress(underlayAddress)).join(' and '),
    'public address': published.map(formatAddress).join(' and '),
    MTU: node.tunnels.map(({ mtuBytes }) => mtuBytes).join(' and '),
  }
}

function valueInWords(invariants: Invariants, name: string): string {
  const value = `${invariants[name]}`
  return name === '--source-ports' && value === String(AUTO_SOURCE_PORTS) ? `auto or ${value}` : value
}

/** Compares what both versions know. @throws RestartNeededError that names every difference */
export function refuseChanges(running: Invariants, own: Invariants): void {
  const changed = Object.keys(own).filter((name) => name in running && running[name] !== own[name])
  if (changed.length === 0) return
  const changes = changed
    .map((name) => `${name} from ${valueInWords(running, name)} to ${valueInWords(own, name)}`)
    .join(', ')
  throw new RestartNeededError(
    `that would change ${changes}`,
    'Use the same settings as the running daemon, or restart the daemon instead.',
  )
}

/**
 * Reads the inherited lease from the successor's store, which proves its endpoints, credentials and prefix; writes nothing.
 * In an outage that the running daemon has too, the lease is unconfirmed. @throws FlanneletteError `takeover-failed`
 */
export async function confirmLease(inherited: InheritedNode, store: LeaseStore, clock: Clock) {
  const lease = fromWritten(inherited.lease)
  const remedy = 'Correct the store flags, or restart the daemon instead.'
  let stored: Lease | null
  try {
    stored = await withDeadline(clock, store.read(lease), store.name)
  } catch (error) {
    if (inherited.store.isReachable || inherited.store.name !== store.name) {
      throw takeoverError((error as Error).message, remedy)
    }
    return { lease, isConfirmed: false }
  }
  if (stored !== null && isUnchanged(stored, lease)) return { lease: stored, isConfirmed: true }
  throw new RestartNeededError(
    `${store.name} does not hold the running daemon's lease ${subnetsInWords(lease)}`,
    remedy,
  )
}

/** A healthy daemon is replaced by a healthy one only. @throws FlanneletteError `takeover-failed` */
export async function awaitHealth({ isHealthy }: InheritedNode, report: () => NodeReport, clock: Clock): Promise<void> {
  if (!isHealthy) return
  const deadline = clock.bootMs() + SETTLE_MS
  for (;;) {
    const problem = report().conditions.find(countsAgainstDaemon)
    if (problem === undefined) return
    if (clock.bootMs() >= deadline) {
      throw takeoverError(`the node would be degraded: ${messageOf(problem)}`, 'Fix that problem, then try again.')
    }
    await delay(clock, SETTLE_POLL_MS)
  }
}

/** Lets the successor forward for TRIAL_MS. @throws FlanneletteError `takeover-failed` if one of its workers has died */
export async function awaitTrial(report: () => NodeReport, clock: Clock): Promise<void> {
  await delay(clock, TRIAL_MS)
  if (report().backend.workerRestarts.some((count) => count > 0)) {
    throw takeoverError('a dataplane worker of the new daemon died', "Look for the cause in the new daemon's log.")
  }
}
