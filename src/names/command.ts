// `flannelette names`: serves the names of containers.

import { CliCommand } from '../command/command.ts'
import { interruption } from '../command/interruption.ts'
import { requireRootFor } from '../command/require-root.ts'
import { openServiceLog } from '../command/service-log.ts'
import { addSnapToPath } from '../host/search-path.ts'

/** @param findNode resolves with the node that the command is about */
export function namesCommand(findNode: () => Promise<{ readonly stateDirectory: string }>): CliCommand {
  return new CliCommand('names')
    .description('serve the containers of this host as NAME.HOST.internal, and forward the names of other hosts')
    .option('--restart', 'restart flannelette-names.service if it runs, and hold the queries meanwhile')
    .example('flannelette names', 'run it in the foreground, as flannelette-names.service does')
    .example('flannelette names --restart', 'replace the service without a failed lookup, as an upgrade does')
    .note('It runs dnsmasq on the first address of the subnet. Give that to containers as their name server.')
    .exitCodes({
      ok: 'stopped, or restarted',
      failed: 'another program has port 53, dnsmasq is missing or has exited, or the subnet has changed',
      usage: 'the node has no tunnel or no name',
      unreachable: 'no daemon has run',
      notPermitted: 'not run as root',
    })
    .action(async ({ restart }: { readonly restart?: true }, command: CliCommand) => {
      requireRootFor(command)
      if (restart) return (await import('./restart.ts')).restartNames()
      const { runNames } = await import('./run-names.ts')
      addSnapToPath()
      const { stateDirectory } = await findNode()
      await runNames(stateDirectory, openServiceLog(), interruption())
    })
}
