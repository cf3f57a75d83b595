// `flannelette lab web`: serves the web page of a lab until Ctrl-C.

import { once } from 'node:events'
import type { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import { parseListenAddress } from '../../config/options.ts'
import { Lab } from '../../learn/lab/lab.ts'
import type { Journey } from '../../tools/trace/journey/journey.ts'
import { type LabFlags, labSubcommand } from './subcommand.ts'

interface WebFlags {
  readonly listen?: string
}

export function webCommand(): CliCommand {
  return labSubcommand('web', 'serve a web page with packets, tables and traffic, and print its URL')
    .option(
      '--listen <address:port>',
      'IP address and TCP port; :PORT alone means loopback (default: a free port on loopback)',
    )
    .example('flannelette lab web', 'serve the page to this machine')
    .example('flannelette lab web --listen 192.0.2.1:9402', 'serve it to a classroom')
    .note(
      'The URL contains a token. Anyone who has the URL can read the packets of the lab, but cannot change anything.',
    )
    .action((flags: LabFlags & WebFlags) =>
      serveUntil(interruption(), Lab.enter(flags.name), flags, (url) => {
        process.stdout.write(`${url}\n`)
        process.stderr.write('open this URL in a browser; press Ctrl-C to stop the server\n')
      }),
    )
}

/** Serves the page until the signal aborts. @throws FlanneletteError `usage`, `port-busy` */
export async function serveUntil(
  signal: AbortSignal,
  lab: Lab,
  { listen, demoPing }: WebFlags & { readonly demoPing?: Journey | undefined },
  announce: (url: string) => void,
): Promise<void> {
  const address =
    listen === undefined ? undefined : parseListenAddress({ text: listen, asWritten: `--listen ${listen}` })
  const { serveLabPage } = await import('../../learn/lab-page/lab-page.ts')
  const server = await serveLabPage(lab.name, address, demoPing)
  announce(server.url)
  if (!signal.aborted) await once(signal, 'abort')
  await server.close()
}
