// Messages between the main thread and a worker. The main thread opens descriptors and passes them as numbers: all threads
// of a process share them. Counters, tables and recorded steps are shared memory.
import type { SharedSends } from '../driver/shared-sends.ts'
import type { RejectedSource } from '../engine/source-check/rejected-sources.ts'
import type { PathFds } from '../io/linux/udp-open.ts'
import type { SharedTap } from '../io/tap/tunnel-tap.ts'
import type { DataplaneSettings } from '../settings.ts'
import type { RecordingOptions } from '../trace/ring-sink.ts'

/** The descriptors of the TUN that one worker uses. */
export interface TunDescriptors {
  readonly tunFd: number
  /** Further queues, which the worker reads in turn with `tunFd`. Default: none. */
  readonly moreTunFds?: readonly number[] | undefined
  /** The descriptor that is written; see openFlowQueues. Default: `tunFd`. */
  readonly tunWriteFd?: number | undefined
}

/** The descriptors that a worker uses; the main thread closes them. */
export interface WorkerDescriptors extends TunDescriptors {
  readonly socketFd: number
  /** Sockets that only send, one for each source port; with none, everything is sent from the service port. */
  readonly senderFds: readonly number[]
  /** Sockets for the paths to peers where outer DF is set, else `null`; for the drivers `offload` and `plain`. */
  readonly pathFds: PathFds | null
  /** The TAP for tunnel GSO, if there is one: only with the driver `offload`, over IPv4, with outer DF clear. */
  readonly tap?: SharedTap | undefined
  /** What the workers that use the same sending sockets know of each other. Default: this worker is the only one. */
  readonly sharedSends?: SharedSends
  /** eventfd that the main thread writes to after each command. */
  readonly wakeUpFd: number
}

/** An encoded forwarding table, and the memory in which a worker counts the traffic of its peers. */
export interface WorkerTable {
  readonly table: SharedArrayBuffer
  readonly activity: SharedArrayBuffer
}

/** The trace of one reader. */
export interface WorkerTrace {
  /** Identifies the trace in later commands. */
  readonly serial: number
  readonly ring: SharedArrayBuffer
  readonly options: RecordingOptions
}

/** Everything a worker needs to start. */
export interface WorkerSetup {
  readonly settings: DataplaneSettings
  readonly descriptors: WorkerDescriptors
  readonly counters: SharedArrayBuffer
  readonly dropLog: SharedArrayBuffer
  readonly traces: readonly WorkerTrace[]
  /** In force before the first packet is read. */
  readonly table: WorkerTable
  readonly isStandby: boolean
  /** As in the command `unbatched-peers`. Default: none. */
  readonly unbatchedPeers?: readonly number[]
}

export type WorkerCommand =
  /** Forward by this table from the next packet on. */
  | ({ readonly type: 'table' } & WorkerTable)
  /** Run these traces and no other. */
  | { readonly type: 'traces'; readonly traces: readonly WorkerTrace[] }
  /** Largest inner packet from now on; a smaller one than before holds once the TUN has been emptied. */
  | { readonly type: 'mtu'; readonly mtuBytes: number }
  /** The TUN was opened again, with as many queues. */
  | ({ readonly type: 'device' } & TunDescriptors)
  /** In standby the worker leaves TUN and socket to another process; the socket of the dgram driver is still read. */
  | { readonly type: 'standby'; readonly isStandby: boolean }
  /** Send single datagrams to the peers with these IDs, and batches to all others. */
  | { readonly type: 'unbatched-peers'; readonly peers: readonly number[] }
  /** Try batches again where the kernel has refused them. */
  | { readonly type: 'forget-refusals' }
  /** Answer with `pong`, which shows that the loop runs. */
  | { readonly type: 'ping' }
  /** End the pause after a stall. */
  | { readonly type: 'resume' }
  | { readonly type: 'stop' }

export type WorkerReport =
  /** The warm-up has ended, after that many generated packets. */
  | { readonly type: 'warmed-up'; readonly packets: number }
  /** The loop runs in the thread with that ID of the kernel (gettid(2)). */
  | { readonly type: 'started'; readonly threadId: number }
  /** The result of the request for real-time priority: 0 or an errno. `isFiltered`: a seccomp filter has refused it. */
  | { readonly type: 'priority'; readonly errno: number; readonly isFiltered: boolean }
  /** Packets move again after a second or more without one. */
  | { readonly type: 'active' }
  /** The table of that generation is in force. */
  | { readonly type: 'table'; readonly generation: number }
  /** Packets of up to that size are accepted. */
  | { readonly type: 'mtu'; readonly mtuBytes: number }
  /** A standby command is in force. */
  | { readonly type: 'standby' }
  /** The response to a ping command. */
  | { readonly type: 'pong' }
  /** A traces command is in force. */
  | { readonly type: 'traces' }
  /** Reading failed; the worker does not read the descriptor again until it is replaced. */
  | { readonly type: 'device-failed'; readonly errno: number }
  | { readonly type: 'socket-failed'; readonly errno: number }
  /** The worker stalled for that long, by CLOCK_MONOTONIC, and waits for `resume`. */
  | { readonly type: 'stalled'; readonly stallMs: number }
  /** Sources that the source check rejected since the last such report; at most one report a second. */
  | { readonly type: 'rejected-sources'; readonly rejectedSources: readonly RejectedSource[] }
  | { readonly type: 'stopped' }
