// Checks that no network manager manages the devices that carry packets of pods.
import { namedFew } from '../../../base/text.ts'
import { DOCKER_BRIDGE } from '../../../host/engine-bridges.ts'
import { MAX_NAMED_DEVICES, networkdRemedy, networkManagerRemedy } from '../../../host/faults/network-managers.ts'
import { type Finding, ok, unreadable, warning } from '../../node/finding.ts'
import { type Facts, overlayNames } from '../facts.ts'
import { podBridges } from './pod-bridges.ts'

const USUAL_PREFIXES = ['flannel', 'cni', 'veth']
/** A remedy also covers the bridges that the host may get later. */
const REMEDY_PREFIXES = [...USUAL_PREFIXES, 'podman', DOCKER_BRIDGE]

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
    const message = `${manager} manages ${namedFew(devices, MAX_NAMED_DEVICES)}: it may remove addresses and routes`
    const remedy =
      manager === 'NetworkManager' ? networkManagerRemedy(facts, patterns, owned) : networkdRemedy(patterns)
    return warning(message, remedy)
  })
}

function hasPrefix(device: string, prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => device.startsWith(prefix))
}
