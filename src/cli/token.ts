// `flannelette token`: prints the command with which a host joins, and replaces or disables the shared token.

import { Option } from 'commander'
import { FlanneletteError, usageError } from '../base/errors.ts'
import { placeholder, sh, step } from '../base/remedy.ts'
import { shellCommand } from '../base/shell-command.ts'
import { CliCommand } from '../command/command.ts'
import { type OutputForm, resultText, type Writers } from '../command/result.ts'
import { STORE_DIRECTORY } from '../setup/etcd/layout.ts'
import { noteOutdatedBackup } from './setup/progress.ts'

interface Flags {
  readonly output: OutputForm
  readonly replace?: true
  readonly quiet?: true
  readonly disable?: true
  readonly force?: true
  readonly yes?: true
}

export function tokenCommand(output: Writers, directory = STORE_DIRECTORY): CliCommand {
  const disable = new Option(
    '--disable',
    'revoke the token and the login that its nodes share; new hosts then need `invite`',
  )
  return new CliCommand('token')
    .description('print the command with which another host joins the network of this host')
    .option('--replace', 'make a new token; the old token stops working, and nodes that have joined keep running')
    .option('-q, --quiet', 'print only the token, for `join --token-file`')
    .addOption(disable.conflicts(['replace', 'quiet']))
    .option('--force', 'with --disable: even if nodes without an invitation lose their access to the store')
    .option('-y, --yes', 'do not ask')
    .outputForms()
    .note('Run it as root on the host on which `flannelette init` created the network.')
    .example('flannelette token', 'print the join command again')
    .example('flannelette token --replace', 'replace the token after all hosts have joined')
    .example(
      'flannelette token -q | ssh root@192.0.2.11 flannelette join 192.0.2.10 --token-file -',
      'join a host without showing the token',
    )
    .exitCodes({
      failed: 'etcd does not answer, the token is disabled, or nodes still need it',
      notPermitted: 'not run as root',
    })
    .action(async (flags: Flags) => {
      const { refuseReplacedHost } = await import('../setup/members/member-host.ts')
      await refuseReplacedHost(directory)
      if (flags.disable) return (await import('./hosts/disable-token.ts')).disableToken(flags, output, directory)
      if (flags.force) throw usageError('--force has no effect without --disable', 'Omit --force.')
      const { readJoinLine, replaceToken } = await import('../setup/members/provision.ts')
      await refuseDisabled(directory)
      if (flags.replace) {
        await replaceToken(directory)
        output.err('replaced the token; nodes that have joined continue\n')
        noteOutdatedBackup(output.err)
      }
      const { address, token } = readJoinLine(directory)
      const text = flags.quiet ? token : shellCommand('flannelette', 'join', address, '--token', token)
      output.out(resultText(flags.output, { address, token }, `${text}\n`))
    })
}

async function refuseDisabled(directory: string): Promise<void> {
  const { asRoot, rootOptions } = await import('../setup/members/provision.ts')
  const { hasSharedLogin } = await import('../setup/logins/accounts.ts')
  const root = rootOptions(directory)
  // The token can be printed while etcd is stopped.
  if (await asRoot(root, hasSharedLogin).catch(() => true)) return
  const remedy = step('Invite each host instead.', sh`flannelette invite ${placeholder('NAME')}`)
  throw new FlanneletteError('setup-failed', 'this network has no shared token', { remedy })
}
