// Sends echo requests from a member of a lab.
import { join } from 'node:path'
import { mainProgram } from '../../base/own-program.ts'
import { run } from '../../host/command.ts'
import { type EchoOptions, type EchoResult, echo, longestSeriesMs } from '../../host/echo.ts'
import { isRoot } from '../../host/user-namespace.ts'

const START_LIMIT_MS = 30_000

/**
 * The lab of an ordinary user is in a user namespace, which a process with threads cannot enter. So a program sends the requests.
 * @throws FlanneletteError `host-command`
 */
export async function echoFrom(namespace: string, address: string, options: EchoOptions): Promise<EchoResult> {
  if (isRoot()) return echo(address, options, { namespace })
  const argv = [process.execPath, join(mainProgram(), '../main-echo.js'), address, JSON.stringify(options)]
  return JSON.parse(await run(argv, { namespace, timeoutMs: longestSeriesMs(options) + START_LIMIT_MS }))
}
