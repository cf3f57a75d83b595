// Collects final verdicts for a document. It keeps a limited number of each outcome.
import { type AssessedConnection, type ConnectionOutcome, worstFirst } from './verdict.ts'

const MAX_OF_OUTCOME = 500

export class ConnectionList {
  readonly #counts = new Map<ConnectionOutcome, number>()
  readonly #kept: AssessedConnection[] = []

  add(verdict: AssessedConnection): void {
    if (verdict.protocol === 'arp') return
    const count = (this.#counts.get(verdict.outcome) ?? 0) + 1
    this.#counts.set(verdict.outcome, count)
    if (count <= MAX_OF_OUTCOME) this.#kept.push(verdict)
  }

  /** Returns the problems first. */
  sorted(): AssessedConnection[] {
    return this.#kept.toSorted(worstFirst)
  }
}
