// `flannelette invite`: prints the command with which one host joins under its own login.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { CliCommand } from '../../command/command.ts'
import { parseSubnetFlag } from '../../command/option-values.ts'
import { type OutputForm, resultText, type Writers } from '../../command/result.ts'
import { STORE_DIRECTORY } from '../../setup/etcd/layout.ts'
import { formatToken, parseToken } from '../../setup/logins/token.ts'
import { noteOutdatedBackup, printedProgress } from '../setup/progress.ts'

interface Flags {
  readonly output: OutputForm
  readonly subnet?: readonly Prefix[]
  readonly quiet?: true
}

export function inviteCommand({ out, err }: Writers, directory = STORE_DIRECTORY): CliCommand {
  return new CliCommand('invite')
    .description('print a join command that gives one host its own login')
    .argument('<name>', 'name of the host; a node that has this name keeps its subnet')
    .option(
      '--subnet <cidr>',
      'subnet that the host already has; with IPv6, both subnets separated by a comma',
      parseSubnetFlag,
    )
    .option('-q, --quiet', 'print only the token, for `join --token-file`')
    .outputForms()
    .note(
      'Run it as root on the first host. Running it again prints the same token, which is valid until `remove-node`.',
    )
    .example('flannelette invite db1', 'print the join command for the host db1')
    .example(
      'flannelette invite db1 -q | ssh root@192.0.2.11 flannelette join 192.0.2.10 --token-file -',
      'join a host without showing the token',
    )
    .exitCodes({ failed: 'etcd does not answer, or no subnet is free', notPermitted: 'not run as root' })
    .action(async (name: string, flags: Flags) => {
      const { inviteHost } = await import('../../setup/hosts/invite.ts')
      const { nodeInWords } = await import('../../setup/node-list.ts')
      const { readJoinLine } = await import('../../setup/members/provision.ts')
      const { noteLimitation } = await import('../../setup/members/read-health.ts')
      const { refuseReplacedHost } = await import('../../setup/members/member-host.ts')
      await refuseReplacedHost(directory)
      const { invitation, password, node, isNew, isFirst } = await inviteHost({
        directory,
        name,
        subnets: flags.subnet ?? [],
      })
      const [subnet, ipv6Subnet = null] = invitation.subnets.map(formatPrefix)
      const report = printedProgress(err)
      if (isNew) report.changed(`invited ${invitation.name}, with the subnet ${subnet}`)
      if (node?.admitted === 'shared-token') {
        report.note(
          `${nodeInWords(node)} uses the shared login until it joins with this token; it keeps its containers`,
        )
      }
      if (isFirst) await noteLimitation(directory, report)
      if (isNew) noteOutdatedBackup(err)
      const { address, token: shared } = readJoinLine(directory)
      const token = formatToken({ ...parseToken(shared), secret: password, invitee: invitation })
      const text = flags.quiet ? token : shellCommand('flannelette', 'join', address, '--token', token)
      out(resultText(flags.output, { name: invitation.name, address, token, subnet, ipv6Subnet }, `${text}\n`))
    })
}
