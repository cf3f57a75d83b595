// A report of the set-up that keeps its lines for the test to look at.
import { type Remedy, remedyText } from '../../../src/base/remedy.ts'
import type { Report } from '../../../src/setup/changes/report.ts'

export class RecordingReport implements Report {
  readonly changes: string[] = []
  readonly warnings: string[] = []
  readonly notes: string[] = []

  readonly changed = (what: string): void => void this.changes.push(what)
  readonly warn = (sentence: Remedy): void => void this.warnings.push(remedyText(sentence))
  readonly note = (sentence: Remedy): void => void this.notes.push(remedyText(sentence))
}
