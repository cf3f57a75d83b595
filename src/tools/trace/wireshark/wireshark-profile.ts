// What Wireshark needs to show a trace well: the tunnel's ports, the names in the file, columns and colours.

import type { TunnelName } from '../../../../dataplane/index.ts'
import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { BACKENDS } from '../../../config/backend-rows.ts'
import type { TracedNode } from '../packet-trace.ts'

type TunnelPort = Pick<TracedNode, 'encapsulation' | 'port'>

/** IANA's port for VXLAN, and the defaults of the backends. */
const USUAL_PORTS: readonly TunnelPort[] = [
  { encapsulation: 'vxlan', port: 4789 },
  ...Object.values(BACKENDS).flatMap(({ engine, defaultPort }) =>
    engine === null || defaultPort === null ? [] : [{ encapsulation: engine, port: defaultPort }],
  ),
]

/** Wireshark decodes IP in IP by itself. */
const DISSECTORS: Readonly<Record<TunnelName, { readonly name: string; readonly title: string } | null>> = {
  vxlan: { name: 'vxlan', title: 'VXLAN' },
  udp: { name: 'ip', title: 'IPv4' },
  ipip: null,
}
/** IANA assigned Linux's VXLAN port to OTV. */
const OTV_PORT = 8472

/** Title, format, and width in pixels. */
const COLUMNS = [
  ['No.', '%m', 60],
  ['Time', '%t', 110],
  ['Interface', '%Cus:frame.interface_name:0:R', 190],
  ['Source', '%s', 120],
  ['Destination', '%d', 120],
  ['Protocol', '%p', 65],
  ['Length', '%L', 55],
  ['VNI', '%Cus:vxlan.vni:0:R', 40],
  ['Packet ID', '%Cus:frame.packet_id:0:R', 95],
  ['Verdict', '%Cus:frame.comment:1:R', 420],
  ['Info', '%i', 600],
] as const

/** Name, text in the comment, and background as RGB, under black text. The first match applies. */
const COLOURS = [
  ['Dropped', 'verdict=dropped', [255, 170, 150]],
  ['Lost on the underlay', 'verdict=lost', [255, 220, 120]],
  ['Trace incomplete', 'verdict=incomplete', [220, 220, 220]],
  ['Overlay', 'step=tun-', [255, 255, 255]],
  ['Underlay', 'step=', [215, 235, 255]],
] as const

function overUdp(tunnels: readonly TunnelPort[]) {
  return tunnels.flatMap(({ encapsulation, port }) => {
    const dissector = DISSECTORS[encapsulation]
    return dissector === null ? [] : [{ dissector, port }]
  })
}

/** Returns the text of each file of a profile, by its name. The usual ports are decoded beside those of `tunnels`. */
export function profileFiles(tunnels: readonly TunnelPort[]): Record<string, string> {
  const byPort = new Map(overUdp([...USUAL_PORTS, ...tunnels]).map(({ port, dissector }) => [port, dissector]))
  const ports = [...byPort].map(([port, { title }]) => `decode_as_entry: udp.port,${port},(none),${title}`)
  const widths = COLUMNS.map(([, format, pixels]) => `"${format}", ${pixels}`)
  const columns = COLUMNS.map(([title, format]) => `"${title}", "${format}"`)
  const preferences = [
    '# Names come from the file, never from DNS.',
    'nameres.network_name: TRUE',
    'nameres.use_external_name_resolver: FALSE',
    '# A segment appears at each capture point, which would count as a retransmission.',
    'tcp.analyze_sequence_numbers: FALSE',
    'tcp.desegment_tcp_streams: FALSE',
    `gui.column.format: ${columns.join(', ')}`,
  ]
  const colours = COLOURS.map(
    ([name, text, rgb]) =>
      `@${name}@frame.comment contains "${text}"@[${rgb.map((byte) => byte * 0x101).join()}][0,0,0]`,
  )
  const text = (lines: readonly string[]) => `${lines.join('\n')}\n`
  return {
    preferences: text(preferences),
    decode_as_entries: text(ports),
    colorfilters: text(colours),
    recent: text([`column.width: ${widths.join(', ')}`]),
  }
}

/**
 * Returns the command that finds retransmissions. Wireshark would take the copies of a segment for such, so the
 * first tshark keeps one copy: that of the first TUN. `peers` are the names of the traced nodes.
 */
export function tcpAnalysisHint(peers: readonly string[], file: string): Remedy {
  const fromTraced = peers.length < 2 ? '' : `(?!write.* peer=(${peers.join('|')})( |$))`
  const filter = `frame.comment matches "^step=tun-${fromTraced}"`
  return step(
    'To find TCP retransmissions, use this filter.',
    sh`tshark -r ${file} -Y ${filter} -w - | tshark -r - -Y tcp.analysis.flags`,
  )
}

/** Returns advice on how to read the file without the profile. */
export function decodeHint(tunnels: readonly TunnelPort[], file: string): Remedy {
  const rules = new Set(overUdp(tunnels).map(({ port, dissector }) => `udp.port==${port},${dissector.name}`))
  const options = [...rules].flatMap((rule) => ['-d', rule])

  const isOtv = tunnels.some(({ port }) => port === OTV_PORT)
  return steps(
    step('Decode the tunnel with tshark.', sh`tshark ${options} -r ${file}`),
    isOtv && `tcpdump may print VXLAN on port ${OTV_PORT} as OTV, and the VNI as its instance.`,
  )
}
