// `flannelette leave`: takes this host out of its network, and undoes what `init` or `join` has changed.
import { leaveNetwork } from '../../setup/leave.ts'
import { agreement } from '../confirm.ts'
import { unitStartOf } from '../start-flags.ts'
import { CliCommand } from '../usage/command.ts'
import { type OutputForm, resultText, type Writers } from '../usage/result.ts'
import { printedProgress } from './progress.ts'

interface Flags {
  readonly yes?: boolean
  readonly force?: boolean
  readonly deleteStore?: boolean
  readonly output: OutputForm
}

const OUTCOMES = {
  left: 'This host is in no network now.\n',
  declined: 'Nothing was changed.\n',
  'nothing-to-do': 'Nothing was changed: neither init nor join has set up this host.\n',
} as const

export function leaveCommand({ out, err }: Writers): CliCommand {
  return new CliCommand('leave')
    .description('release the lease of this host, and undo what init or join has changed')
    .example('flannelette leave', "leave the network; on the first host the store's data stays")
    .example('flannelette leave --yes --delete-store', 'on the first host, after all others: end the network')
    .exitCodes({
      ok: 'done, also when nothing was set up',
      failed: 'containers, other nodes or the store need this host; or a step failed, at which the next leave goes on',
      notPermitted: 'not run as root',
    })
    .option('-y, --yes', 'do not ask')
    .option(
      '--force',
      'stop the store of the first host although other nodes use it; delete a member although the store is away',
    )
    .option('--delete-store', "on the first host: also delete the store's data, CA and token")
    .outputForms()
    .action(async ({ yes, force = false, deleteStore = false, output }: Flags) => {
      const report = printedProgress(err)
      const agrees = agreement('leave asks before it changes anything', yes)
      const request = { deletesStore: deleteStore, isForced: force, agrees, report, readUnitStart: unitStartOf }
      const outcome = await leaveNetwork(request)
      out(resultText(output, { outcome, changes: report.changes, warnings: report.warnings }, OUTCOMES[outcome]))
    })
}
