// The reminder of each command whose change a restore would take back.
import { printedProgress } from './setup/progress.ts'

export function noteOutdatedBackup(err: (text: string) => void): void {
  printedProgress(err).note('earlier backups lack this change; take a new one: flannelette backup FILE')
}
