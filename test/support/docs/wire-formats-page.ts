// Generates docs/wire-formats.md from the field tables.
import { isDeepStrictEqual } from 'node:util'
import * as arp from '../../../dataplane/wire/arp.ts'
import * as ethernet from '../../../dataplane/wire/ethernet.ts'
import type { Field } from '../../../dataplane/wire/field.ts'
import * as icmpv4 from '../../../dataplane/wire/icmpv4.ts'
import * as icmpv6 from '../../../dataplane/wire/icmpv6.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as ipv6 from '../../../dataplane/wire/ipv6.ts'
import * as extension from '../../../dataplane/wire/ipv6-extension.ts'
import * as fragment from '../../../dataplane/wire/ipv6-fragment.ts'
import * as link from '../../../dataplane/wire/link-headers.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import * as udp from '../../../dataplane/wire/udp.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import * as vxlan from '../../../dataplane/wire/vxlan.ts'
import * as wireguard from '../../../dataplane/wire/wireguard.ts'

interface Section {
  readonly title: string
  readonly file: string
  readonly source: string
  readonly fields: readonly Field[]
  /** The section whose first fields this header shares; they are not listed again. */
  readonly variantOf?: string
  readonly note?: string
}

const OPTIONS = 'Options may follow, up to 40 bytes; `dataplane/wire/options.ts` decodes them.'
const ICMP = { file: 'icmpv4.ts', source: 'RFC 792' }
const ICMPV6 = { file: 'icmpv6.ts', source: 'RFC 4443' }
const EXTENSIONS =
  'Extension headers may follow, each with the type of the next; `walkExtensions` in `dataplane/wire/ipv6-extension.ts` reads up to 8.'
const EXTENSION = { file: 'ipv6-extension.ts', source: 'RFC 8200' }

const SECTIONS: readonly Section[] = [
  { title: 'Ethernet', file: 'ethernet.ts', source: 'IEEE 802.3', fields: ethernet.FIELDS },
  { title: 'IPv4', file: 'ipv4.ts', source: 'RFC 791, 2474, 3168', fields: ipv4.FIELDS, note: OPTIONS },
  { title: 'IPv6', file: 'ipv6.ts', source: 'RFC 8200, 2474, 3168, 6437', fields: ipv6.FIELDS, note: EXTENSIONS },
  {
    title: 'IPv6 extension header',
    ...EXTENSION,
    fields: extension.FIELDS,
    note: 'Hop-by-hop and destination options: 6 bytes of options follow, or 6 and a multiple of 8.',
  },
  { title: 'IPv6 routing header', ...EXTENSION, fields: extension.ROUTING_FIELDS },
  { title: 'IPv6 fragment header', file: 'ipv6-fragment.ts', source: 'RFC 8200', fields: fragment.FIELDS },
  { title: 'AH', file: 'ipv6-extension.ts', source: 'RFC 4302', fields: extension.AUTHENTICATION_FIELDS },
  { title: 'UDP', file: 'udp.ts', source: 'RFC 768', fields: udp.FIELDS },
  { title: 'VXLAN', file: 'vxlan.ts', source: 'RFC 7348', fields: vxlan.FIELDS },
  { title: 'TCP', file: 'tcp.ts', source: 'RFC 9293, 3168, 9768', fields: tcp.FIELDS, note: OPTIONS },
  { title: 'ICMP', ...ICMP, fields: icmpv4.FIELDS },
  { title: 'ICMP echo', variantOf: 'ICMP', ...ICMP, fields: icmpv4.ECHO_FIELDS },
  { title: 'ICMP too big', variantOf: 'ICMP', file: 'icmpv4.ts', source: 'RFC 1191', fields: icmpv4.TOO_BIG_FIELDS },
  { title: 'ICMPv6', ...ICMPV6, fields: icmpv6.FIELDS },
  { title: 'ICMPv6 echo', variantOf: 'ICMPv6', ...ICMPV6, fields: icmpv6.ECHO_FIELDS },
  { title: 'ICMPv6 too big', variantOf: 'ICMPv6', ...ICMPV6, fields: icmpv6.TOO_BIG_FIELDS },
  {
    title: 'Neighbour solicitation and advertisement',
    variantOf: 'ICMPv6',
    file: 'icmpv6.ts',
    source: 'RFC 4861',
    fields: icmpv6.NEIGHBOUR_FIELDS,
  },
  { title: 'ARP', file: 'arp.ts', source: 'RFC 826', fields: arp.FIELDS },
  {
    title: 'virtio-net header',
    file: 'virtio-net.ts',
    source: 'linux/virtio_net.h, VIRTIO 1.2',
    fields: virtioNet.FIELDS,
    note: 'Between the kernel and the daemon, before each packet of the TUN; never on the underlay. Numbers of two bytes are little-endian.',
  },
  { title: 'WireGuard', file: 'wireguard.ts', source: 'its whitepaper, section 5.4', fields: wireguard.FIELDS },
  { title: 'VLAN tag', file: 'link-headers.ts', source: 'IEEE 802.1Q', fields: link.VLAN_FIELDS },
  { title: 'Linux cooked capture', file: 'link-headers.ts', source: 'pcap/sll.h', fields: link.SLL_FIELDS },
  { title: 'Linux cooked capture v2', file: 'link-headers.ts', source: 'pcap/sll.h', fields: link.SLL2_FIELDS },
]

const cell = (text: string) => text.replaceAll('|', '\\|')

function bitsInWords({ bit, bits }: Field): string {
  const first = Math.floor(bit / 8)
  const last = Math.floor((bit + bits - 1) / 8)
  const bytes = first === last ? String(first) : `${first}–${last}`
  return bit % 8 === 0 && bits % 8 === 0 ? bytes : `${bytes}, bit ${bit % 8}`
}

function sectionText({ title, file, source, fields, variantOf, note }: Section): string {
  const shared = SECTIONS.find((section) => section.title === variantOf)?.fields ?? []
  const own = fields.filter((field) => !shared.some((other) => isDeepStrictEqual(other, field)))
  const rows = own.map(
    (field) => `| ${bitsInWords(field)} | ${field.bits} | \`${field.name}\` | ${cell(field.about)} |`,
  )
  const table = ['| byte | bits | field | meaning |', '|---|---|---|---|', ...rows].join('\n')
  const start = variantOf === undefined ? '' : ` It begins as ${variantOf} does.`
  const parts = [`## ${title}`, `\`dataplane/wire/${file}\`, after ${source}.${start}`, table]
  return (note === undefined ? parts : [...parts, note]).join('\n\n')
}

/** The tunnel's overhead, from the lengths of the headers. */
function overheadText(): string {
  const headers = [
    ['outer IPv4', ipv4.HEADER_LEN],
    ['outer UDP', udp.HEADER_LEN],
    ['VXLAN', vxlan.HEADER_LEN],
    ['inner Ethernet', ethernet.HEADER_LEN],
  ] as const
  const total = headers.reduce((sum, [, bytes]) => sum + bytes, 0)
  const parts = headers.map(([name, bytes]) => `${name} ${bytes}`).join(' + ')
  return [
    '## Tunnel overhead',
    `In front of every inner packet: ${parts} = **${total} bytes**. An underlay with MTU 1500 carries inner packets of up to ${1500 - total} bytes.`,
    `With \`ipip\` (RFC 2003) only an outer IPv4 header of **${ipv4.HEADER_LEN} bytes** with protocol ${ipv4.PROTOCOL_IPIP} precedes the inner packet. It has the TTL, DF and ECN of the inner header, with CE turned into ECT(0), and DSCP 0.`,
  ].join('\n\n')
}

/** The whole page. */
export function wireFormatsPage(): string {
  const introduction = [
    'Generated from the field tables in `dataplane/wire/` by `npm run vitest -- run test/wire-formats-page.test.ts -u`. Do not edit this page.',
    'Bytes are counted from the beginning of the header, bits from the most significant bit of the byte.',
    'The [packet walk](packet-walk.md#one-ping) shows these fields in a captured frame.',
  ].join('\n')
  const parts = ['# Wire formats', introduction, overheadText(), ...SECTIONS.map(sectionText)]
  return `${parts.join('\n\n')}\n`
}
