// The order among the supervisors of one state directory, such as the old and the new pod of a rollout. A supervisor whose
// daemon has had the node owns an empty file, `supervisor-RANK-NAME`, and keeps it locked while it runs. The rank grows with each
// new name, and the highest locked claim has the node. The file outlives its lock, so a restarted container keeps its rank.
import { readdirSync } from 'node:fs'
import { isDirectory } from '../../base/directories.ts'
import { holdFileLock, isLocked } from '../../base/file-lock.ts'
import { kindAt, removeOwnFile } from '../../base/own-file.ts'

const CLAIM = /^supervisor-(\d+)-(.+)$/
/** Number of the latest claims that stay without a lock. A node has two pods at a time, rarely three. */
const KEPT_CLAIMS = 4
/** Longest wait for the own lock, which another supervisor holds for a moment when it checks the claim. Milliseconds. */
const LOCK_TIMEOUT_MS = 1000
/** Characters of a name that go into the file name. The end is kept, where the pods of a DaemonSet differ. */
const MAX_NAME_LENGTH = 100

interface Claim {
  readonly path: string
  readonly rank: number
  readonly name: string
}

/** Returns the claims in a state directory, the highest rank first. */
export function claimsIn(directory: string): Claim[] {
  const claims = (isDirectory(directory) ? readdirSync(directory) : []).flatMap((file) => {
    const [, rank, name] = CLAIM.exec(file) ?? []
    const path = `${directory}/${file}`
    return name === undefined || kindAt(path) !== 'regular file' ? [] : [{ path, rank: Number(rank), name }]
  })
  return claims.sort((a, b) => b.rank - a.rank)
}

/** All methods throw errors of the file system. */
export class SupervisorClaims {
  readonly #directory: string
  readonly #name: string
  #own: { readonly rank: number; readonly unlock: () => void } | null = null

  /** `name` stays the same when the supervisor is started again, as the name of a pod does. */
  constructor(directory: string, name: string) {
    this.#directory = directory
    this.#name = encodeURIComponent(name).slice(-MAX_NAME_LENGTH)
  }

  /** Locks the claim that an earlier run under this name has made, if there is one. */
  async resume(): Promise<void> {
    const earlier = claimsIn(this.#directory).find(({ name }) => name === this.#name)
    if (earlier !== undefined) await this.#lock(earlier.path, earlier.rank)
  }

  /** Makes a claim above all others, unless this supervisor has one, and removes the oldest claims without a lock. */
  async claim(): Promise<void> {
    if (this.#own !== null) return
    const others = claimsIn(this.#directory)
    const rank = (others[0]?.rank ?? 0) + 1
    await this.#lock(`${this.#directory}/supervisor-${rank}-${this.#name}`, rank)
    for (const old of others.slice(KEPT_CLAIMS - 1)) if (!(await isLocked(old.path))) removeOwnFile(old.path)
  }

  /** Returns whether a supervisor with a higher claim runs. One that has no claim yet is the newest, and is never superseded. */
  isSuperseded(): Promise<boolean> {
    const ownRank = this.#own?.rank ?? Number.POSITIVE_INFINITY
    return this.#isAnyLocked(({ rank }) => rank > ownRank)
  }

  /** Returns whether a supervisor with a claim under another name runs. */
  hasOthers(): Promise<boolean> {
    return this.#isAnyLocked(({ name }) => name !== this.#name)
  }

  /** Leaves the node to the next lower claim. */
  release(): void {
    this.#own?.unlock()
    this.#own = null
  }

  async #lock(path: string, rank: number): Promise<void> {
    const unlock = await holdFileLock(path, LOCK_TIMEOUT_MS)
    if (unlock !== null) this.#own = { rank, unlock }
  }

  async #isAnyLocked(counts: (claim: Claim) => boolean): Promise<boolean> {
    for (const claim of claimsIn(this.#directory).filter(counts)) if (await isLocked(claim.path)) return true
    return false
  }
}
