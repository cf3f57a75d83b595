// Tells from the first bytes of a UDP payload whether it can be a tunnel. The port of a tunnel is configurable.
import { ipv4, link, udp, vxlan } from '../../../../dataplane/headers.ts'
import { VXLAN_PORT } from '../../../../dataplane/index.ts'
import { hasValidSum } from './checksums.ts'

/** RFC 7348 §5. */
export const IANA_VXLAN_PORT = 4789
export const GPE_PORT = 4790
/** RFC 8926 §3.3. */
export const GENEVE_PORT = 6081
const UDP_BACKEND_PORT = 8285

/** `other-tunnel`: only a dissection can tell. `ipv4`: a packet without a tunnel header, as flannel's udp backend sends it. */
export type UdpPayload = 'data' | 'vxlan' | 'ipv4' | 'other-tunnel'

/** The UDP header at `udpAt` is whole, and the captured payload ends at `end`. */
export function udpPayloadAt(view: DataView, udpAt: number, end: number): UdpPayload {
  const at = udpAt + udp.HEADER_LEN
  const port = udp.getDestinationPort(view, udpAt)
  const holdsHeader = end - at >= vxlan.HEADER_LEN
  if (holdsHeader && vxlan.getWord0(view, at) === vxlan.WORD0) return 'vxlan'
  if (port === VXLAN_PORT || port === IANA_VXLAN_PORT) return 'other-tunnel'
  if (carriesIpv4(view, udpAt, end)) return 'ipv4'
  if (port === GPE_PORT || port === GENEVE_PORT) return 'other-tunnel'
  return holdsHeader && link.resemblesGpeOrGeneve(view, at) ? 'other-tunnel' : 'data'
}

/** DNS and QUIC often begin like IPv4, and in a large capture some of them also have its checksum by chance. */
function carriesIpv4(view: DataView, udpAt: number, end: number): boolean {
  const at = udpAt + udp.HEADER_LEN
  if (end - at < ipv4.HEADER_LEN || ipv4.getVersion(view, at) !== 4) return false
  const headerBytes = ipv4.getHeaderBytes(view, at)
  const packetBytes = ipv4.getTotalLength(view, at)
  if (headerBytes < ipv4.HEADER_LEN || headerBytes > Math.min(packetBytes, end - at)) return false
  if (!hasValidSum(view, at, at + headerBytes)) return false
  if (udp.getDestinationPort(view, udpAt) === UDP_BACKEND_PORT) return true
  const payloadBytes = udp.getLength(view, udpAt) - udp.HEADER_LEN
  const mayBeginBatch = packetBytes < payloadBytes && headerBytes === ipv4.HEADER_LEN
  return packetBytes === payloadBytes || mayBeginBatch
}
