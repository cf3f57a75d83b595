// `flannelette keep-store`: the program of flannelette-etcd-keeper.service and flannelette-login.service.
// The package calls it with `--upgrade`.

import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import type { Writers } from '../../command/result.ts'
import { runLoginService, upgradeLoginService } from '../../setup/hosts/login-service.ts'
import { runKeeper, upgradeKeeper } from '../../setup/members/store-services.ts'
import { STORE_SERVICE } from '../../setup/services/service.ts'
import { Systemd } from '../../setup/services/systemd.ts'
import { unitStartOf } from '../start-flags.ts'

export function keepStoreCommand({ err }: Writers): CliCommand {
  return new CliCommand('keep-store')
    .description("keep this host's member of the store at the address of the host, and its logins up to date")
    .option('--upgrade', 'install or restart the services that this host needs for that')
    .option('--own-login', 'instead, trade the shared login of 0.11.0 for a login of this host, and then exit')
    .example('flannelette keep-store --upgrade', 'after an upgrade that did not run the scripts of a package')
    .action(async ({ upgrade, ownLogin }: { upgrade?: true; ownLogin?: true }) => {
      const log = (sentence: string): void => err(`${sentence}\n`)
      if (upgrade) return upgradeKeeper().then(() => upgradeLoginService(unitStartOf))
      if (ownLogin) return runLoginService({ readUnitStart: unitStartOf, log, signal: interruption() })
      const restartEtcd = () => new Systemd().restartIfRunning(STORE_SERVICE)
      await runKeeper(unitStartOf, { restartEtcd, log, signal: interruption() })
    })
}
