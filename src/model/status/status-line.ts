// The status of a node as one line, for `systemctl status`.
import { pluralize } from '../../base/text.ts'
import { traitsOf } from './conditions.ts'
import type { DaemonStatus } from './daemon-status.ts'
import { droppedPackets } from './drop-counts.ts'
import { isSilent } from './peer-watch.ts'

/** Describes a store that cannot be used; the daemon's reason contains the address of the store. */
export function outageInWords({ store: { name, why }, conditions = [] }: DaemonStatus): string {
  const isRefused = conditions.some(({ code }) => traitsOf(code).deniesStore)
  const state = isRefused ? 'not accessible' : 'unreachable'
  return `${state}: ${why || name}`
}

/** How the daemon ended. */
export type Ending = 'stopped' | 'not-started' | 'lost'

/** From the last status of the daemon; `null` if it was killed or does not answer. */
export function endOf({ state, lease }: Pick<DaemonStatus, 'state' | 'lease'>): Ending | null {
  if (state === 'lost') return 'lost'
  if (state !== 'stopping') return null
  return lease === null ? 'not-started' : 'stopped'
}

const ENDS: Readonly<Record<Ending, string>> = {
  stopped: 'was stopped',
  'not-started': 'exited before it had a lease',
  lost: 'lost its lease and exited',
}

/** Returns a predicate such as `was stopped`; `otherwise` if the status reports no end. */
export function endInWords(status: Pick<DaemonStatus, 'state' | 'lease'>, otherwise: string): string {
  const end = endOf(status)
  return end === null ? otherwise : ENDS[end]
}

/** Returns whether the node forwards the packets of pods, possibly degraded: the response of /readyz. */
export function isForwarding({ state, health }: DaemonStatus): boolean {
  return state === 'ready' || (state === 'degraded' && health?.ready === true)
}

/** Returns whether the peers in the status are those that the store has now. */
export function knowsAllPeers(status: DaemonStatus): boolean {
  return isForwarding(status) && status.store.reachable
}

/** The state; for a degraded node also whether it is ready. */
export function stateInWords(status: DaemonStatus): string {
  if (status.state !== 'degraded') return status.state
  return isForwarding(status) ? 'degraded, still ready' : 'degraded, not ready'
}

/** `ready: 10.244.1.0/24, 12 peers (1 without a response), 40 packets dropped`, and why a node is degraded. */
export function statusLine(status: DaemonStatus): string {
  const { state, lease, peers, store } = status
  if (lease === null) return `${state}: no lease yet${store.why === '' ? ` from ${store.name}` : `: ${store.why}`}`
  const silent = peers.filter(isSilent).length
  const problems = [
    ...(status.pendingPeers > 0 ? [`${status.pendingPeers} pending`] : []),
    ...(silent > 0 ? [`${silent} without an answer`] : []),
  ]
  const known = `${pluralize(peers.length, 'peer')}${problems.length > 0 ? ` (${problems.join(', ')})` : ''}`
  const [worst] = status.conditions
  const why = state === 'degraded' && worst !== undefined ? `; ${worst.message}` : ''
  const dropped = droppedPackets(status)
  const drops = dropped === null ? 'drops not counted' : `${pluralize(dropped, 'packet')} dropped`
  return `${stateInWords(status)}: ${lease.subnet}, ${known}, ${drops}${why}`
}

/** For a store that is reachable. Its name has the endpoints of the options, which may all be silent. */
export function responseInWords({ name, learnedEndpoint }: DaemonStatus['store'], responses = 'answers'): string {
  return `${name} ${responses}${learnedEndpoint === undefined ? '' : ` through its member ${learnedEndpoint}`}`
}
