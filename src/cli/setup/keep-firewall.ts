// `flannelette keep-firewall`: the program of flannelette-firewall.service.

import { systemClock } from '../../base/clock.ts'
import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import { requireRootFor } from '../../command/require-root.ts'
import type { Writers } from '../../command/result.ts'
import { takeFirewallRequest } from '../../model/state/firewall-request.ts'
import { NodeOptions } from '../../setup/changes/node-options.ts'
import { keepFirewall } from '../../setup/firewall/keep-firewall.ts'
import { unitStartOf } from '../start-flags.ts'

export function keepFirewallCommand({ err }: Writers): CliCommand {
  return new CliCommand('keep-firewall')
    .description('keep the rules current that init or join has added to ufw or firewalld')
    .example('flannelette keep-firewall', 'update them now, as flannelette-firewall.service does')
    .action(async (_flags: object, command: CliCommand) => {
      requireRootFor(command)
      // systemd would start the service again and again, if it failed with the request in place.
      takeFirewallRequest()
      const log = (line: string): void => err(`${line}\n`)
      await keepFirewall(new NodeOptions(unitStartOf).run, { clock: systemClock(), log, signal: interruption() })
    })
}
