// Checks of this host's forwarding of pod packets: forwarding settings, filters, programs that manage its devices.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { forwards } from '../../host/firewall/base-chains.ts'
import { type Facts, overlayName, overlayNames } from '../facts.ts'
import { carriedNetworks, FAMILY_TOOLS, tunnelFamilies } from '../family.ts'
import { type Check, error, type Finding, note, ok, unreadable, warning } from '../finding.ts'
import type { IpFamily } from '../ping/path.ts'
import { routerAdvertisements, settingsBeforeForwarding } from './router-advertisements.ts'

export const HOST_CHECKS: readonly Check[] = [
  { id: 'ip-forward', judge: ipForward },
  { id: 'router-advertisements', judge: routerAdvertisements },
  { id: 'forward-policy', judge: forwardPolicy },
  { id: 'br-netfilter', judge: bridgeNetfilter },
  { id: 'managed-device', needsTunnel: true, judge: managedDevice },
]

function ipForward(facts: Facts): Finding[] {
  const families = carriedNetworks(facts).map(({ family }) => family)
  return (families.length === 0 ? ['IPv4' as const] : families).flatMap((family) => judgeForwarding(family, facts))
}

function judgeForwarding(family: IpFamily, facts: Facts): Finding[] {
  const { settings, links } = facts
  const { forwarding, forwardingIsOn } = FAMILY_TOOLS[family]
  const value = settings.get(forwarding.replaceAll('.', '/'))
  if (value === undefined) return [unreadable(`${forwarding} is not readable`)]
  if (value === '0') {
    const message = `${forwarding} is 0: packets of pods are not forwarded`
    const changes = [...(family === 'IPv6' ? settingsBeforeForwarding(facts) : []), `${forwarding}=1`]
    return [error(message, `sysctl -w ${changes.join(' ')}, and in /etc/sysctl.d for the next boot`)]
  }
  // Only IPv4 has a forwarding setting per device.
  const names = family === 'IPv4' && links.readable ? links.value.map(({ ifname }) => ifname) : []
  const closed = names.filter((name) => {
    return /^(cni|flannel)/.test(name) && settings.get(`net/ipv4/conf/${name}/forwarding`) === '0'
  })
  if (closed.length === 0) return [ok(forwardingIsOn)]
  return closed.map((name) => {
    const remedy = `sysctl -w net.ipv4.conf.${name.replace('.', '/')}.forwarding=1`
    return error(`${name} does not forward although ip_forward is 1`, remedy)
  })
}

function forwardPolicy(facts: Facts): Finding[] {
  const carried = carriedNetworks(facts)
  if (carried.length > 0) return carried.flatMap(({ family, network }) => judgeChains(family, network, facts))
  return tunnelFamilies(facts).flatMap((family) => judgeChains(family, null, facts))
}

/** The whole address space: only an equal prefix contains it. */
const EVERYTHING: Prefix = { address: 0, length: 0 }

/** `network`: `null` before a daemon has reported it; then only a rule that accepts everything suffices. */
function judgeChains(family: IpFamily, network: Prefix | null, facts: Facts): Finding[] {
  const { filterProgram, nftFamily } = FAMILY_TOOLS[family]
  const firewall = facts.firewall[family]
  if (!firewall.readable) return [unreadable(`firewall (${family}): ${firewall.why}`)]
  const devices = [...overlayNames(facts).filter((name) => name !== ''), 'cni0']
  const closed = firewall.value.filter((chain) => {
    return chain.hook === 'forward' && !forwards(chain, network ?? EVERYTHING, devices)
  })
  if (closed.length === 0) return [ok(`no firewall chain drops forwarded packets of pods by default (${family})`)]
  const cidr = network === null ? 'NETWORK' : formatPrefix(network)
  return closed.map(({ name }) => {
    const message = `${name} drops by default and no rule accepts ${cidr}: pods of other hosts are unreachable`
    const remedy = name.startsWith(filterProgram)
      ? `${filterProgram} -I FORWARD -s ${cidr} -j ACCEPT; ${filterProgram} -I FORWARD -d ${cidr} -j ACCEPT`
      : `add to that chain: ${nftFamily} saddr ${cidr} accept; ${nftFamily} daddr ${cidr} accept`
    return facts.view.alive ? error(message, remedy) : warning(message, remedy)
  })
}

function bridgeNetfilter({ settings, cniConfigs, inOtherNamespace }: Facts): Finding[] {
  const value = settings.get('net/bridge/bridge-nf-call-iptables')
  if (inOtherNamespace) return [unreadable('bridge-nf-call-iptables: the daemon runs in another network namespace')]
  if (value === '1') return [ok('bridged packets pass iptables (br_netfilter)')]
  const what = value === undefined ? 'the module br_netfilter is not loaded' : 'net.bridge.bridge-nf-call-iptables is 0'
  const message = `${what}: services may fail between pods of this host`
  const remedy = 'modprobe br_netfilter; sysctl -w net.bridge.bridge-nf-call-iptables=1'
  return [(cniConfigs ?? []).length > 0 ? warning(message, remedy) : note(message, remedy)]
}

/** Commands or settings by which each network manager ignores devices. */
const UNMANAGED = {
  NetworkManager:
    '/etc/NetworkManager/conf.d/flannel.conf: [keyfile] unmanaged-devices=interface-name:flannel*;interface-name:cni*;interface-name:veth*',
  'systemd-networkd': '/etc/systemd/network/10-flannel.network: [Match] Name=flannel* cni* veth*, [Link] Unmanaged=yes',
} as const

function managedDevice(facts: Facts): Finding[] {
  const { managed } = facts
  if (!managed.readable) return [unreadable(`network managers: ${managed.why}`)]
  const name = overlayName(facts)
  const taken = managed.value.filter(({ device }) => device === name || /^(cni|flannel|veth)/.test(device))
  if (taken.length === 0) return [ok('no network manager manages our devices')]
  return taken.map(({ device, by }) => {
    return warning(`${by} manages ${device}: it may remove addresses and routes`, UNMANAGED[by])
  })
}
