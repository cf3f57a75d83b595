// Checks that no network manager manages the devices that carry packets of pods.
import { linkSetCommand, shellCommand } from '../../../base/shell-command.ts'
import { namedFew } from '../../../base/text.ts'
import { DOCKER_BRIDGE } from '../../../host/engine-bridges.ts'
import { globalAddresses } from '../../../host/links.ts'
import { type Finding, ok, unreadable, warning } from '../../node/finding.ts'
import { type Facts, overlayNames } from '../facts.ts'
import { podBridges } from './pod-bridges.ts'

const USUAL_PREFIXES = ['flannel', 'cni', 'veth']
/** A remedy also covers the bridges that the host may get later. */
const REMEDY_PREFIXES = [...USUAL_PREFIXES, 'podman', DOCKER_BRIDGE]
/** Most devices that a finding names; a host has a veth for each pod. */
const MAX_NAMED = 4
const MANUAL_STEPS =
  'add only the other devices to unmanaged-devices in NetworkManager.conf, and reboot when pods may stop'

export function managedDevice(facts: Facts): Finding[] {
  const { managed } = facts
  if (!managed.readable) return [unreadable(`network managers: ${managed.why}`)]
  const names = [...overlayNames(facts), ...podBridges(facts).map(({ ifname }) => ifname)]
  const matching = (prefixes: readonly string[]) =>
    managed.value.filter(({ device }) => names.includes(device) || hasPrefix(device, prefixes))
  const taken = matching(USUAL_PREFIXES)
  if (taken.length === 0) return [ok('no network manager manages our devices')]

  const otherNames = names.filter((name) => !hasPrefix(name, REMEDY_PREFIXES))
  const patterns = [...REMEDY_PREFIXES.map((prefix) => `${prefix}*`), ...otherNames]
  const owned = matching(REMEDY_PREFIXES).flatMap(({ device, isOwned }) => (isOwned === true ? device : []))
  return [...new Set(taken.map(({ by }) => by))].map((manager) => {
    const devices = taken.filter(({ by }) => by === manager).map(({ device }) => device)
    const message = `${manager} manages ${namedFew(devices, MAX_NAMED)}: it may remove addresses and routes`
    const remedy =
      manager === 'NetworkManager' ? networkManagerRemedy(facts, patterns, owned) : networkdRemedy(patterns)
    return warning(message, remedy)
  })
}

/**
 * When NetworkManager releases a device that it owns, it removes the addresses and sets the device down. On a host without
 * udev it owns each veth that had a carrier before it joined its bridge.
 */
function networkManagerRemedy(facts: Facts, patterns: readonly string[], owned: readonly string[]): string {
  if (owned.length > 0 && facts.unread.links) {
    return `NetworkManager would set ${namedFew(owned, MAX_NAMED)} down if it stopped managing them; ${MANUAL_STEPS}`
  }
  const ownedLinks = facts.links.filter(({ ifname }) => owned.includes(ifname))
  const addressed = ownedLinks.filter((link) => globalAddresses(link).length > 0)
  if (addressed.length > 0) {
    const names = addressed.map(({ ifname }) => ifname)
    return `NetworkManager would remove the addresses of ${namedFew(names, MAX_NAMED)} if it stopped managing them; ${MANUAL_STEPS}`
  }
  const devices = patterns.map((pattern) => `interface-name:${pattern}`).join()
  // `+=` keeps the devices that other files of NetworkManager list.
  const lines = printLines('[keyfile]', `unmanaged-devices+=${devices}`)
  return [
    `${lines} >/etc/NetworkManager/conf.d/zz-flannelette.conf`,
    // The reload returns after NetworkManager has released the devices.
    'systemctl reload NetworkManager',
    ...ownedLinks.filter(({ flags }) => flags.includes('UP')).map(({ ifname }) => linkSetCommand(ifname, 'up')),
  ].join('; ')
}

function networkdRemedy(patterns: readonly string[]): string {
  const lines = printLines('[Match]', `Name=${patterns.join(' ')}`, '[Link]', 'Unmanaged=yes')
  return `${lines} >/etc/systemd/network/00-flannelette.network; systemctl restart systemd-networkd`
}

function printLines(...lines: readonly string[]): string {
  return shellCommand('printf', '%s\\n', ...lines)
}

function hasPrefix(device: string, prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => device.startsWith(prefix))
}
