// The commands that remove what the name service has added to the kernel, also after it was killed.
import { existsSync } from 'node:fs'
import { formatPrefix } from '../../dataplane/index.ts'
import { familyOf } from '../base/ip-family.ts'
import { STABLE_RANGES } from '../base/stable-ranges.ts'
import { attempt } from '../host/command.ts'
import { runProgram } from '../host/firewall/program-failure.ts'
import type { FirewallCommand } from '../host/firewall/rules.ts'
import { LOOPBACK_ADDRESSES } from './dns-transport.ts'
import { bareNameRemovals } from './homes/guard-file.ts'
import { gateRemovals } from './homes/newcomer-gate.ts'
import { readNamedNodes } from './name-files.ts'
import { BOOT_RULES_FILE, closedTable } from './rules/closed-table.ts'
import { namesWriter } from './rules/name-rules.ts'
import { guardRemovals } from './rules/port-guard.ts'
import { serverAddressRemovals } from './server-device.ts'

/**
 * Gives port 53 of the name server's address back, and leaves the closed table in place of the service's table. The route
 * stays, because clients may still have stable addresses.
 */
export async function serviceRemovals(server: string): Promise<FirewallCommand[]> {
  const closing = { argv: ['nft', '-f', '-'], input: closedTable(true) }
  const removals = await namesWriter(server).removals()
  return [
    ...removals.map((command) => (command.argv[0] === 'nft' ? closing : command)),
    ...(await otherRemovals(server)),
  ]
}

async function otherRemovals(server: string): Promise<FirewallCommand[]> {
  return [...(await gateRemovals()), ...(await guardRemovals()), ...(await serverAddressRemovals(server))]
}

/** Removes all, with the route and the rules for the next boot. Starts no program on a host whose name service has never run. */
export async function nameRemovals(): Promise<FirewallCommand[]> {
  const server = readNamedNodes().find(({ isThisHost }) => isThisHost)?.address
  const ofBoot = existsSync(BOOT_RULES_FILE) ? [{ argv: ['rm', '-f', BOOT_RULES_FILE] }] : []
  if (server === undefined) {
    // The list of nodes may be damaged, and the table does not depend on an address.
    return ofBoot.length === 0 ? [] : [...(await namesWriter(LOOPBACK_ADDRESSES[0]).removals()), ...ofBoot]
  }
  const family = familyOf(server)
  const ip = ['ip', family === 'ipv4' ? '-4' : '-6', 'route']
  const route = [formatPrefix(STABLE_RANGES[family]), 'dev', 'lo']
  const hasRoute = (await attempt([...ip, 'show', ...route])).stdout !== ''
  return [
    ...(await namesWriter(server).removals()),
    ...(await otherRemovals(server)),
    ...bareNameRemovals(),
    ...(hasRoute ? [{ argv: [...ip, 'del', ...route] }] : []),
    ...ofBoot,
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
