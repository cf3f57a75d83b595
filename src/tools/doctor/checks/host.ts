// Checks of this host's forwarding of pod packets: forwarding settings, filters, programs that manage its devices.

import type { IpFamily } from '../../../base/ip-family.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import { zoneConflict } from '../../../host/firewall/remedy/docker-zone.ts'
import { closedSettings } from '../../../host/forwarding.ts'
import { featureRemedy, KERNEL_FEATURES } from '../../../host/kernel-features.ts'
import { type Check, type Facts, overlayNames } from '../facts.ts'
import { carriedNetworks, FAMILY_TOOLS } from '../family.ts'
import { error, type Finding, note, ok, unreadable, warning } from '../finding.ts'
import { hasTunnel } from '../known-backend.ts'
import { forwardPolicy } from './flows.ts'
import { managedDevice } from './managed-devices.ts'
import { podBridges } from './pod-bridges.ts'
import { routerAdvertisements, settingsBeforeForwarding } from './router-advertisements.ts'

export const HOST_CHECKS: readonly Check[] = [
  { id: 'ip-forward', preflight: true, judge: ipForward },
  { id: 'router-advertisements', judge: routerAdvertisements },
  { id: 'forward-policy', preflight: true, judge: forwardPolicy },
  { id: 'docker-zone', judge: dockerZone },
  { id: 'br-netfilter', preflight: true, judge: bridgeNetfilter },
  { id: 'managed-device', preflight: true, appliesTo: hasTunnel, judge: managedDevice },
]

function ipForward(facts: Facts): Finding[] {
  const carried = carriedNetworks(facts).map(({ family }) => family)
  const families = carried.length > 0 ? carried : (facts.start?.network?.families ?? ['ipv4' as const])
  return families.flatMap((family) => judgeForwarding(family, facts))
}

function judgeForwarding(family: IpFamily, facts: Facts): Finding[] {
  const { forwarding, forwardingIsOn } = FAMILY_TOOLS[family]
  const ingress = { fromPeers: devicesFromPeers(family, facts), bridges: podBridges(facts).map(({ ifname }) => ifname) }
  const closed = closedSettings(family, ingress, (path) => facts.settings.get(path))
  if (closed === null) return [unreadable(`${forwarding} is not readable`)]
  if (closed.length === 0) return [ok(forwardingIsOn)]
  return closed.map(({ setting, device }) => {
    const change = `${setting}=1`
    if (device !== null)
      return error(`${device} does not forward although ip_forward is 1`, shellCommand('sysctl', '-w', change))
    const changes = [...(family === 'ipv6' ? settingsBeforeForwarding(facts) : []), change]
    const remedy = `${shellCommand('sysctl', '-w', ...changes)} # and in /etc/sysctl.d for the next boot`
    return error(`${setting} is 0: packets of pods are not forwarded`, remedy)
  })
}

/** Packets of peers that are reached without a tunnel enter by the underlay interface. */
function devicesFromPeers(family: IpFamily, facts: Facts): string[] {
  const { status, peers } = facts.view
  if (status?.node == null) return overlayNames(facts)
  const devices = carriedNetworks(facts).flatMap((one) => (one.family === family && one.device ? [one.device] : []))
  const isRouted = status.dataplane === 'routes' || peers.some(({ ways }) => ways?.some(({ way }) => way === 'direct'))
  return isRouted ? [...devices, status.node.underlayInterface] : devices
}

function dockerZone(facts: Facts): Finding[] {
  const conflict = zoneConflict(facts.misplacedBridges ?? [], carriedNetworks(facts), facts.links)
  return conflict === null ? [] : [error(conflict.message, conflict.remedy)]
}

function bridgeNetfilter({ view, settings, cniConfigs, inOtherNamespace }: Facts): Finding[] {
  const value = settings.get('net/bridge/bridge-nf-call-iptables')
  if (inOtherNamespace) return [unreadable('bridge-nf-call-iptables: the daemon runs in another network namespace')]
  if (value === '1') return [ok('bridged packets pass iptables (br_netfilter)')]
  const what = value === undefined ? 'the module br_netfilter is not loaded' : 'net.bridge.bridge-nf-call-iptables is 0'
  const message = `${what}: ${KERNEL_FEATURES['bridge-netfilter'].lost}`
  const enable = 'sysctl -w net.bridge.bridge-nf-call-iptables=1'
  const remedy = value === undefined ? `${featureRemedy('bridge-netfilter')}; then ${enable}` : enable
  const hasRuntime = (cniConfigs ?? []).length > 0 && view.status?.launch?.by !== 'lab'
  return [hasRuntime ? warning(message, remedy) : note(message, remedy)]
}
