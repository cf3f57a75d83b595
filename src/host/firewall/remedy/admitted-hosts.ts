// The hosts for which a remedy opens a port of the tunnel or the store. The rule should still be right when a peer joins or
// gets another address, but a tunnel without authentication must stay closed to the internet.
import { containsAddress, formatPrefix, parseIpAddress, parseIpPrefix } from '../../../../dataplane/index.ts'
import { PRIVATE_RANGES } from '../../../base/private-ranges.ts'
import type { NeededPacket } from '../../packet.ts'

/** Ranges that the internet does not route (RFC 6890). On a link with other addresses, a provider may have other customers. */
const UNROUTED_PREFIXES = [
  ...PRIVATE_RANGES,
  ...['192.0.2.0/24', '198.51.100.0/24', '203.0.113.0/24', '2001:db8::/32'],
].map((text) => parseIpPrefix(text)!)

/** More peers than this are covered by prefixes. */
const MAX_LISTED = 16
/** A prefix in place of peers has at most 256 addresses. */
const MAX_HOST_BITS = 8

/** Returns whether a rule for this flow would open a tunnel without authentication to unknown hosts of the internet. */
export function needsKnownPeer(flow: NeededPacket): boolean {
  if (flow.kind !== 'tunnel' || flow.isAuthenticated) return false
  return remoteAddress(flow) === undefined && privateNetwork(flow) === undefined
}

/** Returns addresses and prefixes; none stands for all hosts. */
export function admittedHosts(flows: readonly NeededPacket[]): string[] {
  if (flows.some(({ admitsAll }) => admitsAll)) return []
  const networks = new Set<string>()
  const addresses = new Set<string>()
  for (const flow of flows) {
    const network = privateNetwork(flow)
    const address = remoteAddress(flow)
    if (network !== undefined) networks.add(network)
    // The nodes of an authenticated tunnel may be anywhere, and the first of them must reach the store too.
    else if (flow.isAuthenticated && (flow.kind === 'tunnel' || address === undefined)) return []
    else if (address !== undefined) addresses.add(address)
    else if (flow.underlayNetwork !== undefined) networks.add(flow.underlayNetwork)
  }
  return [...networks, ...covering([...addresses])]
}

function remoteAddress({ packet }: NeededPacket): string | undefined {
  return packet.direction === 'output' ? packet.destination : packet.source
}

/** Returns the network of the underlay's link if it is private, and the peer is in it or is not known. */
function privateNetwork(flow: NeededPacket): string | undefined {
  const network = parseIpPrefix(flow.underlayNetwork ?? '')
  if (network === null) return undefined
  const isPrivate = UNROUTED_PREFIXES.some(
    (range) => range.length <= network.length && containsAddress(range, network.address),
  )
  const peer = parseIpAddress(remoteAddress(flow) ?? '')
  const isOnLink = peer === null || containsAddress(network, peer)
  return isPrivate && isOnLink ? flow.underlayNetwork : undefined
}

/** Returns the longest prefixes that make the list short, or else the addresses. */
function covering(addresses: readonly string[]): readonly string[] {
  if (addresses.length <= MAX_LISTED) return addresses
  const addressBits = addresses[0]!.includes(':') ? 128 : 32
  for (let length = addressBits - 1; length >= addressBits - MAX_HOST_BITS; length--) {
    const prefixes = new Set(addresses.map((address) => formatPrefix(parseIpPrefix(`${address}/${length}`)!)))
    if (prefixes.size <= MAX_LISTED) return [...prefixes]
  }
  return addresses
}
