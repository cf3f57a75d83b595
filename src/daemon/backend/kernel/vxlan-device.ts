// The kernel's VXLAN device. flannel compares the same properties, except learning and checksum.
import { formatAddress, formatMac } from '../../../../dataplane/index.ts'
import { isOverIpv6, type VtepPlan } from '../node.ts'
import type { LinkProperty, TunnelLink } from './tunnel-link.ts'

export const VXLAN_LINK: TunnelLink = {
  properties(link, local, udpChecksum) {
    const data = link.linkinfo?.info_data ?? {}
    const overIpv4: LinkProperty[] = [['UDP checksum', data.udp_csum, udpChecksum]]
    const overIpv6: LinkProperty[] = [
      ['zero checksums sent', data.udp_zero_csum6_tx, false],
      ['zero checksums accepted', data.udp_zero_csum6_rx, false],
    ]
    return [
      ['VNI', data.id, local.vni],
      ['port', data.port, local.port],
      ['local address', data.local ?? data.local6, formatAddress(local.underlayAddress)],
      ['lower device', data.link ?? 'none', lowerDevice(local) ?? 'none'],
      ['learning', data.learning, local.learning ?? false],
      ['group policy', data.gbp ?? false, local.groupPolicy ?? false],
      ...(isOverIpv6(local) ? overIpv6 : overIpv4),
      ['default destination', data.group ?? data.group6 ?? data.remote ?? data.remote6 ?? 'none', 'none'],
      ['l2miss', data.l2miss ?? false, false],
    ]
  },
  creationArguments(local, udpChecksum) {
    const flags = [local.learning ? 'learning' : 'nolearning', checksumOptions(local, udpChecksum)]
    if (local.groupPolicy) flags.push('gbp')
    const kind = `type vxlan id ${local.vni} dstport ${local.port} ${underlayArguments(local)} ${flags.join(' ')}`
    return `address ${formatMac(local.mac)} mtu ${local.mtuBytes} ${kind}`
  },
  moveArguments: (local) => `type vxlan id ${local.vni} ${underlayArguments(local)}`,
  duplicate: ({ vni }) => `another VXLAN device already serves VNI ${vni}`,
}

/** The interface to which the device is bound; `null` for an address of a loopback device, which uses every uplink. */
export function lowerDevice({ underlayInterface, underlayLoopback }: VtepPlan): string | null {
  return underlayLoopback === undefined ? underlayInterface : null
}

/** Options of `ip link` for the local address and the lower device. */
function underlayArguments(local: VtepPlan): string {
  const lower = lowerDevice(local)
  return `local ${formatAddress(local.underlayAddress)}${lower === null ? '' : ` dev ${lower}`}`
}

/** Options of `ip link` for the outer UDP checksum: over IPv6 it is always sent (RFC 8200 section 8.1). */
function checksumOptions(local: VtepPlan, udpChecksum: boolean): string {
  if (isOverIpv6(local)) return 'noudp6zerocsumtx noudp6zerocsumrx'
  return udpChecksum ? 'udpcsum' : 'noudpcsum'
}
