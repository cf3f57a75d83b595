// The commands that remove what the name service has added to the kernel, also after it was killed.
import { formatPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import { attempt } from '../../host/command.ts'
import { runProgram } from '../../host/firewall/program-failure.ts'
import type { FirewallCommand } from '../../host/firewall/rules.ts'
import { bareNameRemovals } from '../homes/guard-file.ts'
import { gateRemovals } from '../homes/newcomer-gate.ts'
import { readNamedNodes } from '../name-files.ts'
import { serverAddressRemovals } from '../server-device.ts'
import { namesWriter } from './name-rules.ts'

/** Gives port 53 of the name server's address back. The route stays, because clients may still have stable addresses. */
export async function serviceRemovals(server: string): Promise<FirewallCommand[]> {
  return [
    ...(await namesWriter(server).removals()),
    ...(await gateRemovals()),
    ...(await serverAddressRemovals(server)),
  ]
}

/** Includes the route. Starts no program on a host whose name service has never run. */
export async function nameRemovals(): Promise<FirewallCommand[]> {
  const server = readNamedNodes().find(({ isThisHost }) => isThisHost)?.address
  if (server === undefined) return []
  const family = familyOf(server)
  const ip = ['ip', family === 'ipv4' ? '-4' : '-6', 'route']
  const route = [formatPrefix(STABLE_RANGES[family]), 'dev', 'lo']
  const hasRoute = (await attempt([...ip, 'show', ...route])).stdout !== ''
  return [
    ...(await serviceRemovals(server)),
    ...bareNameRemovals(),
    ...(hasRoute ? [{ argv: [...ip, 'del', ...route] }] : []),
  ]
}

/** @throws FlanneletteError `host-command` */
export async function removeNameRules(): Promise<void> {
  await runRemovals(await nameRemovals())
}

/** @throws FlanneletteError `host-command` */
export async function runRemovals(commands: readonly FirewallCommand[]): Promise<void> {
  for (const { argv, input } of commands) await runProgram(argv, { input })
}
