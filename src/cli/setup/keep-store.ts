// `flannelette keep-store`: the program of flannelette-etcd-keeper.service. The package calls it with `--upgrade`.

import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import type { Writers } from '../../command/result.ts'
import { runKeeper, upgradeKeeper } from '../../setup/members/store-services.ts'
import { STORE_SERVICE } from '../../setup/services/service.ts'
import { Systemd } from '../../setup/services/systemd.ts'
import { unitStartOf } from '../start-flags.ts'
import { systemTools } from './system-tools.ts'

export function keepStoreCommand({ err }: Writers): CliCommand {
  return new CliCommand('keep-store')
    .description("keep this host's member of the store at the address of the host, and its logins up to date")
    .option('--upgrade', 'install or restart the service that does so')
    .example('flannelette keep-store --upgrade', 'after an upgrade that did not run the scripts of a package')
    .action(async ({ upgrade }: { upgrade?: true }) => {
      const log = (sentence: string): void => err(`${sentence}\n`)
      if (upgrade) return upgradeKeeper()
      const restartEtcd = () => new Systemd().restartIfRunning(STORE_SERVICE)
      await runKeeper(unitStartOf, { ...systemTools(), restartEtcd, log, signal: interruption() })
    })
}
