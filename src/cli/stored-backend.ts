// `flannelette __backend`: tells the script flannelette-unit which backend the daemon of its unit is about to start.
import { FlagValues } from '../config/flag-values.ts'
import { runOptions } from '../config/options.ts'
import { decodeStartConfig } from '../daemon/node/start-config.ts'
import { withStore } from '../daemon/with-store.ts'
import { flagWords, parseRunFlags } from './start-flags.ts'
import { CliCommand } from './usage/command.ts'
import type { Writers } from './usage/result.ts'

/** The start of the daemon waits for this command. */
const STORE_LIMIT_MS = 3000

export function storedBackendCommand({ out }: Writers): CliCommand {
  return new CliCommand('__backend')
    .description('print the type of the backend in the store that the variables of the unit name')
    .example('flannelette __backend', 'what the unit runs to choose its sandbox')
    .action(async () => {
      const variables = new Map(Object.entries(process.env).map(([name, value = '']) => [name, value]))
      const flags = parseRunFlags(flagWords(variables), 'FLANNELETTE_OPTS')
      const options = runOptions(new FlagValues(flags, process.env))
      const rawConfig = await withStore(options, (store) => store.readNetworkConfig(), STORE_LIMIT_MS)
      out(`${decodeStartConfig(rawConfig).backend.type}\n`)
    })
}
