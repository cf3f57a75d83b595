// The order among the supervisors of one state directory, such as the old and the new pod of a rollout. A supervisor whose
// daemon has had the node owns a file, `supervisor-RANK-NAME`, and keeps it locked while it runs. The rank grows with each
// new name, and the highest locked claim has the node. The file outlives its lock, so a restarted container keeps its rank.
//
// The file is empty once the settings of its supervisor have worked. Until then it has a line of text, and the claim is unproven:
// with a lock its supervisor is on trial, and without one it has failed.
import { readdirSync, statSync } from 'node:fs'
import { isDirectory } from '../../base/directories.ts'
import { holdFileLock, isLocked } from '../../base/file-lock.ts'
import { kindAt, removeOwnFile, writeOwnFile } from '../../base/own-file.ts'

const CLAIM = /^supervisor-(\d+)-(.+)$/
/** Number of the latest claims that stay without a lock. A node has two pods at a time, rarely three. */
const KEPT_CLAIMS = 4
/** Longest wait for the own lock, which another supervisor holds for a moment when it checks the claim. Milliseconds. */
const LOCK_TIMEOUT_MS = 1000
/** Characters of a name that go into the file name. The end is kept, where the pods of a DaemonSet differ. */
const MAX_NAME_LENGTH = 100
const UNPROVEN = 'unproven\n'

interface Claim {
  readonly path: string
  readonly rank: number
  readonly name: string
  readonly isProven: boolean
}

/** Returns the claims in a state directory, the highest rank first. */
export function claimsIn(directory: string): Claim[] {
  const claims = (isDirectory(directory) ? readdirSync(directory) : []).flatMap((file) => {
    const [, rank, name] = CLAIM.exec(file) ?? []
    const path = `${directory}/${file}`
    if (name === undefined || kindAt(path) !== 'regular file') return []
    return [{ path, rank: Number(rank), name, isProven: statSync(path, { throwIfNoEntry: false })?.size === 0 }]
  })
  return claims.sort((a, b) => b.rank - a.rank)
}

/** Returns whether a supervisor is on trial, or has failed and was not removed yet. */
export function hasUnprovenClaim(directory: string): boolean {
  return claimsIn(directory).some(({ isProven }) => !isProven)
}

/** All methods throw errors of the file system. */
export class SupervisorClaims {
  readonly #directory: string
  readonly #name: string
  #own: { readonly path: string; readonly rank: number; readonly unlock: () => void } | null = null

  /** `name` stays the same when the supervisor is started again, as the name of a pod does. */
  constructor(directory: string, name: string) {
    this.#directory = directory
    this.#name = encodeURIComponent(name).slice(-MAX_NAME_LENGTH)
  }

  /** Locks the claim that an earlier run under this name has proven. Resolves with what that run has left. */
  async resume(): Promise<'none' | 'proven' | 'failed'> {
    const earlier = claimsIn(this.#directory).find(({ name }) => name === this.#name)
    if (earlier === undefined) return 'none'
    if (!earlier.isProven) return 'failed'
    await this.#lock(earlier.path, earlier.rank)
    return 'proven'
  }

  /** Makes an unproven claim above all others, unless this supervisor holds a claim. */
  async claimOnTrial(): Promise<void> {
    if (this.#own !== null) return
    const rank = (claimsIn(this.#directory)[0]?.rank ?? 0) + 1
    this.withdraw()
    const path = `${this.#directory}/supervisor-${rank}-${this.#name}`
    // The text precedes the lock, so that no other supervisor takes the claim for a proven one.
    writeOwnFile(path, UNPROVEN, 'overwrite', 0o600)
    await this.#lock(path, rank)
  }

  /** Proves the own claim, which it makes if there is none. Removes the failed and the oldest claims without a lock. */
  async claim(): Promise<void> {
    await this.claimOnTrial()
    if (this.#own !== null) writeOwnFile(this.#own.path, '', 'overwrite')
    for (const [index, old] of claimsIn(this.#directory).entries()) {
      const isStale = index >= KEPT_CLAIMS || !old.isProven
      if (isStale && !(await isLocked(old.path))) removeOwnFile(old.path)
    }
  }

  /** Removes the unproven claim under this name, if there is one. */
  withdraw(): void {
    for (const { name, path, isProven } of claimsIn(this.#directory)) {
      if (name === this.#name && !isProven) removeOwnFile(path)
    }
  }

  /** Returns whether a supervisor with a higher claim runs. One that has no claim yet is the newest, and is never superseded. */
  isSuperseded(): Promise<boolean> {
    return this.#isAnyLocked((claim) => this.#isHigher(claim))
  }

  /** As {@link isSuperseded}, for a supervisor whose settings have worked. */
  isReplaced(): Promise<boolean> {
    return this.#isAnyLocked((claim) => claim.isProven && this.#isHigher(claim))
  }

  /** Returns whether a supervisor with a claim under another name runs. */
  hasOthers(): Promise<boolean> {
    return this.#isAnyLocked(({ name }) => name !== this.#name)
  }

  /** Returns the name in the highest claim of another supervisor, whether that runs or not. */
  latestOther(): string | undefined {
    return claimsIn(this.#directory).find(({ name }) => name !== this.#name)?.name
  }

  /** Leaves the node to the next lower claim. */
  release(): void {
    this.#own?.unlock()
    this.#own = null
  }

  async #lock(path: string, rank: number): Promise<void> {
    const unlock = await holdFileLock(path, LOCK_TIMEOUT_MS)
    if (unlock !== null) this.#own = { path, rank, unlock }
  }

  #isHigher({ rank }: Claim): boolean {
    return rank > (this.#own?.rank ?? Number.POSITIVE_INFINITY)
  }

  async #isAnyLocked(counts: (claim: Claim) => boolean): Promise<boolean> {
    for (const claim of claimsIn(this.#directory).filter(counts)) if (await isLocked(claim.path)) return true
    return false
  }
}
