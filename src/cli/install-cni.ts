// `flannelette install-cni`: puts the CNI plugin on a host that may have no Node.js (docs/design/packaging.md).
import { chmodSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { writeFileAtomically } from '../base/atomic-file.ts'
import { usageError } from '../base/errors.ts'
import { fileProblem, kindAt } from '../base/own-file.ts'
import { mainProgram } from '../base/own-program.ts'
import { CNI_CODE, CNI_VERSIONS } from '../cni/protocol.ts'
import { CliCommand } from './usage/command.ts'
import { type OutputForm, resultText, type Writers } from './usage/result.ts'

/** The copy of Node.js beside the plugin. */
const RUNTIME = '.flannelette-node'
/** The CNI error for a plugin that was copied without the runtime, as `cp bin/* elsewhere/` does. A format of printf(1). */
const RUNTIME_MISSING = JSON.stringify({
  cniVersion: CNI_VERSIONS.at(-1),
  code: CNI_CODE.internal,
  msg: '%s, the copy of Node.js that runs this plugin, is missing or not executable',
  details: 'copy that hidden file along with the plugin, or run: flannelette install-cni PATH',
})
/** A shell runs the second line, and Node.js reads it as a string and a comment. */
const LAUNCHER = `#!/bin/sh\n':' //; ${[
  'self=$0',
  '[ ! -L "$0" ] || self=$(readlink -f "$0")',
  'case $self in */*) ;; *) self=./$self ;; esac',
  `node=\${self%/*}/${RUNTIME}`,
  '[ ! -x "$node" ] || NODE_OPTIONS= NODE_EXTRA_CA_CERTS= exec "$node" "$self"',
  // A path that JSON would have to escape is left out.
  `case $node in *[\\"\\\\[:cntrl:]]*) node=${RUNTIME} ;; esac`,
  `printf '${RUNTIME_MISSING}\\n' "$node"`,
  'exit 1',
].join('; ')}\n`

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
      const runtime = join(dirname(plugin), RUNTIME)
      const script = readFileSync(join(dirname(mainProgram()), 'flannelette-cni.cjs'), 'utf8')
      install(runtime, readFileSync(process.execPath))
      install(plugin, Buffer.from(script.replace(/^#!.*\n/, () => LAUNCHER)))
      out(resultText(output, { plugin, runtime }, `installed ${plugin}\ninstalled ${runtime}\n`))
    })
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
