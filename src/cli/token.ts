// `flannelette token`: prints the command with which a host joins, and replaces its token.

import { shellCommand } from '../base/shell-command.ts'
import { STORE_DIRECTORY } from '../setup/store/layout.ts'
import { CliCommand } from './usage/command.ts'
import { type OutputForm, resultText, type Writers } from './usage/result.ts'

interface Flags {
  readonly output: OutputForm
  readonly replace?: true
  readonly quiet?: true
}

export function tokenCommand(output: Writers, directory = STORE_DIRECTORY): CliCommand {
  return new CliCommand('token')
    .description('print the command with which another host joins the network of this host')
    .option('--replace', 'make a new token; the old one admits no further host, and nodes that have joined continue')
    .option('-q, --quiet', 'print only the token, for `join --token-file`')
    .outputForms()
    .note('Run it as root on the host on which `flannelette init` created the network.')
    .example('flannelette token', 'print the join command again')
    .example('flannelette token --replace', 'replace the token after all hosts have joined')
    .example(
      'flannelette token -q | ssh root@192.0.2.11 flannelette join 192.0.2.10 --token-file -',
      'join a host without showing the token',
    )
    .exitCodes({ failed: 'etcd does not answer', notPermitted: 'not run as root' })
    .action(async (flags: Flags) => {
      const { readJoinLine, replaceToken } = await import('../setup/store/provision.ts')
      if (flags.replace) {
        await replaceToken(directory)
        output.err('replaced the token; nodes that have joined continue\n')
      }
      const { address, token } = readJoinLine(directory)
      const text = flags.quiet ? token : shellCommand('flannelette', 'join', address, '--token', token)
      output.out(resultText(flags.output, { address, token }, `${text}\n`))
    })
}
