// The subnets and the bridge of this node's pods, for the checks of several groups.
import type { Prefix } from '../../../../dataplane/index.ts'
import type { LinkInfo } from '../../../host/ip.ts'
import { bridgesIn, isBridge } from '../../../host/pod-bridge.ts'
import { parseSubnetFile } from '../../../model/state/subnet-file.ts'
import { carriedNetworks } from '../../node/family.ts'
import type { Facts } from '../facts.ts'

/** The subnets for pods of this host, one for each family: those of the lease, else those of subnet.env. */
export function ownSubnets(facts: Facts): Prefix[] {
  const leased = carriedNetworks(facts).flatMap(({ subnet }) => subnet ?? [])
  if (leased.length > 0 || !facts.subnetFile.readable) return leased
  const { subnet, ipv6Subnet } = parseSubnetFile(facts.subnetFile.value ?? '')
  return [subnet, ipv6Subnet].filter((one) => one !== null)
}

/** The bridges with an address in this node's subnets; without any, those that seem to have a previous subnet. */
export function podBridges(facts: Facts): LinkInfo[] {
  const links = facts.links
  const current = bridgesIn(ownSubnets(facts), links)
  if (current.length > 0) return current
  const inNetwork = bridgesIn(
    carriedNetworks(facts).map(({ network }) => network),
    links,
  )
  return inNetwork.length > 0 ? inNetwork : links.filter((link) => isBridge(link) && /^cni\d/.test(link.ifname))
}
