// `flannelette keep-store`: the program of flannelette-etcd-keeper.service. The package calls it with `--upgrade`.

import { runKeeper, upgradeKeeper } from '../../setup/member/store-services.ts'
import { STORE_SERVICE } from '../../setup/services/service.ts'
import { Systemd } from '../../setup/services/systemd.ts'
import { interruption } from '../interruption.ts'
import { unitStartOf } from '../start-flags.ts'
import { CliCommand } from '../usage/command.ts'
import type { Writers } from '../usage/result.ts'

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
