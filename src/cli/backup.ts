// `flannelette backup`: writes the one file from which `init --restore` makes a first host.
import { resolve } from 'node:path'
import { shellCommand } from '../base/shell-command.ts'
import { sanitize } from '../base/text.ts'
import { STORE_DIRECTORY } from '../setup/store/layout.ts'
import { CliCommand } from './usage/command.ts'
import { type OutputForm, resultText, type Writers } from './usage/result.ts'

export function backupCommand(output: Writers, directory = STORE_DIRECTORY): CliCommand {
  return new CliCommand('backup')
    .description('write the data and the secrets of the store of `init` to a file, while it runs')
    .argument('<file>', 'a new file, or an earlier backup of this network')
    .outputForms()
    .note('Run it as root on the first host. Keep the file on another host: it holds all secrets of the network.')
    .example('flannelette backup network.backup', 'write the backup')
    .example('flannelette backup /mnt/safe/network.backup --json', 'replace the last one from a script')
    .exitCodes({ failed: 'etcd does not answer', notPermitted: 'not run as root' })
    .action(async (given: string, flags: { output: OutputForm }) => {
      const { writeBackup } = await import('../setup/store/backup.ts')
      const file = resolve(given)
      const bytes = await writeBackup(directory, file)
      const lines = [
        `wrote ${sanitize(file)}, which holds all secrets of the network`,
        'Keep it on another host. If this host is lost, run on a member, or on a new host:',
        `  ${shellCommand('flannelette', 'init', '--restore', 'FILE')}`,
      ]
      output.out(resultText(flags.output, { file, bytes }, `${lines.join('\n')}\n`))
    })
}
