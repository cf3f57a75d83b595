// The recipe for names across hosts of docs/containers.md, on the hosts of a ComposeSite.
import { run } from '../../../src/host/command.ts'
import type { CleanMachine } from './clean-machine.ts'
import { containersStep, containersYaml } from './web-container.ts'

const SECTION = 'Names across hosts'

/** test/support/setup.sh unpacks Debian's dnsmasq-base there. */
export const NAME_SERVER_ROOTS = {
  12: '/var/cache/flannelette-test/bookworm-names',
  13: '/var/cache/flannelette-test/trixie-names',
} as const

/** The hosts reach no mirror. */
export async function packNameServers(shared: string): Promise<void> {
  for (const [debian, root] of Object.entries(NAME_SERVER_ROOTS)) {
    await run(['tar', '-cf', `${shared}/names-${debian}.tar`, '-C', root, 'usr/sbin/dnsmasq', 'usr/lib'])
  }
}

/** Leaves the firewall as it is. */
export async function enableNames(host: CleanMachine): Promise<void> {
  await host.run(`. /etc/os-release; tar -xf names-$VERSION_ID.tar --skip-old-files -C /`)
  await host.run(containersStep(SECTION, 0).replace(/^apt-get .*/m, ''))
}

export async function installNames(host: CleanMachine): Promise<void> {
  await enableNames(host)
  await host.run(containersStep(SECTION, 1))
}

export async function nameServerOf(host: CleanMachine): Promise<string> {
  return JSON.parse(await host.run('flannelette status --json')).status.node.overlayAddress
}

/** Returns the Compose file that uses names. On these hosts its directory, and so its project, is `mnt`. */
export function exampleWithNames(nameServer: string): string {
  return containersYaml('Use names with Compose').replace('.counter.', '.mnt.').replace('10.244.2.0', nameServer)
}
