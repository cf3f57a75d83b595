// The flags that the commands of `flannelette lab` share.

import { CliCommand } from '../../command/command.ts'
import { type OutputForm, type ResultData, resultText } from '../../command/result.ts'
import { impliedLab } from '../../learn/lab/lifecycle.ts'

export interface LabFlags {
  readonly name: string
  readonly output: OutputForm
  readonly json?: true
}

/** A command about an existing lab. Its action always gets a `name`. */
export function labSubcommand(name: string, about: string): CliCommand {
  return new CliCommand(name)
    .description(about)
    .option('--name <lab>', 'name of the lab; needed only if several are up')
    .hook('preAction', (command) => void command.setOptionValue('name', command.opts().name ?? impliedLab()))
}

export function printResult({ output }: Pick<LabFlags, 'output'>, data: ResultData, text: string): void {
  process.stdout.write(resultText(output, data, text))
}
