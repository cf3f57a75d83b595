// Decides whether the payload of a UDP or IP header is a tunnel, and of which kind.

import { udp } from '../../../../dataplane/headers.ts'
import type { Layer } from '../../../../dataplane/index.ts'
import { GENEVE_PORT, GPE_PORT, IANA_VXLAN_PORT, udpPayloadAt } from '../values/udp-payload.ts'
import { fieldValue, type HeaderFields, hasValid, isIpHeader } from './frame.ts'

/** By IP protocol: IP in IP (RFC 2003, RFC 4213) and GRE. */
const IP_TUNNELS: Readonly<Record<string, Layer>> = { 4: 'ipv4', 41: 'ipv6', 47: 'gre' }

/** Returns the headers of the tunnel behind `carrier`, or `null`. `view` ends with the payload, and `walk` reads that from a given header on. */
export function tunnelBehind<Group extends HeaderFields>(
  view: DataView,
  carrier: HeaderFields & { readonly at: number },
  walk: (first: Layer) => Group[],
): Group[] | null {
  if (carrier.layer === 'UDP') return udpTunnel(view, carrier.at, walk)
  const first = IP_TUNNELS[fieldValue(carrier, 'protocol') || fieldValue(carrier, 'nextHeader')]
  const isIntact = !isIpHeader(carrier) || hasValid(carrier, 'version')
  const isLaterFragment = Number(fieldValue(carrier, 'fragmentOffset')) > 0
  return first === undefined || !isIntact || isLaterFragment ? null : decoded(walk(first))
}

/** The port of a tunnel is configurable, so a payload on any port counts as a tunnel if its headers are valid. */
function udpTunnel<Group extends HeaderFields>(
  view: DataView,
  udpAt: number,
  walk: (first: Layer) => Group[],
): Group[] | null {
  const payload = udpPayloadAt(view, udpAt, view.byteLength)
  if (payload === 'data') return null
  if (payload === 'ipv4') return walk('ipv4')
  const port = udp.getDestinationPort(view, udpAt)
  const vxlan = walk('vxlan')
  const carriesFrame = vxlan[2] !== undefined && vxlan[2].layer !== 'payload'
  if (carriesFrame && hasValid(vxlan[0]!, 'flags', 'reserved1')) return vxlan
  // On another port than its own, only the packet inside tells these headers from other bytes.
  const gpe = walk('vxlan-gpe')
  const hasNextProtocol = gpe[0] !== undefined && Number(fieldValue(gpe[0], 'nextProtocol')) > 0
  if (begins(gpe, 'flags', 'vni') && (port === GPE_PORT || (hasNextProtocol && carriesIp(gpe)))) return gpe
  if (port === IANA_VXLAN_PORT) return decoded(vxlan)
  const geneve = walk('geneve')
  return begins(geneve, 'version', 'vni') && (port === GENEVE_PORT || carriesIp(geneve)) ? geneve : null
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
