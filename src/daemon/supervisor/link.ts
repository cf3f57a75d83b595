// The connection between a supervisor and its daemon: a variable tells the daemon what it may do to a daemon that already runs,
// and the daemon reports over Node's IPC channel. Both processes are of one version.
import type { Liveness } from '../observe/liveness.ts'

/** Interval between two beats of a daemon that works, milliseconds. */
export const HEARTBEAT_MS = 1000

export const SUCCESSION_VARIABLE = '_FLANNELETTE_SUPERVISED'

/** `take-over`: share the descriptors of a running daemon. `restart`: make it stop, and start the node with a gap. */
export type Succession = 'take-over' | 'restart'

export type DaemonEvent =
  /** The daemon is the node's daemon. */
  | 'started'
  /** A successor has the node, and the daemon ends. */
  | 'handed-over'
  /** The daemon ends because its settings differ too much from those of the running daemon for a takeover. */
  | 'restart-needed'
  /** The daemon is about to make the running daemon end. */
  | 'replacing'

export interface DaemonStanding {
  readonly isReady: boolean
  /** True once the daemon has passed its trial, unless it has gone back to an earlier config. */
  readonly isProven: boolean
}

export type DaemonMessage = { readonly type: DaemonEvent } | ({ readonly type: 'heartbeat' } & DaemonStanding)

export interface SupervisorLink {
  readonly succession: Succession
  send(message: DaemonMessage): void
  /** Reports the end of the start; from then on each heartbeat carries the result of `readStanding`. */
  started(readStanding: () => DaemonStanding): void
  beat(): void
}

export function isSupervised(): boolean {
  return process.env[SUCCESSION_VARIABLE] !== undefined && process.send !== undefined
}

/**
 * Starts the heartbeat; returns `null` without a supervisor. The daemon stops when its supervisor ends, since no process would
 * watch it.
 */
export function linkToSupervisor(liveness: Liveness): SupervisorLink | null {
  if (!isSupervised()) return null
  process.once('disconnect', () => process.kill(process.pid, 'SIGTERM'))
  // The callback receives the error of a closed channel, which would otherwise be thrown.
  const send = (message: DaemonMessage) => void process.send?.(message, () => {})
  let standing = (): DaemonStanding => ({ isReady: false, isProven: false })
  const beat = () => send({ type: 'heartbeat', ...standing() })
  liveness.every(HEARTBEAT_MS, beat)
  beat()
  return {
    succession: process.env[SUCCESSION_VARIABLE] === 'restart' ? 'restart' : 'take-over',
    send,
    beat,
    started: (readStanding) => {
      standing = readStanding
      send({ type: 'started' })
      beat()
    },
  }
}
