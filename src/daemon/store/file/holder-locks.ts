// How the daemons of a file store show that they run: each holds a shared flock(2) on `DIR/holders/<key>` while it watches
// its lease. The lock is shared, because two daemons have the lease during a takeover.
import { existsSync, rmSync } from 'node:fs'
import { makeDirectory } from '../../../base/directories.ts'
import { holdSharedLock, isLocked } from '../../../base/file-lock.ts'
import { formatSubnetKey } from '../../../model/lease/flannel-json.ts'
import { type Lease, leaseKey } from '../../../model/lease/lease.ts'
import type { HolderState } from '../../../model/lease/lease-store.ts'

export class HolderLocks {
  readonly #directory: string

  constructor(storeDirectory: string) {
    this.#directory = `${storeDirectory}/holders`
  }

  /** Returns the function that releases the lock. @throws errors of the file system */
  hold(lease: Lease): () => void {
    makeDirectory(this.#directory)
    return holdSharedLock(this.#pathOf(lease))
  }

  /** A stored lease may have no such file. @throws errors of the file system */
  async ask(lease: Lease): Promise<HolderState> {
    const path = this.#pathOf(lease)
    if (!existsSync(path)) return 'unknown'
    return (await isLocked(path)) ? 'running' : 'silent'
  }

  remove(key: string): void {
    rmSync(`${this.#directory}/${key}`, { force: true })
  }

  #pathOf(lease: Lease): string {
    return `${this.#directory}/${formatSubnetKey(leaseKey(lease))}`
  }
}
