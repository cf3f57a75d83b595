// The kernel settings that decide whether a packet passes a host (ip-sysctl.rst).
import { readFileSync } from 'node:fs'
import { IP_FAMILIES, type IpFamily } from '../base/ip-family.ts'
import { orNull } from '../base/or-null.ts'
import { attempt, type InNamespace } from './command.ts'
import type { LinkInfo } from './ip.ts'

const OF_HOST = [
  'net/ipv4/ip_forward',
  'net/ipv4/ip_default_ttl',
  'net/ipv4/icmp_echo_ignore_all',
  'net/ipv6/icmp/echo_ignore_all',
  'net/bridge/bridge-nf-call-iptables',
  'net/bridge/bridge-nf-call-ip6tables',
]

/** Each device has these, and so has `all`. */
const OF_DEVICE = {
  ipv4: ['forwarding', 'rp_filter', 'arp_ignore', 'arp_filter', 'proxy_arp'],
  ipv6: ['forwarding', 'force_forwarding', 'accept_ra', 'hop_limit', 'proxy_ndp', 'disable_ipv6'],
} as const

interface WithSettings {
  readonly settings: ReadonlyMap<string, string>
}

/** Returns the values by their path below /proc/sys, without those that the kernel lacks. */
export async function readNetworkSettings(
  links: readonly LinkInfo[],
  where: InNamespace,
): Promise<Map<string, string>> {
  if (where.namespace !== undefined) return readInNamespace(pathsFor(links), where)
  const settings = new SettingsOnDemand()
  for (const path of pathsFor(links.filter(({ linkinfo }) => linkinfo?.info_slave_kind !== 'bridge')))
    settings.get(path)
  return settings
}

function pathsFor(links: readonly LinkInfo[]): string[] {
  const paths = [...OF_HOST]
  for (const device of ['all', ...links.map(({ ifname }) => ifname)]) {
    for (const family of IP_FAMILIES)
      paths.push(...OF_DEVICE[family].map((name) => `net/${family}/conf/${device}/${name}`))
  }
  return paths
}

/** Reads a setting when it is first asked for. Each pod adds a port to a bridge, and the settings of a port rarely matter. */
class SettingsOnDemand extends Map<string, string> {
  override get(path: string): string | undefined {
    const value = super.get(path) ?? orNull(() => readFileSync(`/proc/sys/${path}`, 'latin1').trim()) ?? undefined
    if (value !== undefined) this.set(path, value)
    return value
  }
}

/** grep prints `FILE:VALUE`, and the name of a device has no colon. */
async function readInNamespace(paths: readonly string[], where: InNamespace): Promise<Map<string, string>> {
  const { stdout } = await attempt(['grep', '-s', '.', ...paths.map((path) => `/proc/sys/${path}`)], where)
  const lines = [...stdout.matchAll(/^\/proc\/sys\/([^:]+):(.*)$/gm)]
  return new Map(lines.map(([, path = '', value = '']) => [path, value]))
}

/** Returns 0 for a setting that the kernel lacks. */
export function settingValue({ settings }: WithSettings, path: string): number {
  return Number(settings.get(path) ?? 0)
}

/** Returns the value that applies to a device: the larger of its own and that of `all`. */
export function effectiveSetting(host: WithSettings, family: IpFamily, device: string, name: string): number {
  return Math.max(...['all', device].map((scope) => settingValue(host, `net/${family}/conf/${scope}/${name}`)))
}
