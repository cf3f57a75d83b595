// `flannelette upgrade-options`: the package runs it before it replaces the daemon.
import { existsSync, realpathSync } from 'node:fs'
import { CliCommand } from '../../command/command.ts'
import type { Writers } from '../../command/result.ts'
import { DEFAULT_ENVIRONMENT_FILE } from '../../config/flag-table.ts'
import { withCorrectedVariables } from '../../config/misspelt-variables.ts'
import { parseUnitEnvironment } from '../../host/unit-environment.ts'
import { readWithMode, replaceFile } from '../../setup/changes/files.ts'
import { setupError } from '../../setup/changes/record.ts'

export function upgradeOptionsCommand({ err }: Writers): CliCommand {
  return new CliCommand('upgrade-options')
    .description('rename the variables FLANNELLETTE_* in a file of options to FLANNELETTE_*')
    .argument('[file]', 'the environment file of the unit', DEFAULT_ENVIRONMENT_FILE)
    .example('flannelette upgrade-options', 'after an upgrade that did not run the scripts of a package')
    .action((path: string) => {
      if (!existsSync(path))
        throw setupError(`there is no ${path}`, 'Name the file that has the options of the daemon.')
      // A link of the operator stays a link.
      const target = realpathSync(path)
      const file = readWithMode(target)!
      const text = withCorrectedVariables(file.text, parseUnitEnvironment(file.text))
      if (text === file.text) return
      replaceFile(target, text, file.mode)
      err(`flannelette: renamed the variables FLANNELLETTE_* in ${path} to FLANNELETTE_*\n`)
    })
}
