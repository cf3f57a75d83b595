// The network that `nodes` and `remove-node` work on: that of their flags, else that of the daemon of this host.
import { readFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { FlanneletteError } from '../../base/errors.ts'
import { CliCommand } from '../../command/command.ts'
import { DEFAULT_ENVIRONMENT_FILE, DEFAULT_STATE_DIRECTORY, flagNames } from '../../config/flag-table.ts'
import { FlagValues, fromGoFlags } from '../../config/flag-values.ts'
import { type RunOptions, runOptions } from '../../config/options.ts'
import { wordsOf } from '../../model/instances/daemon-arguments.ts'
import { instanceOf } from '../../model/instances/registry.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import { STORE_DIRECTORY } from '../../setup/etcd/layout.ts'
import type { NetworkHandle } from '../../setup/node-list.ts'
import { addRunFlags, givenFlags } from '../run.ts'
import { startRequestOf } from '../start-flags.ts'
import { chooseSubject } from '../subject.ts'

export const STORE_FLAGS = flagNames(/^(store$|etcd-|kube-(subnet-mgr|api-url|annotation-prefix)$|kubeconfig-file$)/)

export function addNetworkFlags(command: CliCommand): CliCommand {
  command
    .note('Without store flags, it uses the same store as the daemon on this host, which needs root.')
    .option('--state-dir <path>', `state directory of the daemon (default: ${DEFAULT_STATE_DIRECTORY})`)
  return addRunFlags(command, STORE_FLAGS)
}

/** @throws FlanneletteError `usage`, `not-permitted` */
export async function networkOfCommand(command: CliCommand): Promise<NetworkHandle> {
  // Keeps a password on the command line out of the process list.
  process.title = `flannelette ${command.name()}`
  const subject = await chooseSubject({ stateDir: command.getOptionValue('stateDir') as string | undefined })
  const stateDirectory = resolve(subject.stateDirectory)
  const given = givenFlags(command, STORE_FLAGS)
  const role = given.size > 0 ? null : readSetupRole(stateDirectory)
  const found = given.size > 0 ? runOptions(new FlagValues(given, process.env)) : await optionsOfNode(stateDirectory)
  // Listing needs no Node of its own, but the store is opened with the name of one.
  const kubernetes = found.kubernetes && { ...found.kubernetes, node: found.kubernetes.node ?? hostname() }
  const options = { ...found, kubernetes, stateDirectory }
  const tools = (await import('../setup/system-tools.ts')).systemTools()
  if (role === null || role === 'external') return { ...tools, options, isMadeByInit: false, directory: null }
  const { storeAccess } = await import('../../setup/logins/root-login.ts')
  const { etcd, isRoot } = storeAccess(options)
  return { ...tools, options: { ...options, etcd }, isMadeByInit: true, directory: isRoot ? STORE_DIRECTORY : null }
}

/** The file of the unit counts for a node of `init` or `join`, whose daemon may still run with an earlier login. */
async function optionsOfNode(stateDirectory: string): Promise<RunOptions> {
  const daemon = readSetupRole(stateDirectory) === null ? await instanceOf(stateDirectory) : undefined
  try {
    if (daemon !== undefined) return optionsOfProcess(daemon.pid)
    return startRequestOf(new Map(), DEFAULT_ENVIRONMENT_FILE, process.env).options
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EACCES') throw cause
    const remedy = 'Run the command as root, or name the store with flags such as --etcd-endpoints.'
    throw new FlanneletteError('not-permitted', 'cannot read the options of the daemon', { remedy, cause })
  }
}

function optionsOfProcess(pid: number): RunOptions {
  const words = wordsOf(pid)
  // In the place of flanneld, the flags follow the name of the program.
  const flags = words.slice(words.includes('run') ? words.indexOf('run') + 1 : 2)
  const run = addRunFlags(new CliCommand('run')).allowUnknownOption().allowExcessArguments()
  run.parse(fromGoFlags(flags), { from: 'user' })
  const assignments = readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0')
  const variables = assignments.map((assignment) => assignment.split(/=(.*)/s, 2))
  // The paths in its flags may be relative.
  process.chdir(`/proc/${pid}/cwd`)
  return runOptions(new FlagValues(givenFlags(run), Object.fromEntries(variables)))
}
