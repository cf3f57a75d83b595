// Generates docs/commands.md: prose from here, the commands and the flags of `run` from their definitions.
import type { Option } from 'commander'
import type { CliCommand } from '../../../src/cli/usage/command.ts'
import { defaultOf } from '../../../src/cli/usage/page.ts'
import { FLAGS } from '../../../src/config/flag-table.ts'
import { program } from '../../../src/main.ts'

const INTRODUCTION = `# Commands

\`flannelette COMMAND --help\` and the man pages explain each flag, with examples and [exit codes](configuration.md#exit-codes).`

const CONVENTIONS = `## Common flags

- \`-o text|json|yaml\` selects the form of a result, and \`--json\` is \`-o json\`. Each document is an object with \`version\`.
  Results go to standard output, everything else to standard error.
- \`--name\` selects a [lab](lab.md).
- \`--state-dir\` selects a daemon. The default is the daemon of \`/var/lib/flannelette\`, or the only one that runs.

\`-n\` is a dry run and \`-c\` is a count, except in \`docker-opts\`, which has the flags of flannel's script. A duration is
\`5\`, \`5s\`, \`2m\` or \`1m30s\`; a plain number is seconds, unless the help names another unit.

Text fits the terminal, or \`COLUMNS\`: a narrow table leaves out minor columns. A pipe gets every column. \`NO_COLOR\` and
\`TERM=dumb\` turn colour off, and \`FORCE_COLOR\` turns it on. Output is ASCII unless the locale is UTF-8.
\`flannelette man-pages DIR\` writes the man pages.`

const RUN = `## Flags of run

Flags have flannel's notations: \`-iface=eth1\`, \`--iface eth1\`, \`--ip-masq\`, \`--ip-masq=false\`, \`-v=4\`.

A flag that is not given is read from the variable \`FLANNELETTE_NAME\`, or else from \`FLANNELLETTE_NAME\`, an older spelling.
flannel's flags are also read from \`FLANNELD_NAME\`, such as \`FLANNELD_ETCD_ENDPOINTS\`; \`FLANNELETTE_NAME\` wins. An empty
variable counts as not set, and the variable of a repeatable flag holds one value. With a wrong value the daemon exits with code 2.
\`flannelette config show --origin\` prints the value and the origin of every flag.`

const code = (text: string): string => `\`${text}\``
const row = (...cells: string[]): string => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
const table = (titles: string[], rows: string[]): string =>
  [row(...titles), `|${'---|'.repeat(titles.length)}`, ...rows].join('\n')

function runFlagRow(option: Option): string {
  const choices = option.argChoices === undefined ? '' : ` (${option.argChoices.map(code).join(', ')})`
  const flags = option.flags.replace(' [true|false]', '')
  return row(code(flags), defaultOf(option).replace(/.+/, code), option.description + choices)
}

/** Returns a list for each heading of `flannelette --help`. */
function commandLists(root: CliCommand): string[] {
  const headings = new Set(root.listedCommands.map((command) => command.helpGroup()))
  return [...headings].flatMap((heading) => {
    const commands = root.listedCommands.filter((command) => command.helpGroup() === heading)
    const items = commands.map((command) => `- ${code(command.name())}: ${command.summary()}`)
    return [`## ${heading}`, items.join('\n')]
  })
}

/** Returns the whole page. */
export async function commandsPage(): Promise<string> {
  const root = await program({ out: () => {}, err: () => {} }, () => {})
  const run = root.listedCommands.find((command) => command.name() === 'run')!
  const runFlags = (areFlannels: boolean) => {
    const flags = FLAGS.filter(({ from }) => (from === 'flannel') === areFlannels)
    const rows = flags.map(({ name }) => runFlagRow(run.options.find(({ long }) => long === `--${name}`)!))
    return table(['flag', 'default', 'meaning'], rows)
  }
  const flagsOfRun = [RUN, "### flannel's flags", runFlags(true), "### flannelette's flags", runFlags(false)]
  const parts = [INTRODUCTION, ...commandLists(root), CONVENTIONS, ...flagsOfRun]
  return `${parts.join('\n\n')}\n`
}
