// Generates docs/commands.md: prose from here, the names of the commands and of flannel's flags from their definitions.
import type { CliCommand } from '../../../src/command/command.ts'
import { FLAGS } from '../../../src/config/flag-table.ts'
import { program } from '../../../src/main.ts'

const INTRODUCTION = `# Commands

The help is the reference. It explains each flag, with its default, examples and [exit codes](configuration.md#exit-codes).

\`\`\`text
flannelette --help            # what each command does
flannelette run --help        # the flags of one command, here the daemon
flannelette man-pages DIR     # writes the same as man pages
\`\`\``

const CONVENTIONS = `## Common flags

- \`-o text|json|yaml\` selects the form of a result. Results go to standard output, everything else to standard error.
- \`--state-dir\` selects a daemon. The default is the daemon of \`/var/lib/flannelette\`, or the only one that runs.
- \`-n\` is a dry run and \`-c\` is a count, except in \`docker-opts\`, which has the flags of flannel's script.
- A duration is \`5s\`, \`2m\` or \`1m30s\`. A plain number is seconds, unless the help names another unit.

A narrow terminal leaves out minor columns, and a pipe gets them all. Output follows \`COLUMNS\`, \`NO_COLOR\` and \`FORCE_COLOR\`, and
is ASCII unless the locale is UTF-8.`

const RUN = `## Flags of run

\`flannelette run --help\` lists them all, and \`flannelette config show --origin\` prints the value and the origin of each.

A flag that is not given is read from the variable \`FLANNELETTE_NAME\`. An
empty variable counts as not set, and the variable of a repeatable flag holds one value.

These flags are flannel's. If that variable is not set, they are read from \`FLANNELD_NAME\`, such as \`FLANNELD_ETCD_ENDPOINTS\`:`

const codeList = (names: string[]): string => names.map((name) => `\`${name}\``).join(', ')

/** Returns a list with an item for each heading of `flannelette --help`. */
function commandList(root: CliCommand): string {
  const headings = new Set(root.listedCommands.map((command) => command.helpGroup()))
  const items = [...headings].map((heading) => {
    const commands = root.listedCommands.filter((command) => command.helpGroup() === heading)
    return `- **${heading}:** ${codeList(commands.map((command) => command.name()))}`
  })
  return items.join('\n')
}

/** Returns the whole page. */
export async function commandsPage(): Promise<string> {
  const root = await program({ out: () => {}, err: () => {} }, () => {})
  const flannelFlags = FLAGS.filter((flag) => flag.from === 'flannel').map((flag) => `--${flag.name}`)
  const parts = [INTRODUCTION, commandList(root), CONVENTIONS, RUN, codeList(flannelFlags)]
  return `${parts.join('\n\n')}\n`
}
