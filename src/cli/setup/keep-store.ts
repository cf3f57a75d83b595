// `flannelette keep-store`: the program of flannelette-etcd-keeper.service. The package calls it with `--upgrade`.

import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import type { Writers } from '../../command/result.ts'
import { runKeeper, upgradeKeeper } from '../../setup/members/store-services.ts'
import { STORE_SERVICE } from '../../setup/services/service.ts'
import { Systemd } from '../../setup/services/systemd.ts'
import { unitStartOf } from '../start-flags.ts'

export function keepStoreCommand({ err }: Writers): CliCommand {
  return new CliCommand('keep-store')
    .description("update this host's member of the store when the address of the host changes")
    .option('--upgrade', 'install or restart the service that does so, if this host has a member')
    .example('flannelette keep-store --upgrade', 'after an upgrade that did not run the scripts of a package')
    .action(async ({ upgrade }: { upgrade?: true }) => {
      if (upgrade) return upgradeKeeper()
      const restartEtcd = () => new Systemd().restartIfRunning(STORE_SERVICE)
      await runKeeper(unitStartOf, { restartEtcd, log: (sentence) => err(`${sentence}\n`), signal: interruption() })
    })
}
