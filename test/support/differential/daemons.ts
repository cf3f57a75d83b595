// Starts the daemon of a site under the limits of its host, and reads its counters.
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { findStatus } from '../../../src/model/instances/status-source.ts'
import { programOf } from '../compat/releases.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { CONFIG, daemonArguments, RunningDaemon } from '../lab/daemon-under-test.ts'
import { ROOT } from '../rules/source-tree.ts'
import { GATEWAY, IPV4, IPV6, IPV6_NETWORK } from './addresses.ts'
import type { HostTraits } from './hosts.ts'
import type { Site } from './network.ts'

const BUILD = resolve(process.env.FLANNELETTE_TEST_BUILD ?? ROOT)

export function startDaemonAt(site: Site, store: string, traits: HostTraits, flags: readonly string[]): void {
  const directory = temporaryDirectory()
  const host = {
    namespace: site.host,
    address: IPV4.underlay(site.number, site.number),
    store,
    stateDirectory: join(directory, 'state'),
    subnetFile: join(directory, 'subnet.env'),
  }
  writeFileSync(host.subnetFile, previousSubnets(site, traits))
  const limits = [
    ...(traits.memoryMebibytes ? withMemory(traits.memoryMebibytes, directory) : []),
    ...(traits.hasOneCore ? onOneCore() : []),
    ...(site.enter.length > 0 ? [...site.enter, ...withWmemMax(traits.userWmemMax!)] : []),
  ]
  const [, , ...words] = daemonArguments(host, flags)
  site.daemon = new RunningDaemon(host, [...limits, process.execPath, programOf(BUILD), ...words])
  site.stateDirectory = host.stateDirectory
}

/** Returns none for a site with the kernel's VXLAN. */
export async function countersAt({ stateDirectory }: Site): Promise<Readonly<Record<string, number>>> {
  if (stateDirectory === undefined) return {}
  const { status } = await findStatus({ stateDirectory })
  return status.counters
}

/** Returns a subnet.env that makes the daemon lease the subnets of the site's pod. */
function previousSubnets({ number }: Site, { hasIpv6 }: HostTraits): string {
  const ipv4 = `FLANNEL_NETWORK=${CONFIG.Network}\nFLANNEL_SUBNET=${IPV4.overlay(number, GATEWAY)}/24\n`
  const ipv6 = `FLANNEL_IPV6_NETWORK=${IPV6_NETWORK}\nFLANNEL_IPV6_SUBNET=${IPV6.overlay(number, GATEWAY)}/64\n`
  return hasIpv6 ? ipv4 + ipv6 : ipv4
}

function withMemory(mebibytes: number, directory: string): string[] {
  const meminfo = join(directory, 'meminfo')
  writeFileSync(meminfo, `MemTotal: ${mebibytes * 1024} kB\n`)
  // `ip netns exec` has given the shell a mount namespace of its own.
  return ['sh', '-c', 'mount --bind "$0" /proc/meminfo && exec "$@"', meminfo]
}

function onOneCore(): string[] {
  const [, core] = /^Cpus_allowed_list:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))!
  return ['taskset', '--cpu-list', core!]
}

function withWmemMax(bytes: number): string[] {
  const preload = pathToFileURL(join(ROOT, 'test/support/lab/small-wmem-max.mjs'))
  const query = new URLSearchParams({ bytes: String(bytes), build: BUILD })
  return ['env', `NODE_OPTIONS=--import=${preload}?${query}`]
}
