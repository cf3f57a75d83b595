// The peers for which commands of the extension have run, in the state directory: peers that leave while no daemon runs are
// removed at the next start. A journal, because a set of ten thousand peers is not written again for each of them: a line is
// appended before the command of a peer runs, and another when the peer has been removed. A start replaces the file by the
// current set. A line that cannot be read is ignored. A journal of a newer version is neither used nor changed.
import { join } from 'node:path'
import { writeFileAtomically } from '../../../base/atomic-file.ts'
import type { Log } from '../../../base/log.ts'
import { fileProblem, readOwnFile, writeOwnFile } from '../../../base/own-file.ts'
import { pluralize } from '../../../base/text.ts'
import { type Lease, nameOf } from '../../../model/lease/lease.ts'
import {
  fromWritten,
  STATE_VERSION,
  toWritten,
  type WrittenLease,
  warnIfNewer,
} from '../../../model/state/state-directory.ts'

export const JOURNAL_FILE = 'extension-peers.jsonl'

/** Number of obsolete lines at which the file is rewritten. */
const SPARE_LINES = 1000
const FIRST_LINE = JSON.stringify({ Version: STATE_VERSION })

/** A line: a peer whose command is about to run, or the name of a peer that was removed. */
type Line = { readonly Told: WrittenLease } | { readonly Gone: string }

export class ExtensionJournal {
  readonly #path: string
  readonly #log: Log
  /** Lines of the current peers, by name. */
  readonly #current = new Map<string, string>()
  #lines = 0
  #isNewer = false

  /** @param directory the state directory, which exists once the daemon has claimed it */
  constructor(directory: string, log: Log) {
    this.#path = join(directory, JOURNAL_FILE)
    this.#log = log
  }

  /** Returns the peers of an earlier run that were not removed, by name. Logs a warning for lines that cannot be read. */
  read(): ReadonlyMap<string, Lease> {
    const peers = new Map<string, Lease>()
    let unreadable = 0
    for (const text of this.#readLines()) {
      try {
        const line = JSON.parse(text) as Line
        if ('Told' in line) {
          const lease = fromWritten(line.Told)
          peers.set(nameOf(lease), lease)
        } else if (typeof line.Gone === 'string') {
          peers.delete(line.Gone)
        } else if (text !== FIRST_LINE) {
          unreadable += 1
        }
      } catch {
        unreadable += 1
      }
    }
    if (unreadable > 0) {
      this.#log.warn('state-unreadable', `ignored ${pluralize(unreadable, 'unreadable line')} of ${this.#path}`)
    }
    this.#current.clear()
    for (const [name, lease] of peers) this.#current.set(name, lineOf(lease))
    if (this.#lines > 0) this.#replace()
    return peers
  }

  /** To be called before the command runs, so that the peer is known after a crash. */
  add(peer: Lease): void {
    const name = nameOf(peer)
    const line = lineOf(peer)
    if (this.#current.get(name) === line) return
    this.#current.set(name, line)
    this.#append(line)
  }

  /** To be called when the peer was removed, or when no further attempt is made. */
  remove(name: string): void {
    if (this.#current.delete(name)) this.#append(JSON.stringify({ Gone: name } satisfies Line))
  }

  #readLines(): readonly string[] {
    try {
      const lines = readOwnFile(this.#path).split('\n').filter(Boolean)
      this.#lines = lines.length
      this.#isNewer = warnIfNewer(this.#path, () => lines[0] ?? '', this.#log)
      return this.#isNewer ? [] : lines
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') {
        this.#log.warn('state-unreadable', `${this.#path} cannot be read and is ignored: ${fileProblem(error)}`)
      }
      return []
    }
  }

  /** Begins with a line feed: a full disk may have left an incomplete line. */
  #append(line: string): void {
    this.#lines += 1
    if (this.#lines === 1 || this.#lines > this.#current.size + SPARE_LINES) this.#replace()
    else this.#write(() => writeOwnFile(this.#path, `\n${line}\n`, 'append'))
  }

  #replace(): void {
    const lines = [FIRST_LINE, ...this.#current.values()]
    this.#lines = lines.length
    this.#write(() => writeFileAtomically(this.#path, `${lines.join('\n')}\n`, { mode: 0o644, durable: true }))
  }

  /** A full disk must not stop the commands of peers: then the next start knows fewer peers. */
  #write(work: () => void): void {
    if (this.#isNewer) return
    try {
      work()
    } catch (error) {
      this.#log.warn('state-unwritable', `${this.#path} cannot be written: ${fileProblem(error)}`)
    }
  }
}

/** Without the fields that a renewal changes. */
function lineOf(peer: Lease): string {
  return JSON.stringify({ Told: toWritten({ ...peer, expiresAtMs: null, revision: 0 }) } satisfies Line)
}
