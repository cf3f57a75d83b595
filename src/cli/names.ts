// `flannelette names`: serves the names of containers.
import { addSnapToPath } from '../host/search-path.ts'
import { requireRootFor } from './containers/require-root.ts'
import { interruption } from './interruption.ts'
import { openServiceLog } from './service-log.ts'
import { chooseSubject } from './subject.ts'
import { CliCommand } from './usage/command.ts'

export function namesCommand(): CliCommand {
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
      if (restart) return (await import('../names/restart.ts')).restartNames()
      const { runNames } = await import('../names/run-names.ts')
      addSnapToPath()
      const { stateDirectory } = await chooseSubject({})
      await runNames(stateDirectory, openServiceLog(), interruption())
    })
}
