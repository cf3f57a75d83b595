// What each header is for. The names are those of `FieldNote.layer`; code asks this table, and never takes a name apart.

/**
 * `cooked` and `nflog`: written by a capture program. `label`: steers a packet through a network, between its link header
 * and its IP header. `rest`: bytes that belong to no header.
 */
const LAYERS_BY_KIND = {
  cooked: ['Linux cooked', 'Linux cooked v2'],
  nflog: ['NFLOG'],
  tun: ['virtio-net'],
  link: ['Ethernet', 'VLAN'],
  label: ['MPLS', 'NSH'],
  arp: ['ARP'],
  ip: ['IPv4', 'IPv6'],
  'ip-extension': ['IPv6 hop-by-hop', 'IPv6 routing', 'IPv6 fragment', 'IPv6 destination', 'IPv6 extension', 'AH'],
  icmp: ['ICMP', 'ICMPv6'],
  transport: ['TCP', 'UDP'],
  tunnel: ['VXLAN', 'VXLAN-GPE', 'Geneve', 'GRE'],
  rest: ['payload', 'padding'],
}

type HeaderKind = keyof typeof LAYERS_BY_KIND

export function isOfKind(header: { readonly layer: string } | undefined, ...kinds: HeaderKind[]): boolean {
  return header !== undefined && kinds.some((kind) => LAYERS_BY_KIND[kind].includes(header.layer))
}
