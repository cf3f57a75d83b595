// The report of `flannelette status`, computed from the status document: drops with their meaning, warnings, the next
// command, and the exit code. The format of `-o json` is stable: docs/status.schema.json.

import { EXIT } from '../../base/errors.ts'
import { type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { pathOperand, shellCommand } from '../../base/shell-command.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { type ConditionCode, condition, messageOf, remedyOf } from '../../model/status/conditions.ts'
import type { DaemonStatus, StatusFound } from '../../model/status/daemon-status.ts'
import { type DropCount, dropCounts } from '../../model/status/drop-counts.ts'
import { hubNameOf, missingHubAdvice } from '../../model/status/hub.ts'
import { commandsOf } from '../../model/status/launch.ts'
import { localStoreNote } from '../../model/status/local-store.ts'
import { noticesOf } from '../../model/status/notices.ts'
import { isWarned, pendingGroups, pendingSentences } from '../../model/status/peer-paths.ts'
import { isSilent } from '../../model/status/peer-watch.ts'
import { endInWords, endOf } from '../../model/status/status-line.ts'
import type { StoreHealth } from '../../model/status/store-health.ts'
import { holderName } from '../../model/status/store-terms.ts'

export interface StatusReport {
  /** Incremented by incompatible changes: fields are added, never renamed. */
  readonly version: 1
  readonly daemon: 'running' | 'dead'
  /** True if the node is ready and nothing needs attention: the exit code is 0 then. */
  readonly ready: boolean
  readonly warnings: readonly Remedy[]
  /** By descending number of packets, without reasons that are 0. */
  readonly drops: readonly DropCount[]
  /** The command that the operator should type next. */
  readonly next: string
  readonly status: DaemonStatus
  /** Present for root on a node of the store of `init`. */
  readonly storeHealth?: StoreHealth
  /** Present on a node of `init` or `join` whose host has a fault that a start of the daemon would meet. */
  readonly hostFault?: Pick<HostFault, 'cause' | 'remedy'>
  /** Present if the file system of the state directory is full. */
  readonly stateProblem?: string
}

/** @param flags arguments by which commands find the same daemon; empty for the default daemon */
export function reportOf({ isLive, status }: StatusFound, flags: readonly string[] = []): StatusReport {
  return {
    version: 1,
    daemon: isLive ? 'running' : 'dead',
    ready: isLive && isHealthy(status),
    warnings: isLive
      ? warningsOf(status)
      : [`the daemon (pid ${status.pid}) ${endInWords(status, 'does not answer')}: this is its last status`],
    drops: dropCounts(status.counters)
      .filter(({ packets }) => packets > 0)
      .sort((a, b) => b.packets - a.packets),
    next: isLive ? command(nextArguments(status), flags) : nextCommandIfDead(status, flags),
    status,
  }
}

/** The problems of the store become warnings. They do not change `ready`, which is about this node. */
export function withStoreHealth(report: StatusReport, storeHealth: StoreHealth): StatusReport {
  const problems = storeHealth.problems.map(({ message, remedy }) => steps(message, remedy))
  return { ...report, warnings: [...problems, ...report.warnings], storeHealth }
}

export function withHostFault(report: StatusReport, { cause, remedy }: HostFault): StatusReport {
  return { ...report, warnings: [steps(cause, remedy), ...report.warnings], hostFault: { cause, remedy } }
}

/** The daemon forwards packets all the same, so `ready` stays. */
export function withStateProblem(report: StatusReport, directory: string, stateProblem: string): StatusReport {
  const warning = steps(
    `${directory}: ${stateProblem}, so the daemon cannot save its lease and its peers for the next start`,
    step(
      'Check the free space and the free inodes, and free some.',
      sh`df --output=avail,iavail ${pathOperand(directory)}`,
    ),
  )
  return { ...report, warnings: [warning, ...report.warnings], stateProblem }
}

export function exitCodeOf(report: StatusReport): number {
  if (report.daemon === 'dead') return EXIT.unreachable
  return report.ready ? EXIT.ok : EXIT.failed
}

const isHealthy = ({ state, health }: DaemonStatus) => state === 'ready' && (health?.ready ?? true)

/** Warnings about the node first, then about peers and counters. */
function warningsOf(status: DaemonStatus): Remedy[] {
  const conflicts = status.conflicts.map((example) => condition('leases-conflict', 'leases', { count: 1, example }))
  const derived = [...conflicts, ...noticesOf(status)]
  return [
    ...nodeWarnings(status, new Set(derived.map(({ code }) => code))),
    ...pendingGroups(status.peers).flatMap((group) => {
      return pendingSentences(group).map((sentence) => steps(sentence, group.remedy))
    }),
    ...status.peers.flatMap(pathWarnings),
    ...derived.map((notice) => steps(messageOf(notice), remedyOf(notice, status.setupRole, status.launch))),
  ]
}

/** Conditions of the whole node, except the `derived` ones, which warningsOf lists completely. */
function nodeWarnings({ conditions }: DaemonStatus, derived: ReadonlySet<ConditionCode>): Remedy[] {
  return conditions
    .filter(({ code, about }) => about !== 'peer' && !derived.has(code))
    .map(({ message, remedy }) => steps(message, remedy))
}

/** Subnets whose packets a conflicting route diverts, wholly or in part. */
function pathWarnings({ publicIp, ways }: DaemonStatus['peers'][number]): Remedy[] {
  return (ways ?? [])
    .filter(isWarned)
    .map(({ subnet, why, remedy = null }) => steps(`${subnet} (${publicIp}): ${why}`, remedy))
}

function command(...parts: readonly (readonly string[])[]): string {
  return shellCommand('flannelette', ...parts.flat())
}

/** After an error the log comes first: a restarted daemon would fail again. */
function nextCommandIfDead(status: DaemonStatus, flags: readonly string[]): string {
  const { launch } = status
  const end = endOf(status)
  const { start, restart, log } = commandsOf(launch)
  // Only the operator knows the command, environment and namespace of such a start, so a comment of the shell asks for it.
  if (launch?.by === 'other') return `${launch.logFile === null ? command(['doctor'], flags) : log} # then ${start}`
  if (end === 'stopped') return start
  return end === null ? `${restart}; ${log}` : `${log}; ${start}`
}

/** A command that waits is suggested only if its event can come without the operator. */
function nextArguments(status: DaemonStatus): string[] {
  const { peers, state, store, dataplane } = status
  const ping = (peer: DaemonStatus['peers'][number]) => ['ping', holderName(peer)]
  // A node that its store refuses learns of no change, which is why a peer may be silent.
  if (status.conditions.some(({ code }) => code === 'store-refused')) return ['doctor']
  if (status.conditions.some(({ code }) => code === 'hub-unknown')) return ['doctor']
  const silent = peers.filter(isSilent)
  // The hub may be the reason for the silence of the peers behind it, which may have the address of another node.
  const direct = silent.find((peer) => hubNameOf(peer) === undefined)
  if (direct !== undefined) return ping(direct)
  if (silent[0] !== undefined) return ['ping', silent[0].subnet]
  const isBlocked = status.conditions.some(({ code, remedy }) => code === 'store-waiting' && remedy) === true
  if (state === 'starting' && !isBlocked) return ['status', '--wait', '--for', 'ready']
  if (!isHealthy(status) || dataplane === 'none') return ['doctor']
  if (status.leftOut.some((peer) => missingHubAdvice(peer, status) !== undefined)) return ['doctor']
  if (peers[0] !== undefined) return ping(peers[0])
  return localStoreNote(store.name) === null ? ['status', '--wait', '--for', 'peers=1'] : ['doctor']
}
