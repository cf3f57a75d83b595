// `flannelette version`: the versions that a bug report needs.
import { release } from 'node:os'
import { packageVersion } from '../base/version.ts'
import { CliCommand } from '../command/command.ts'
import { type OutputForm, resultText, type Writers } from '../command/result.ts'

export function versionCommand({ out }: Writers): CliCommand {
  return new CliCommand('version')
    .description('print the versions of flannelette, Node and the kernel')
    .outputForms()
    .example('flannelette version', 'for a bug report')
    .example('flannelette version -o json | jq -r .flannelette', 'for a script')
    .action(({ output }: { output: OutputForm }) => {
      const data = { flannelette: packageVersion(), node: process.versions.node, kernel: release(), arch: process.arch }
      const text = `flannelette ${data.flannelette}\nNode ${data.node}, Linux ${data.kernel}, ${data.arch}\n`
      out(resultText(output, data, text))
    })
}
