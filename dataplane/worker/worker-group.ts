// All workers of a dataplane: each owns some queues of the TUN and some sockets of the port. They share the forwarding table,
// which is encoded once, and the sending sockets, so that a flow's source port does not depend on the worker. Each has its
// own counters, which are summed here.
import { sharedSendsOf } from '../driver/shared-sends.ts'
import { Counters, cellOf } from '../engine/accounting/counters.ts'
import { mergeTraffic, type PeerTraffic } from '../engine/accounting/peer-activity.ts'
import { encodeForwardingTable } from '../forwarding/forwarding-table.ts'
import { PeerIds } from '../forwarding/peer-ids.ts'
import type { ForwardingEntry, TableAdditions, UnderlayAddress } from '../forwarding/remote-vtep.ts'
import type { PathFds } from '../io/linux/udp-open.ts'
import type { SharedTap } from '../io/tap/tunnel-tap.ts'
import { DataplaneWorker, type DataplaneWorkerOptions } from './dataplane-worker.ts'

const OVERFLOWED = cellOf('socket.overflowed')

/** The descriptors of one worker. */
export interface WorkerQueue {
  readonly tunFd: number
  /** Further queues of the TUN. A worker with several queues or sockets reads them in rotation. */
  readonly moreTunFds?: readonly number[]
  /** The descriptor that is written; see openOverlayFlowQueues. Default: `tunFd`. */
  readonly tunWriteFd?: number | undefined
  readonly socketFd: number
  readonly pathFds?: PathFds
  readonly tap?: SharedTap | undefined
}

export interface WorkerGroupOptions extends Omit<DataplaneWorkerOptions, 'descriptors'> {
  readonly queues: readonly WorkerQueue[]
  /** Sockets that only send; see openSendingSockets. With none, everything is sent from the service port. */
  readonly senderFds: readonly number[]
  /** Generation of the last table before the first of this group; 0 by default. */
  readonly generation?: number
}

/** The descriptors that fall to one of `workers` workers, when they are dealt out in turn. */
function shareOfWorker(fds: readonly number[], worker: number, workers: number): number[] {
  return fds.filter((_, index) => index % workers === worker)
}

export class WorkerGroup {
  readonly workers: readonly DataplaneWorker[]
  readonly #peerIds = new PeerIds()
  readonly #total = new Counters()
  #totalByName = this.#total.snapshot()
  #generation: number
  /** An exit waits for all threads, and cannot cancel their sleep in a foreign call. */
  readonly #stopAtExit = () => void this.stop()

  private constructor(workers: readonly DataplaneWorker[], generation: number) {
    this.workers = workers
    this.#generation = generation
    process.once('exit', this.#stopAtExit)
  }

  /**
   * Starts a worker for each queue, all or none. They read no packet until the first table. @throws Error as
   * openWakeUpFd
   */
  static async start({ queues, senderFds, generation = 0, ...shared }: WorkerGroupOptions): Promise<WorkerGroup> {
    const workers: DataplaneWorker[] = []
    const sharedSends = sharedSendsOf(queues.length, senderFds.length)
    try {
      for (const [index, { pathFds = null, ...queue }] of queues.entries()) {
        const descriptors = { ...queue, senderFds, pathFds, sharedSends: sharedSends[index]! }
        workers.push(await DataplaneWorker.start({ ...shared, descriptors }))
      }
    } catch (error) {
      for (const worker of workers) await worker.stop()
      throw error
    }
    return new WorkerGroup(workers, generation)
  }

  /** Hands over a new table. Resolves with its generation once all workers forward by it. */
  async replaceTable(entries: readonly ForwardingEntry[], additions?: TableAdditions): Promise<number> {
    const generation = ++this.#generation
    const encoded = encodeForwardingTable(entries, generation, this.#peerIds, additions)
    this.#peerIds.retain(entries)
    await Promise.all(this.workers.map((worker) => worker.replaceTable(encoded)))
    return generation
  }

  /** Sets the largest inner packet, bytes. Resolves once it is in force in all workers. */
  async setMtu(mtuBytes: number): Promise<void> {
    await Promise.all(this.workers.map((worker) => worker.setMtu(mtuBytes)))
  }

  /** Stops or continues reading packets, for another process that has the same descriptors. Resolves once it is in force. */
  async setStandby(isStandby: boolean): Promise<void> {
    await Promise.all(this.workers.map((worker) => worker.setStandby(isStandby)))
  }

  /** Resolves when every worker has answered; see DataplaneWorker.ping. */
  async ping(): Promise<void> {
    await Promise.all(this.workers.map((worker) => worker.ping()))
  }

  /** Continues with a TUN that was opened again, with as many queues; see {@link shareOfWorker}. */
  replaceDevice(fds: readonly number[], writeFd?: number): void {
    for (const [index, worker] of this.workers.entries()) {
      const [first, ...more] = shareOfWorker(fds, index, this.workers.length)
      worker.replaceDevice(first!, more, writeFd)
    }
  }

  /** Sets the peers that get single datagrams: neither batches nor the super-packets of tunnel GSO. */
  setUnbatchedPeers(addresses: readonly UnderlayAddress[]): void {
    const peers = addresses.map((address) => this.#peerIds.of(address))
    for (const worker of this.workers) worker.setUnbatchedPeers(peers)
  }

  /** Tries batches again where the kernel has refused them. */
  forgetRefusals(): void {
    for (const worker of this.workers) worker.forgetRefusals()
  }

  /** Ends the pause after a stall. */
  resume(): void {
    for (const worker of this.workers) worker.resume()
  }

  /** Every counter by name, summed over all workers. Returns the same object until a counter changes. */
  counters(): Readonly<Record<string, number>> {
    const { cells } = this.#total
    const before = cells.slice()
    cells.fill(0)
    for (const { counters } of this.workers) {
      for (let cell = 0; cell < cells.length; cell++) cells[cell]! += counters.cells[cell]!
    }
    cells[OVERFLOWED] = this.workers.reduce((sum, worker) => sum + worker.overflowed(), 0)
    if (cells.some((count, cell) => count !== before[cell])) this.#totalByName = this.#total.snapshot()
    return this.#totalByName
  }

  /** How often each worker was replaced after it had died. */
  restarts(): number[] {
    return this.workers.map(({ counters }) => counters.get('worker.restarts'))
  }

  /** Traffic of each peer, by underlay address; times are those of monotonicClock. */
  traffic(): Map<UnderlayAddress, PeerTraffic> {
    const [total = new Map(), ...others] = this.workers.map((worker) => worker.traffic())
    for (const more of others) mergeTraffic(total, more)
    return total
  }

  /** Largest inner packets of the paths to peers, by underlay address: the least that any worker knows. */
  pathLimits(): Map<UnderlayAddress, number> {
    const least = new Map<UnderlayAddress, number>()
    for (const worker of this.workers) {
      for (const [address, bytes] of worker.pathLimits()) {
        least.set(address, Math.min(bytes, least.get(address) ?? bytes))
      }
    }
    return least
  }

  /** Ends all threads; see DataplaneWorker.stop. */
  async stop(): Promise<void> {
    process.off('exit', this.#stopAtExit)
    await Promise.all(this.workers.map((worker) => worker.stop()))
  }
}
