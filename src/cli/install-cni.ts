// `flannelette install-cni`: puts the CNI plugin on a host that may have no Node.js (docs/design/packaging.md).
import { spawnSync } from 'node:child_process'
import { chmodSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { writeFileAtomically } from '../base/atomic-file.ts'
import { usageError } from '../base/errors.ts'
import { fileProblem, kindAt } from '../base/own-file.ts'
import { mainProgram } from '../base/own-program.ts'
import { PLUGIN_LAUNCHER, RUNTIME_NAME } from '../cni/launcher.ts'
import { CNI_VERSIONS } from '../cni/protocol.ts'
import { CliCommand } from './usage/command.ts'
import { type OutputForm, resultText, type Writers } from './usage/result.ts'

export function installCniCommand({ out }: Writers): CliCommand {
  return new CliCommand('install-cni')
    .description('install the CNI plugin, with a copy of Node.js beside it')
    .argument('<path>', 'file of the plugin; its name is the "type" in CNI configs')
    .example('flannelette install-cni /opt/cni/bin/flannel', "replace flannel's plugin; CNI configs stay as they are")
    .example('flannelette install-cni /opt/cni/bin/flannelette-cni', "install it beside flannel's plugin")
    .exitCodes({ usage: 'a file cannot be written, or wrong usage' })
    .outputForms()
    .action((path: string, { output }: { output: OutputForm }) => {
      const plugin = resolve(path)
      const runtime = join(dirname(plugin), RUNTIME_NAME)
      const script = join(dirname(mainProgram()), 'flannelette-cni.cjs')
      refuseBroken(script)
      install(runtime, readFileSync(process.execPath))
      install(plugin, Buffer.from(readFileSync(script, 'utf8').replace(/^#!.*\n/, () => PLUGIN_LAUNCHER)))
      out(resultText(output, { plugin, runtime }, `installed ${plugin}\ninstalled ${runtime}\n`))
    })
}

/** A plugin that cannot even name its versions must not replace one that works. @throws FlanneletteError `usage` */
function refuseBroken(script: string): void {
  const input = JSON.stringify({ cniVersion: CNI_VERSIONS.at(-1) })
  const { status, stdout } = spawnSync(process.execPath, [script], { input, env: { CNI_COMMAND: 'VERSION' } })
  if (status === 0 && stdout.includes('supportedVersions')) return
  throw usageError(`${script} does not answer the CNI command VERSION`, 'install the package or build the image again')
}

/** A runtime that starts the plugin meanwhile gets the old file or the new one. */
function install(path: string, content: Buffer): void {
  try {
    // The pod of the daemon installs it at each start.
    if (kindAt(path) === 'regular file' && content.equals(readFileSync(path))) chmodSync(path, 0o755)
    else writeFileAtomically(path, content, { mode: 0o755, durable: true })
  } catch (error) {
    throw usageError(`${path} cannot be written: ${fileProblem(error)}`, 'run it as root, or give another path')
  }
}
