// Messages between the main thread and a worker. The main thread opens descriptors and passes them as numbers: all threads
// of a process share them. Counters and tables are shared memory.
import type { RejectedSource } from '../engine/source-check/rejected-sources.ts'
import type { PathFds } from '../io/linux/udp-open.ts'
import type { DataplaneSettings } from '../settings.ts'
import type { Step } from '../step.ts'

/** The descriptors that a worker uses; the main thread closes them. */
export interface WorkerDescriptors {
  readonly tunFd: number
  readonly socketFd: number
  /** Sockets that only send, one for each source port; with none, everything is sent from the service port. */
  readonly senderFds: readonly number[]
  /** Sockets for the paths to peers where outer DF is set, else `null`; for the drivers `offload` and `plain`. */
  readonly pathFds: PathFds | null
  /** eventfd that the main thread writes to after each command. */
  readonly wakeUpFd: number
}

/** An encoded forwarding table, and the memory in which a worker counts the traffic of its peers. */
export interface WorkerTable {
  readonly table: SharedArrayBuffer
  readonly activity: SharedArrayBuffer
}

/** Everything a worker needs to start. */
export interface WorkerSetup {
  readonly settings: DataplaneSettings
  readonly descriptors: WorkerDescriptors
  readonly counters: SharedArrayBuffer
  /** In force before the first packet is read. */
  readonly table: WorkerTable
  readonly isStandby: boolean
}

export type WorkerCommand =
  /** Forward by this table from the next packet on. */
  | ({ readonly type: 'table' } & WorkerTable)
  /** Record at most this many steps; 0 stops recording. */
  | { readonly type: 'trace'; readonly steps: number }
  /** Largest inner packet from now on; a smaller one than before holds once the TUN has been emptied. */
  | { readonly type: 'mtu'; readonly mtuBytes: number }
  /** The TUN was opened again. */
  | { readonly type: 'device'; readonly fd: number }
  /** In standby the worker leaves TUN and socket to another process; the socket of the dgram driver is still read. */
  | { readonly type: 'standby'; readonly isStandby: boolean }
  /** End the pause after a stall. */
  | { readonly type: 'resume' }
  | { readonly type: 'stop' }

export type WorkerReport =
  /** The loop runs in the thread with that ID of the kernel (gettid(2)). */
  | { readonly type: 'started'; readonly threadId: number }
  /** The table of that generation is in force. */
  | { readonly type: 'table'; readonly generation: number }
  /** Packets of up to that size are accepted. */
  | { readonly type: 'mtu'; readonly mtuBytes: number }
  /** A standby command is in force. */
  | { readonly type: 'standby' }
  | { readonly type: 'steps'; readonly steps: readonly RecordedStep[] }
  /** Reading failed; the worker does not read the descriptor again until it is replaced. */
  | { readonly type: 'device-failed'; readonly errno: number }
  | { readonly type: 'socket-failed'; readonly errno: number }
  /** The worker stalled for that long, by CLOCK_MONOTONIC, and waits for `resume`. */
  | { readonly type: 'stalled'; readonly stallMs: number }
  /** Sources that the source check rejected since the last such report; at most one report a second. */
  | { readonly type: 'rejected-sources'; readonly rejectedSources: readonly RejectedSource[] }
  | { readonly type: 'stopped' }

/** A step with its time and, where it has bytes, a copy of them. */
export interface RecordedStep {
  /** CLOCK_MONOTONIC, nanoseconds: comparable between processes of one machine. */
  readonly timeNs: bigint
  readonly step: Step
  /** Bytes of the packet or frame, up to the snap length, as hex; empty for a step without bytes. */
  readonly snap: string
}
