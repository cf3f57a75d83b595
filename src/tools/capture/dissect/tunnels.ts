// Decides whether the payload of a UDP or IP header is a tunnel, and of which kind.
import type { Layer } from '../../../../dataplane/index.ts'
import { fieldValue, type HeaderFields, hasValid, isIpHeader } from './frame.ts'

/** RFC 7348 §5. */
export const IANA_VXLAN_PORT = 4789
const GPE_PORT = 4790
/** RFC 8926 §3.3. */
const GENEVE_PORT = 6081

/** By IP protocol: IP in IP (RFC 2003, RFC 4213) and GRE. */
const IP_TUNNELS: Readonly<Record<string, Layer>> = { 4: 'ipv4', 41: 'ipv6', 47: 'gre' }

/** Returns the headers of the tunnel behind `carrier`, or `null`. `walk` reads the payload from a given header on. */
export function tunnelBehind<Group extends HeaderFields>(
  carrier: HeaderFields,
  walk: (first: Layer) => Group[],
): Group[] | null {
  if (carrier.layer === 'UDP') return udpTunnel(Number(fieldValue(carrier, 'destinationPort')), walk)
  const first = IP_TUNNELS[fieldValue(carrier, 'protocol') || fieldValue(carrier, 'nextHeader')]
  const isIntact = !isIpHeader(carrier) || hasValid(carrier, 'version')
  const isLaterFragment = Number(fieldValue(carrier, 'fragmentOffset')) > 0
  return first === undefined || !isIntact || isLaterFragment ? null : decoded(walk(first))
}

/** The port of a tunnel is configurable, so a payload on any port counts as a tunnel if its headers are valid. */
function udpTunnel<Group extends HeaderFields>(port: number, walk: (first: Layer) => Group[]): Group[] | null {
  const vxlan = walk('vxlan')
  const carriesFrame = vxlan[2] !== undefined && vxlan[2].layer !== 'payload'
  if (carriesFrame && hasValid(vxlan[0]!, 'flags', 'reserved1')) return vxlan
  // On another port than its own, only the packet inside tells these headers from other bytes.
  const gpe = walk('vxlan-gpe')
  const hasNextProtocol = gpe[0] !== undefined && Number(fieldValue(gpe[0], 'nextProtocol')) > 0
  if (begins(gpe, 'flags', 'vni') && (port === GPE_PORT || (hasNextProtocol && carriesIp(gpe)))) return gpe
  if (port === IANA_VXLAN_PORT) return decoded(vxlan)
  const geneve = walk('geneve')
  if (begins(geneve, 'version', 'vni') && (port === GENEVE_PORT || carriesIp(geneve))) return geneve
  // flannel's udp backend sends the IPv4 packet without a tunnel header.
  const bare = walk('ipv4')
  return begins(bare, 'version', 'headerWords', 'checksum', 'destination') ? bare : null
}

function begins([first]: readonly HeaderFields[], ...validFields: string[]): boolean {
  return first !== undefined && hasValid(first, ...validFields)
}

function carriesIp(groups: readonly HeaderFields[]): boolean {
  const ip = groups.find(isIpHeader)
  return ip !== undefined && hasValid(ip, 'version', 'destination', ip.layer === 'IPv4' ? 'checksum' : 'payloadLength')
}

/** Returns `null` if a snap length has left no field of the first header. */
function decoded<Group extends HeaderFields>(groups: Group[]): Group[] | null {
  return groups[0] === undefined || groups[0].layer === 'payload' ? null : groups
}
