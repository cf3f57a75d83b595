// `flannelette install-cni`: puts the CNI plugin on a host that may have no Node.js (docs/design/packaging.md).
import { dirname, join, resolve } from 'node:path'
import { mainProgram } from '../base/own-program.ts'
import { installPlugin, runningNode } from '../cni/installation.ts'
import { CliCommand } from './usage/command.ts'
import { type OutputForm, resultText, type Writers } from './usage/result.ts'

export function installCniCommand({ out }: Writers): CliCommand {
  return new CliCommand('install-cni')
    .description('install the CNI plugin, with a copy of Node.js beside it')
    .argument('<path>', 'file of the plugin; its name is the "type" in CNI configs')
    .example('flannelette install-cni /opt/cni/bin/flannel', "replace flannel's plugin; CNI configs stay as they are")
    .example('flannelette install-cni /opt/cni/bin/flannelette-cni', "install it beside flannel's plugin")
    .exitCodes({ usage: 'a file cannot be written, the new plugin does not run, or wrong usage' })
    .outputForms()
    .action((path: string, { output }: { output: OutputForm }) => {
      const plugin = resolve(path)
      const script = join(dirname(mainProgram()), 'flannelette-cni.cjs')
      const runtime = installPlugin(plugin, script, runningNode())
      out(resultText(output, { plugin, runtime }, `installed ${plugin}\ninstalled ${runtime}\n`))
    })
}
