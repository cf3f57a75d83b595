// Prints what `init`, `join` and `leave` do, line by line on standard error, and keeps it for their result.
import { placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { markColumn, terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { Report } from '../../setup/changes/report.ts'

export interface Progress extends Report {
  readonly changes: readonly string[]
  readonly warnings: readonly Remedy[]
}

export function printedProgress(err: (text: string) => void): Progress {
  const terminal = terminalOf(process.stderr)
  const changes: string[] = []
  const warnings: Remedy[] = []
  const printer =
    <Text extends Remedy>(sign: 'good' | '!' | 'i', list?: Text[]) =>
    (text: Text) => {
      list?.push(text)
      err(paragraph(text, terminal, `${markColumn(sign, terminal)} `))
    }
  return { changes, warnings, changed: printer('good', changes), warn: printer('!', warnings), note: printer('i') }
}

/** For each command whose change a restore would take back. */
export function noteOutdatedBackup(err: (text: string) => void): void {
  const backup = sh`flannelette backup ${placeholder('FILE')}`
  printedProgress(err).note(steps('earlier backups lack this change', step('Take a new backup.', backup)))
}
