// `flannelette install-cni-config`, an init container of the DaemonSet: installs the CNI config, but never an unusable one over
// one that works. The installed file gets a mark, by whose absence the pod's readiness probe sees that another pod is starting.
import { dirname, join, resolve } from 'node:path'
import { holdsAlready, writeFileAtomically } from '../base/atomic-file.ts'
import { usageError } from '../base/errors.ts'
import { isLocked } from '../base/file-lock.ts'
import type { JsonObject } from '../base/json-object.ts'
import { fileProblem, kindAt, readRegularFile } from '../base/own-file.ts'
import { mainProgram } from '../base/own-program.ts'
import { sanitize } from '../base/text.ts'
import { configListProblem, programsOf } from '../cni/config-list.ts'
import { installPlugin, runningNode } from '../cni/installation.ts'
import { CliCommand } from '../command/command.ts'
import type { Writers } from '../command/result.ts'
import { type OutputForm, resultText } from '../command/result.ts'
import { DEFAULT_STATE_DIRECTORY } from '../config/flag-table.ts'
import { parsePlainJson } from '../config/json-document.ts'

/** Container runtimes ignore keys of a list that they do not know. */
const MARK = { installedBy: 'flannelette' } as const

interface Flags {
  readonly binDir: string
  readonly stateDir: string
}

type Checked = { readonly list: JsonObject } | { readonly problem: string }

export function installCniConfigCommand({ out }: Writers): CliCommand {
  const example = 'flannelette install-cni-config cni-conf.json /etc/cni/net.d/10-flannel.conflist'
  return new CliCommand('install-cni-config')
    .description('check a CNI config list, and install it')
    .argument('<source>', 'the config list')
    .argument('<path>', 'the file that the container runtime reads')
    .option('--bin-dir <path>', 'directory of the CNI plugins', '/opt/cni/bin')
    .option('--state-dir <path>', 'state directory of the daemon', DEFAULT_STATE_DIRECTORY)
    .example(example, 'install it')
    .example(`${example} --bin-dir /usr/lib/cni`, 'with the plugins of Debian')
    .exitCodes({ usage: 'the config is unusable, a file cannot be written, or wrong usage' })
    .action(async (source: string, path: string, flags: Flags) => {
      const { list, problem } = await choose(source, path, flags)
      install(path, list)
      out(problem === null ? `installed ${path}\n` : `kept ${path}: ${problem}\n`)
    })
}

/**
 * An unusable source fails the pod while another daemon forwards, which halts the rollout. Without one, as after a reboot, the
 * failure would keep the node from getting a daemon, so the installed list stays. @throws FlanneletteError `usage`
 */
async function choose(source: string, path: string, { binDir, stateDir }: Flags) {
  const installed = read(path)
  const wanted = 'list' in installed ? withProgramsPresent(read(source), installed.list, binDir) : read(source)
  if ('list' in wanted) return { list: wanted.list, problem: null }
  const problem = `${source} is not a usable CNI config: ${wanted.problem}`
  if ('list' in installed && !(await isLocked(join(stateDir, 'lock')))) return { list: installed.list, problem }
  throw usageError(problem, `Correct ${source}, then run the command again.`)
}

function read(path: string): Checked {
  try {
    const list = parsePlainJson(readRegularFile(path, 'cniInput'))
    const problem = configListProblem(list)
    return problem === null ? { list: list as JsonObject } : { problem }
  } catch (error) {
    return { problem: fileProblem(error) }
  }
}

/** Only new programs count: on a new node the plugins may be installed later, and a runtime may search more directories. */
function withProgramsPresent(wanted: Checked, installed: JsonObject, binDir: string): Checked {
  if (!('list' in wanted)) return wanted
  const known = programsOf(installed)
  // A link counts as it is: it may lead to a folder of the host that this container does not have, as with k3s.
  const isPresent = (name: string) => kindAt(join(binDir, name)) !== null
  const missing = programsOf(wanted.list).find((name) => !known.includes(name) && !isPresent(name))
  return missing === undefined ? wanted : { problem: `the plugin ${sanitize(missing)} is not in ${binDir}` }
}

/** The container runtime never reads a part of the file. */
function install(path: string, list: JsonObject): void {
  const text = `${JSON.stringify({ ...list, ...MARK }, null, 2)}\n`
  try {
    if (!holdsAlready(path, text)) writeFileAtomically(path, text, { mode: 0o644, durable: true })
  } catch (error) {
    throw usageError(
      `${path} cannot be written: ${fileProblem(error)}`,
      'Run the command as root, or give another path.',
    )
  }
}

/** Puts the CNI plugin on a host that may have no Node.js. */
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
