// What pods and hosts will notice of a change of the network config, in sentences for the operator.

import { isDeepStrictEqual } from 'node:util'
import { formatPrefix, samePrefix } from '../../../dataplane/index.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import type { DecodedConfig } from '../../config/check-network-config.ts'
import { chooseMtu } from '../../config/mtu.ts'
import type { NetworkConfig } from '../../config/network-config.ts'

/** @param interfaceBytes the MTU of the underlay interface for which the MTU of pods is given */
export function effectsOf(before: DecodedConfig, after: DecodedConfig, interfaceBytes: number): string[] {
  return [
    gapEffect(before.backend, after.backend),
    ...mtuEffects(before.backend, after.backend, interfaceBytes),
    ...addressEffects(before.config, after.config),
    ...hostEffects(before.backend, after.backend),
    ...hubEffects(before.backend.wireguard?.hub, after.backend.wireguard?.hub),
  ]
}

/** What two nodes must agree on to exchange packets. */
function agreementOf({ leaseType, encapsulation, vni, port, groupPolicy = false, wireguard }: BackendConfig) {
  return { leaseType, encapsulation, vni, port, groupPolicy, presharedKey: wireguard?.presharedKey }
}

function gapEffect(before: BackendConfig, after: BackendConfig): string {
  const gap = isDeepStrictEqual(agreementOf(before), agreementOf(after))
    ? 'Each node may lose packets for a few seconds while it applies the change.'
    : 'Pods on two nodes cannot reach each other while only one of the nodes has applied the change.'
  return `Containers keep their addresses. ${gap}`
}

function mtuEffects(before: BackendConfig, after: BackendConfig, interfaceBytes: number): string[] {
  const podMtu = ({ encapsulation, mtuBytes, underlay }: BackendConfig) =>
    chooseMtu(encapsulation, interfaceBytes, mtuBytes, underlay !== 'ipv4')
  const old = podMtu(before).overlayBytes
  const { overlayBytes, warning } = podMtu(after)
  if (overlayBytes === old) return []
  const tooLarge =
    overlayBytes < old ? ': their host fragments larger packets, or refuses them by ICMP, which TCP follows' : ''
  return [
    `On an interface with an MTU of ${interfaceBytes}, new containers get an MTU of ${overlayBytes} in place of ${old}. ` +
      `Running containers keep the old MTU until they are created again${tooLarge}. ` +
      'If you use podman-network or docker-network, remove all its containers and repeat that command to apply the new MTU. With docker-opts, Docker takes it at its next start.',
    ...(warning === null ? [] : [`${warning}.`]),
  ]
}

function addressEffects(before: NetworkConfig, after: NetworkConfig): string[] {
  const effects: string[] = []
  if (before.ipv6 === null && after.ipv6 !== null) {
    effects.push(
      'Only new containers get IPv6 addresses. Repeat init or join on each host to switch IPv6 forwarding on.',
    )
  }
  if (before.ipv6 !== null && after.ipv6 === null) {
    effects.push(
      'The nodes give up their IPv6 subnets, and the IPv6 addresses of containers no longer reach other nodes.',
    )
  }
  for (const family of ['ipv4', 'ipv6'] as const) {
    const old = before[family]?.network
    const network = after[family]?.network
    if (old === undefined || network === undefined || samePrefix(old, network)) continue
    const route = `Running containers keep their route to ${formatPrefix(old)}`
    effects.push(`${route}, and need a default route for the rest of ${formatPrefix(network)}.`)
  }
  return effects
}

function hostEffects(before: BackendConfig, after: BackendConfig): string[] {
  const effects: string[] = []
  const { type, carrier, protocol } = BACKENDS[after.type]
  const isNewType = before.type !== type
  const newPorts = [after.port, after.ipv6Port].filter((port) => port && ![before.port, before.ipv6Port].includes(port))
  if (newPorts.length > 0) effects.push(`Firewalls on and between the hosts must pass UDP ${newPorts.join(' and ')}.`)
  if (newPorts.length > 0 && after.wireguard !== undefined)
    effects.push('A router with NAT in front of a host needs no change.')
  if (isNewType && protocol === 'ipip') effects.push('Firewalls on and between the hosts must pass IP protocol 4.')
  if (isNewType && after.wireguard !== undefined) {
    effects.push(
      "Each host needs the kernel's WireGuard with the program wg, or wireguard-go.",
      'A node that cannot start with WireGuard keeps its tunnel without encryption, and this command names it.',
    )
  }
  if (isNewType && before.wireguard !== undefined) {
    effects.push('Packets between hosts are no longer encrypted, and hosts behind NAT are no longer reached.')
  }
  if (isNewType && carrier !== 'tunnel') {
    const need = carrier === 'routes' ? 'all hosts must be on one link' : 'see docs/backends.md for what it needs'
    effects.push(`The backend ${type} has no tunnel: ${need}.`)
  }
  if (needsIpv6Hosts(after) && !needsIpv6Hosts(before))
    effects.push('Each host needs an IPv6 address that the other hosts can reach.')
  return effects
}

function hubEffects(before: string | undefined, after: string | undefined): string[] {
  if (before === after) return []
  if (after === undefined) return [`Nodes that reach each other only through ${before} are cut off from each other.`]
  return [
    `Nodes without a direct path reach each other through ${after}, whose WireGuard port all nodes must reach.`,
    `${after} decrypts the packets that it forwards, so it can read and forge them.`,
    'Nodes that run flanneld use only direct paths.',
  ]
}

function needsIpv6Hosts({ underlay, sharedDevice }: BackendConfig): boolean {
  return underlay !== 'ipv4' && sharedDevice !== 'ipv4'
}
