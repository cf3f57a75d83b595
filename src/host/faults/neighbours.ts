// Faults that keep a frame from its neighbour: ARP that is off, and wrong entries of the neighbour table or of a bridge.

import { sh, step } from '../../base/remedy.ts'
import { linkOperand } from '../../base/shell-command.ts'
import type { LinkInfo, NeighborInfo } from '../ip.ts'
import { neighbourEntry } from '../links.ts'
import { effectiveSetting, settingValue } from '../network-settings.ts'
import type { PodPort } from '../pod-ports.ts'
import type { HostSnapshot } from '../snapshot.ts'
import { deviceSysctl } from '../sysctl.ts'
import { type HostFault, removalRemedy } from './fault.ts'
import { sysctlRemedy } from './settings.ts'

/** With this value of arp_ignore, the kernel answers no request (ip-sysctl.rst). */
const IGNORE_ALL = 8

/** Such a device answers no request, and gives its frames its own MAC as their destination. */
export function arpOffFault({ ifname: device, flags }: LinkInfo): HostFault | null {
  if (!flags.includes('NOARP') || !flags.includes('BROADCAST')) return null
  return {
    device,
    cause: `ARP is off on ${device}`,
    remedy: step('Turn ARP on.', sh`ip link set ${linkOperand(device)} arp on`),
  }
}

export function arpIgnoredFault(host: HostSnapshot, device: string): HostFault | null {
  return effectiveSetting(host, 'ipv4', device, 'arp_ignore') === IGNORE_ALL
    ? arpSettingFault(host, device, 'arp_ignore')
    : null
}

/** For a setting that keeps the device from answering. The remedy leaves the scope with the lower value as it is. */
export function arpSettingFault(host: HostSnapshot, device: string, name: 'arp_ignore' | 'arp_filter'): HostFault {
  const value = effectiveSetting(host, 'ipv4', device, name)
  const settings = ['all', device]
    .filter((scope) => settingValue(host, `net/ipv4/conf/${scope}/${name}`) === value)
    .map((scope) => deviceSysctl('ipv4', scope, name))
  return {
    device,
    cause: `${settings[0]} is ${value}: ${device} may not answer ARP requests`,
    remedy: sysctlRemedy(host, ...settings.map((setting) => `${setting}=0`)),
  }
}

export function isUnanswered(entry: NeighborInfo | undefined): boolean {
  return entry?.state?.some((state) => state === 'FAILED' || state === 'INCOMPLETE') ?? false
}

/** Returns the MAC of an entry that the kernel never corrects. */
export function staticMacOf(host: HostSnapshot, device: string, address: string): string | undefined {
  const entry = neighbourEntry(host, device, address)
  return entry?.state?.some((state) => state === 'PERMANENT' || state === 'NOARP') ? entry.lladdr : undefined
}

export function wrongNeighbourFault(
  host: HostSnapshot,
  device: string,
  address: string,
  rightMac: string | undefined,
): HostFault | null {
  const mac = neighbourEntry(host, device, address)?.lladdr
  if (mac === undefined || rightMac === undefined || mac === rightMac) return null
  return {
    device,
    cause: `the neighbour entry for ${address} on ${device} has ${mac}, but that neighbour has ${rightMac}`,
    remedy: step('Delete the wrong entry.', sh`ip neighbour delete ${address} dev ${device}`),
  }
}

/** For a neighbour whose MAC cannot be read: the entry may be right. */
export function staticNeighbourFault(host: HostSnapshot, device: string, address: string): HostFault | null {
  const mac = staticMacOf(host, device, address)
  if (mac === undefined) return null
  return {
    device,
    cause: `a static neighbour entry on ${device} gives ${address} the MAC ${mac}`,
    remedy: removalRemedy('entry', sh`ip neighbour delete ${address} dev ${device}`),
  }
}

/** A permanent entry stands for an address of the bridge itself. The bridge corrects an entry that it has learned. */
export function wrongPortFault({ fdb }: HostSnapshot, { port, podLink }: PodPort): HostFault | null {
  const entry = fdb.find(({ mac, master }) => mac === podLink?.address && master === port.master)
  if (entry?.ifname === undefined) return null
  const { mac, ifname, master, state } = entry
  if (state !== 'permanent' && (state !== 'static' || ifname === port.ifname)) return null
  const receiver = state === 'permanent' ? 'this host' : ifname
  return {
    device: port.ifname,
    cause: `an FDB entry of ${master} sends the frames for ${mac} to ${receiver}, not to ${port.ifname}`,
    remedy: step(
      'Delete the wrong entry.',
      sh`bridge fdb delete ${mac} dev ${ifname} ${ifname === master ? 'self' : 'master'}`,
    ),
  }
}

/** Without an entry for its own MAC, a bridge floods the frames for this host to its ports. */
export function missingOwnMacFault({ fdb }: HostSnapshot, { ifname: device, address }: LinkInfo): HostFault | null {
  const entries = fdb.filter(({ master }) => master === device)
  if (address === undefined || entries.length === 0) return null
  if (entries.some(({ mac, state, vlan }) => mac === address && state === 'permanent' && vlan === undefined))
    return null
  return {
    device,
    cause: `${device} has no permanent FDB entry for its own MAC ${address}`,
    remedy: step('Add the entry.', sh`bridge fdb replace ${address} dev ${device} self permanent`),
  }
}
