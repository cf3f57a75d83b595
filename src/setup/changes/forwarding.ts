// Switches forwarding on, now and for every boot, and restores the settings that the switch changes.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { IP_FAMILIES, type IpFamily } from '../../base/ip-family.ts'
import { DEFAULT_BRIDGE } from '../../config/subnet-addresses.ts'
import { attempt, isInstalled, run } from '../../host/command.ts'
import { DOCKER_BRIDGE } from '../../host/engine-bridges.ts'
import { NETFILTER_NAMES } from '../../host/firewall/rules.ts'
import { readRuleset } from '../../host/firewall/verdict/read-ruleset.ts'
import { type LinkInfo, type RouteInfo, showJson } from '../../host/ip.ts'
import {
  FORWARDING_FILE,
  FORWARDING_SWITCHES,
  forwardedBeforeLine,
  readForwardedBefore,
} from '../../host/own-forwarding.ts'
import { isBridge } from '../../host/pod-bridge.ts'
import { advertisedInterfaces } from '../../host/router-advertisements.ts'
import { deviceSysctl, kernelHasIpv6, writeSetting } from '../../host/sysctl.ts'
import { forwardedPairs, hasSwitchedForwardingOn } from '../../model/state/setup-record.ts'
import { putFile } from './files.ts'
import { forwardedByFirewall } from './forwarded-before.ts'
import type { HostChange, SetupRecord } from './record.ts'

const BOOT_HEADER = '# Written by `flannelette init` or `join`, removed by `leave`.\n'

const { ipv4: SWITCH, ipv6: IPV6_SWITCH } = FORWARDING_SWITCHES

/** The bridges of the pods, which may outlast the node. */
const OWN_BRIDGES: readonly string[] = [DEFAULT_BRIDGE, DOCKER_BRIDGE]

type Changed = (what: string) => void

/** The kernel copies a change of a family's switch to every device. */
function deviceSwitches(family: 'ipv4' | 'ipv6'): string[] {
  const devices = readdirSync(`/proc/sys/net/${family}/conf`).filter((name) => name !== 'all')
  return devices.map((name) => `net/${family}/conf/${name}/forwarding`)
}

function readSetting(path: string): string {
  return readFileSync(`/proc/sys/${path}`, 'latin1').trim()
}

function recordSettings(record: SetupRecord, target: string, paths: readonly string[]): void {
  const previous = Object.fromEntries(paths.map((path) => [path, readSetting(path)]))
  record.add({ kind: 'setting', target, previous })
}

/** @param hasIpv6 true if the pods have IPv6 addresses too */
export async function enableForwarding(record: SetupRecord, hasIpv6: boolean, changed: Changed): Promise<void> {
  const families: readonly IpFamily[] = hasIpv6 && kernelHasIpv6() ? IP_FAMILIES : ['ipv4']
  const comments = await Promise.all(families.map(describeForwardedBefore))
  if (readSetting(SWITCH) === '0') {
    // The kernel also copies the opposite of the switch to accept_redirects (ip-sysctl.rst).
    const paths = [SWITCH, 'net/ipv4/conf/all/accept_redirects', ...deviceSwitches('ipv4')]
    recordSettings(record, 'net.ipv4.ip_forward', paths)
    await writeSetting(SWITCH, 1)
    changed('set net.ipv4.ip_forward to 1')
  }
  const ipv6Lines = families.includes('ipv6') ? await enableIpv6Forwarding(record, changed) : []
  // Also where it is on: the program that has set it may not do so at the next boot.
  const lines = [...comments, 'net.ipv4.ip_forward = 1', ...ipv6Lines]
  if (putFile(record, FORWARDING_FILE, `${BOOT_HEADER}${lines.join('\n')}\n`)) changed(`wrote ${FORWARDING_FILE}`)
}

/** A repeated command finds forwarding on because of the first one, so it keeps what that has recorded. */
async function describeForwardedBefore(family: IpFamily): Promise<string> {
  const wasOff = () => hasSwitchedForwardingOn(family)
  const recorded = readForwardedBefore(family, wasOff)
  if (recorded !== null) return forwardedBeforeLine(family, recorded)
  if (wasOff() || readSetting(FORWARDING_SWITCHES[family]) === '0') return forwardedBeforeLine(family, [])
  const [links, ruleset] = await Promise.all([showJson<LinkInfo>('ip', ['address', 'show']), readRuleset()])
  return forwardedBeforeLine(family, forwardedByFirewall(family, links, ruleset))
}

/** Keeps the host's own routes and addresses from router advertisements. Resolves with the lines for the next boot. */
async function enableIpv6Forwarding(record: SetupRecord, changed: Changed): Promise<string[]> {
  const [links, routes] = await Promise.all([
    showJson<LinkInfo>('ip', ['address', 'show']),
    showJson<RouteInfo>('ip', ['-6', 'route', 'show']),
  ])
  const lines: string[] = []
  for (const { name } of advertisedInterfaces(links, routes)) {
    const path = `net/ipv6/conf/${name}/accept_ra`
    const setting = deviceSysctl('ipv6', name, 'accept_ra')
    // With 0 a network manager reads the advertisements in place of the kernel.
    if (readSetting(path) === '0') continue
    lines.push(`${setting} = 2`)
    if (readSetting(path) === '2') continue
    recordSettings(record, setting, [path])
    await writeSetting(path, 2)
    changed(`set ${setting} to 2`)
  }
  if (readSetting(IPV6_SWITCH) === '0') {
    recordSettings(record, 'net.ipv6.conf.all.forwarding', [IPV6_SWITCH, ...deviceSwitches('ipv6')])
    await writeSetting(IPV6_SWITCH, 1)
    changed('set net.ipv6.conf.all.forwarding to 1')
  }
  return [...lines, 'net.ipv6.conf.all.forwarding = 1']
}

/** Returns the settings of doctor as they will be after `enableForwarding`. Those of IPv6 count only in a network that has it. */
export function onceForwarding(settings: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const after = new Map(settings)
  for (const [path, value] of settings) {
    const isOfIpv4 = path === SWITCH || /^net\/ipv4\/conf\/.*\/forwarding$/.test(path)
    if (isOfIpv4 && settings.get(SWITCH) === '0') after.set(path, '1')
    if (settings.get(IPV6_SWITCH) !== '0') continue
    if (/^net\/ipv6\/conf\/.*\/forwarding$/.test(path)) after.set(path, '1')
    if (path.endsWith('/accept_ra') && value === '1') after.set(path, '2')
  }
  return after
}

/**
 * Resolves with the bridges of other programs that have an address of the setting's family. A program such as Docker
 * switches forwarding on only at its start, so its containers would lose their network with the setting.
 */
export async function bridgesThatNeed({ previous }: HostChange & { kind: 'setting' }): Promise<string[]> {
  const wanted = SWITCH in previous ? 'inet' : 'inet6'
  const links = await showJson<LinkInfo>('ip', ['address', 'show'])
  return links
    .filter((link) => isBridge(link) && !OWN_BRIDGES.includes(link.ifname))
    .filter(({ addr_info = [] }) => addr_info.some(({ family, scope }) => family === wanted && scope === 'global'))
    .map(({ ifname }) => ifname)
}

/**
 * For a host that loses its access rules while Docker keeps forwarding on. Sets the policy that Docker would have set, had it
 * found forwarding off, and will set at the next boot.
 */
export async function restoreDockerPolicy(changed: Changed): Promise<void> {
  for (const family of IP_FAMILIES) {
    const program = `${NETFILTER_NAMES[family]}tables`
    if (forwardedPairs(family) === null || !isInstalled('dockerd') || !isInstalled(program)) continue
    const { stdout } = await attempt([program, '-w', '-S', 'FORWARD'])
    if (!stdout.includes('-P FORWARD ACCEPT') || !stdout.includes('-j DOCKER-USER')) continue
    await run([program, '-w', '-P', 'FORWARD', 'DROP'])
    changed(`set the policy of FORWARD in ${program} to DROP, as Docker does`)
  }
}

/** Leaves out devices that are gone. */
export async function restoreSettings({ previous }: HostChange & { kind: 'setting' }): Promise<void> {
  for (const [path, value] of Object.entries(previous)) {
    if (existsSync(`/proc/sys/${path}`) && readSetting(path) !== value) await writeSetting(path, value)
  }
}
