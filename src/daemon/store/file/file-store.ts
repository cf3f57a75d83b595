// Stores leases in a directory, for daemons of one machine (in any network namespace), without a server:
//
//   DIR/config           the network config, JSON
//   DIR/subnets/<key>    one lease: flannel's value on the first line, expiry and revision on the second; the expiry on
//                        the wall clock for operators and other boots, and on the boot clock, valid until a reboot
//   DIR/holders/<key>    flock(2) while the holder of the lease runs
//   DIR/revision         revision of the latest change; the next change gets a higher number
//   DIR/lock             flock(2) around every change
//
// A reader needs no lock: each file is replaced as a whole. A file without a second line is a reservation that never
// expires.
//
// The kernel releases flock(2) however the daemon ends, which a file with a pid could not promise. The boot clock belongs to
// one machine, which is why several machines cannot share this store.

import { existsSync, rmSync, statSync } from 'node:fs'
import { sweepTemporaryFiles, writeFileAtomically } from '../../../base/atomic-file.ts'
import { makeDirectory } from '../../../base/directories.ts'
import { FlanneletteError, inOneLine } from '../../../base/errors.ts'
import { holdFileLock, LockError } from '../../../base/file-lock.ts'
import { InputTooLargeError } from '../../../base/input-limits.ts'
import { ForeignFileError, readOwnFile } from '../../../base/own-file.ts'
import { type Remedy, sh, step } from '../../../base/remedy.ts'
import { NotTextError } from '../../../base/text-input.ts'
import { readNetworkConfigFile } from '../../../config/config-file.ts'
import { Allocations, type LeaseChange } from '../../../model/lease/allocations.ts'
import { leaseFor } from '../../../model/lease/diff.ts'
import type { Holder, HostNames } from '../../../model/lease/holder.ts'
import { type Lease, sameHolder } from '../../../model/lease/lease.ts'
import { LARGEST_REVISION } from '../../../model/lease/lease-file.ts'
import type {
  AcquireRequest,
  HolderState,
  LeaseNews,
  LeaseStore,
  StoreOptions,
  UnreadableEntry,
} from '../../../model/lease/lease-store.ts'
import { awaitConfig, type PolledSource, watchSnapshots } from '../polling.ts'
import { watchStoreDirectory } from './directory-watch.ts'
import { HolderLocks } from './holder-locks.ts'
import { LeaseFiles } from './lease-files.ts'

/** Longest wait of a change for the lock, in milliseconds; then it fails (retryable). */
const LOCK_TIMEOUT_MS = 5000
/** Interval of reads while hints do not suffice, milliseconds. */
const POLL_MS = 1000
/** Interval of reads otherwise, milliseconds: they find a mount over the store, and expiries during a suspend. */
const IDLE_POLL_MS = 30_000
const CREATE_STORE =
  'Create the directory and put the network config into a file named "config" in it, or correct --store.'

export class FileStore implements LeaseStore {
  readonly name: string
  readonly locations: readonly string[]
  readonly client = null
  readonly remote = false
  readonly assignsSubnets = false
  readonly replacesFlannel = false
  readonly #directory: string
  readonly #options: StoreOptions
  readonly #files: LeaseFiles
  readonly #holders: HolderLocks

  constructor(directory: string, options: StoreOptions) {
    this.name = `file:${directory}`
    this.locations = [this.name]
    this.#directory = directory
    this.#options = options
    this.#files = new LeaseFiles(`${directory}/subnets`, options.clock)
    this.#holders = new HolderLocks(directory)
  }

  get host(): LeaseStore['host'] {
    return { name: this.#options.hostName ?? null, machine: this.#options.machine ?? null }
  }

  get hostNames(): LeaseStore['hostNames'] {
    return this.#files.hostNames
  }

  async readHostNames(): Promise<HostNames> {
    this.#read()
    return this.#files.hostNames
  }

  async readHolder(lease: Lease): Promise<Holder | null> {
    this.#read()
    return this.#files.holderOf(lease)
  }

  askHolder(lease: Lease): Promise<HolderState> {
    return this.#holders.ask(lease).catch((error: unknown) => Promise.reject(this.#asStoreError(error)))
  }

  async readNetworkConfig(): Promise<string> {
    this.#requireDirectory()
    const path = `${this.#directory}/config`
    try {
      return readNetworkConfigFile(path)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw this.#asStoreError(error)
      const example = `{"Network": "10.244.0.0/16", "Backend": {"Type": "vxlan"}}`
      const remedy = step('Write a network config, for example with this command.', sh`echo ${example} > ${path}`)
      throw new FlanneletteError('config-missing', `there is no network config at ${path}`, { remedy, retryable: true })
    }
  }

  awaitNetworkConfig(signal: AbortSignal): Promise<void> {
    return awaitConfig(
      this.#polled(() => POLL_MS),
      () => existsSync(`${this.#directory}/config`),
      signal,
    )
  }

  acquire(request: AcquireRequest): Promise<Lease> {
    const { log, random } = this.#options
    const note = (sentence: string) => log.warn('previous-subnet-unavailable', sentence)
    const readHolder = (lease: Lease) => this.#files.holderOf(lease)
    return this.#change((allocations) => allocations.acquire({ ...request, readHolder }, random, note))
  }

  renew(lease: Lease): Promise<Lease> {
    return this.#change((allocations) => allocations.renew(lease))
  }

  release(lease: Lease): Promise<void> {
    return this.#change((allocations) => allocations.release(lease))
  }

  async read(own: Lease): Promise<Lease | null> {
    return leaseFor(this.#read().allocations.leases(), own)
  }

  async *watch(signal: AbortSignal, own?: Lease): AsyncIterable<LeaseNews> {
    let release: (() => void) | null = null
    try {
      for await (const news of this.#watchFiles(signal)) {
        if (own !== undefined && news.type === 'snapshot') release = this.#hold(own, news.leases, release)
        yield news
      }
    } finally {
      release?.()
    }
  }

  async publishReady(): Promise<void> {}

  async close(): Promise<void> {}

  /**
   * Takes the holder's lock at each snapshot, because its file is removed with a lease that the daemon then writes back. Returns
   * the function that releases the lock now held.
   */
  #hold(own: Lease, leases: readonly Lease[], release: (() => void) | null): (() => void) | null {
    const stored = leaseFor(leases, own)
    // A node that has started at a new address without the store is not the holder yet.
    if (stored === null || (release === null && !sameHolder(stored, own))) return release
    try {
      const releaseNew = this.#holders.hold(own)
      release?.()
      return releaseNew
    } catch (error) {
      this.#options.log.debug('holder-unlocked', `cannot show that this node runs: ${inOneLine(error)}`)
      return release
    }
  }

  #watchFiles(signal: AbortSignal): AsyncIterable<LeaseNews> {
    const { clock } = this.#options
    // The wall time of the next change that no hint reports. What could not be read is tried again soon.
    let dueMs = 0
    const snapshot = () => {
      dueMs = 0
      const { allocations, unreadable } = this.#read()
      const leases = allocations.leases()
      if (unreadable.length === 0) dueMs = firstExpiryMs(leases)
      return { revision: allocations.revision, leases, unreadable }
    }
    const source = this.#polled(() => Math.max(POLL_MS, Math.min(dueMs - clock.wallMs(), IDLE_POLL_MS)))
    return watchSnapshots(source, snapshot, signal)
  }

  /** `watchedReadMs` returns the time until the next read for a directory that reports all of its changes. */
  #polled(watchedReadMs: () => number): PolledSource {
    let isWatched = false
    return {
      clock: this.#options.clock,
      nextReadMs: () => (isWatched ? watchedReadMs() : POLL_MS),
      subscribe: (wake) => {
        const { isComplete, stop } = watchStoreDirectory(this.#directory, wake)
        isWatched = isComplete
        return stop
      },
    }
  }

  async #change<T>(operation: (allocations: Allocations) => T): Promise<T> {
    this.#requireDirectory()
    let release: (() => void) | null = null
    try {
      makeDirectory(`${this.#directory}/subnets`)
      release = await holdFileLock(`${this.#directory}/lock`, LOCK_TIMEOUT_MS)
      if (release === null) {
        const remedy = step(`Find the process that holds ${this.#directory}/lock.`, sh`lslocks`)
        throw this.#unreadable(`another process held its lock for ${LOCK_TIMEOUT_MS / 1000} s`, remedy)
      }
      const { allocations } = this.#read()
      const result = operation(allocations)
      if (allocations.changes.length > 0) this.#write(allocations.revision, allocations.changes)
      return result
    } catch (error) {
      throw this.#asStoreError(error)
    } finally {
      release?.()
    }
  }

  /** Writes the revision first: after a crash in between a number is skipped, never assigned twice. */
  #write(revision: number, changes: readonly LeaseChange[]): void {
    sweepTemporaryFiles(this.#directory)
    sweepTemporaryFiles(`${this.#directory}/subnets`)
    // The flush of the lease file below also writes the revision on most file systems; no daemon survives a power cut.
    writeFileAtomically(`${this.#directory}/revision`, `${revision}\n`, { mode: 0o644, durable: false })
    const options = { mode: 0o644, durable: true }
    for (const change of changes) {
      const path = `${this.#directory}/subnets/${change.key}`
      if (change.type === 'put') {
        writeFileAtomically(path, this.#files.format(change.lease, this.#options), options)
      } else {
        rmSync(path, { force: true })
        this.#holders.remove(change.key)
      }
    }
  }

  #read(): { readonly allocations: Allocations; readonly unreadable: readonly UnreadableEntry[] } {
    this.#requireDirectory()
    try {
      // An empty directory is not a store without leases, but a file system that is not mounted.
      statSync(`${this.#directory}/config`)
      const { leases, blocked, unreadable } = this.#files.read()
      const nowMs = this.#options.clock.wallMs()
      return { allocations: new Allocations(leases, this.#readRevision(), nowMs, blocked), unreadable }
    } catch (error) {
      throw this.#asStoreError(error)
    }
  }

  #readRevision(): number {
    try {
      const revision = Number.parseInt(readOwnFile(`${this.#directory}/revision`), 10)
      // If the file contains no number, the revisions of the leases are the lower bound.
      return revision >= 0 && revision <= LARGEST_REVISION ? revision : 0
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0
      throw error
    }
  }

  #requireDirectory(): void {
    try {
      if (statSync(this.#directory).isDirectory()) return
    } catch (error) {
      throw this.#asStoreError(error)
    }
    throw this.#unreadable('it is not a directory', CREATE_STORE)
  }

  /** Converts an error of the file system to a store error with a remedy; other errors are returned unchanged. */
  #asStoreError(error: unknown): unknown {
    const { code, message, path } = error as NodeJS.ErrnoException
    if (
      error instanceof ForeignFileError ||
      error instanceof LockError ||
      error instanceof InputTooLargeError ||
      error instanceof NotTextError
    ) {
      return this.#unreadable(message, error.remedy, error)
    }
    if (error instanceof FlanneletteError || code === undefined) return error
    return this.#unreadable(code === 'ENOENT' ? `${path ?? 'it'} does not exist` : message, CREATE_STORE, error)
  }

  #unreadable(why: string, remedy: Remedy, cause?: unknown): FlanneletteError {
    const message = `store ${this.name} cannot be used: ${why}`
    return new FlanneletteError('store-unreadable', message, { remedy, retryable: true, cause })
  }
}

function firstExpiryMs(leases: readonly Lease[]): number {
  return leases.reduce((first, { expiresAtMs }) => Math.min(first, expiresAtMs ?? first), Number.POSITIVE_INFINITY)
}
