// `flannelette run`: converts flags and environment to options. `config show` has the same flags.
import { Command, Option } from 'commander'
import { FLAGS, type Flag, variableOf } from '../config/flag-table.ts'
import { type Environment, FlagValues, type GivenFlags } from '../config/flag-values.ts'
import { type RunOptions, runOptions } from '../config/options.ts'
import { surviveLostOutput } from './interruption.ts'

const EXAMPLES = `Examples:
  flannelette run --etcd-endpoints http://192.0.2.10:2379 --iface eth1 --ip-masq
  flannelette run --store file:/run/flannelette/store --iface eth1 --log-format json
  flannelette run --store file:/run/flannelette/store --dataplane kernel --on-exit remove
`

const EXITS = `
Exit codes:
  0  stopped by SIGTERM or SIGINT (device, routes, rules and subnet.env stay unless --on-exit=remove)
  1  the node could not start, or its lease went to another host
  2  wrong usage, environment or network config
  5  not permitted: a capability or a device is missing
`

/** Text for the help: forms of flags, and their variables. */
export const FLAG_NOTES = `
Flags may be written as flannel's are: -iface=eth1, --iface eth1, --ip-masq, --ip-masq=false.
A flag that is not given is read from ${variableOf('FLANNELLETTE', 'NAME')}, those of flannel also from ${variableOf('FLANNELD', 'NAME')}:
${variableOf('FLANNELD', 'etcd-endpoints')} for --etcd-endpoints.
`

/** The command; `run` does the work and resolves with the exit code, `exit` receives it. */
export function runCommand(
  run: (options: RunOptions) => Promise<number>,
  exit: (code: number) => void,
  environment: Environment = process.env,
): Command {
  const command = new Command('run')
    .description('run this node: acquire a lease, forward pod packets to the other nodes')
    .addHelpText('before', EXAMPLES)
    .addHelpText('after', FLAG_NOTES + EXITS)
  return addRunFlags(command).action(async () => {
    const options = runOptions(new FlagValues(givenFlags(command), environment))
    surviveLostOutput()
    exit(await run(options))
  })
}

/** Adds every flag of the table to a command. */
export function addRunFlags(command: Command): Command {
  for (const flag of FLAGS) command.addOption(optionOf(flag))
  return command
}

/** Values that the command line gave, by flag. */
export function givenFlags(command: Command): GivenFlags {
  const given = new Map<string, readonly string[]>()
  for (const flag of FLAGS) {
    const name = optionOf(flag).attributeName()
    if (command.getOptionValueSource(name) === 'cli') given.set(flag.name, command.getOptionValue(name) as string[])
  }
  return given
}

/** Values are only collected here; src/config/flag-values.ts checks them, whatever their source. */
function optionOf({ name, kind, value, about, choices, default: standard }: Flag): Option {
  const words = kind === 'boolean' ? `--${name} [${value}]` : `--${name} <${value}>`
  const option = new Option(name === 'v' ? `-v, --v [${value}]` : words, about)
  option.argParser((text: string, before: unknown) => (Array.isArray(before) ? [...before, text] : [text]))
  if (choices !== undefined) option.argChoices = [...choices]
  if (kind === 'boolean' || name === 'v') option.preset(name === 'v' ? '1' : 'true')
  return standard === '' ? option : option.default(standard)
}
