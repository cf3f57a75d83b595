// Sentences about what readers of a capture often misread.

import { ethernet } from '../../../dataplane/headers.ts'
import { VXLAN_PORT, wireguard } from '../../../dataplane/index.ts'
import {
  announcedLength,
  fieldValue,
  type Header,
  hasValid,
  isIpHeader,
  isOfKind,
  isTunnelHeader,
  marksFragment,
  omitsLength,
} from '../capture/dissect/frame.ts'
import type { Frame } from '../capture/values/layout.ts'
import { IANA_VXLAN_PORT } from '../capture/values/usual-layout.ts'
import type { PrintedPacket } from './tcpdump/read-text.ts'

const ETHERNET_MTU_BYTES = 1500

const PARTIAL_CHECKSUM =
  'A partial checksum is normal on the sending host and behind a veth, although tcpdump calls it bad. Behind a physical link it is a fault of checksum offload on the sender.'

export function hintsForText({ isPrintedAsOtv, badChecksums }: PrintedPacket): string[] {
  const causes = badChecksums.map(({ cause }) => cause)
  const hints = [
    isPrintedAsOtv && `What tcpdump calls OTV is VXLAN on port ${VXLAN_PORT}, and its "instance" is the VNI.`,
    causes.includes('offload') && `Checksums were left for the network card to complete. ${PARTIAL_CHECKSUM}`,
    causes.includes('unknown') &&
      'tcpdump calls checksums bad, which is normal on a sender with checksum offload. To tell that from a fault, capture with the tcpdump flags -nvv and paste the whole output.',
  ]
  return hints.filter((hint) => hint !== false)
}

export function hintsFor({ bytes, wireLength = 0 }: Frame, all: readonly Header[]): string[] {
  const headers = all.filter(({ side }) => side !== 'quoted')
  const ip = headers.find(isIpHeader)
  const hints = [
    wireLength > bytes.length &&
      `The capture kept ${bytes.length} of ${wireLength} bytes, so lengths and transport checksums are not checked.`,
    ...tunnelHints(headers),
    wireguardHint(bytes, headers),
    headers.some(({ fields }) => fields.some(({ partial }) => partial)) && PARTIAL_CHECKSUM,
    headers.some((header) => Number(fieldValue(header, 'fragmentOffset')) > 0) &&
      'A later fragment has no UDP or TCP header: if it is an outer fragment, the inner packet is not available. A filter by port misses it.',
    ip !== undefined &&
      hasValid(ip, 'version') &&
      announcedLength(ip) > ETHERNET_MTU_BYTES &&
      `More than ${ETHERNET_MTU_BYTES} bytes: a jumbo frame, or several packets that were captured before segmentation (GSO) or after coalescing (GRO).`,
    headers.some(omitsLength) &&
      'A length of 0 marks a packet that was captured before segmentation or after coalescing: BIG TCP above 64 KiB, or the offload of Windows. It is not on the wire like this, and its transport checksum is not checked.',
    headers.some((header) => isOfKind(header, 'nflog')) &&
      'NFLOG shows a packet as a rule of the firewall saw it, once for each rule that logs it. A later rule may drop it.',
    headers.some((header) => isOfKind(header, 'cooked')) &&
      'tcpdump -i any replaces the link header, and shows a packet once for each interface that it crosses.',
  ]
  return hints.filter((hint) => hint !== false)
}

function wireguardHint(bytes: Uint8Array, headers: readonly Header[]): string | false {
  const at = headers.findIndex(({ layer }) => layer === 'payload')
  const udp = headers[at - 1]
  if (udp?.layer !== 'UDP') return false
  const name = wireguard.messageName(bytes, headers[at]!.at, Number(fieldValue(udp, 'length')) - udp.length)
  if (name === null) return false
  return `The payload has the form of a WireGuard ${name}, which is encrypted. A capture on the WireGuard device (flannel-wg) shows the packets of pods.`
}

function tunnelHints(headers: readonly Header[]): (string | false)[] {
  const udp = headers.find(({ side, layer }) => side === 'outer' && layer === 'UDP')
  if (udp === undefined) return []
  const [outer, inner] = headers.filter(isIpHeader)
  const port = Number(fieldValue(udp, 'destinationPort'))
  const tunnel = headers[headers.indexOf(udp) + 1]!
  const isVxlan = tunnel.layer === 'VXLAN'
  if (!isVxlan && isTunnelHeader(tunnel))
    return [`${tunnel.layer} is the tunnel of another overlay: flannel neither sends nor accepts it.`]
  const isFragment = headers.some((header) => header.side === 'outer' && marksFragment(header))
  return [
    !isVxlan && "An IP packet directly inside UDP is the format of flannel's udp backend.",
    isVxlan &&
      port !== IANA_VXLAN_PORT &&
      (port === VXLAN_PORT
        ? `${port} is the VXLAN port of Linux; IANA's is ${IANA_VXLAN_PORT}. Older tcpdump prints OTV for it, and tshark needs -d udp.port==${port},vxlan.`
        : `The payload on port ${port} is valid VXLAN; tshark needs -d udp.port==${port},vxlan.`),
    Number(fieldValue(udp, 'checksum')) === 0 &&
      (outer?.layer === 'IPv6'
        ? 'An outer UDP checksum of zero is illegal over IPv6 unless the tunnel allows it (udp6zerocsumrx); flannelette does not.'
        : 'An outer UDP checksum of zero means that the sender computed none, which IPv4 allows.'),
    isFragment && 'An outer fragment: the rest of the inner packet is not available. Check the MTU of the underlay.',
    !isFragment &&
      inner !== undefined &&
      !omitsLength(inner) &&
      hasValid(inner, 'version', 'destination') &&
      lengthsText(outer!, udp, inner),
  ]
}

/** Explains why captures at different points show different lengths for one packet. */
function lengthsText(outer: Header, udp: Header, inner: Header): string {
  const end = inner.at + announcedLength(inner)
  const from = (at: number) => end - at
  return (
    `Length by capture point: ${from(inner.at - ethernet.HEADER_LEN)} bytes at pod and bridge, ${from(inner.at)} at the TUN, ` +
    `${from(udp.at + udp.length)} at the UDP socket, ${from(outer.at)} as outer IP packet, ` +
    `${from(outer.at - ethernet.HEADER_LEN)} at the underlay interface.`
  )
}
