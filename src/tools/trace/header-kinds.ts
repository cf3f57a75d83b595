// What each header is for. The names are those of `FieldNote.layer`; code asks this table, and never takes a name apart.

/**
 * `cooked` and `nflog`: written by a capture program. `label`: steers a packet through a network, between its link header
 * and its IP header. `rest`: bytes that belong to no header.
 */
type HeaderKind =
  | 'cooked'
  | 'nflog'
  | 'tun'
  | 'link'
  | 'label'
  | 'arp'
  | 'ip'
  | 'ip-extension'
  | 'icmp'
  | 'transport'
  | 'tunnel'
  | 'rest'

const KINDS: Readonly<Record<string, HeaderKind>> = {
  'Linux cooked': 'cooked',
  'Linux cooked v2': 'cooked',
  NFLOG: 'nflog',
  'virtio-net': 'tun',
  Ethernet: 'link',
  VLAN: 'link',
  MPLS: 'label',
  NSH: 'label',
  ARP: 'arp',
  IPv4: 'ip',
  IPv6: 'ip',
  'IPv6 hop-by-hop': 'ip-extension',
  'IPv6 routing': 'ip-extension',
  'IPv6 fragment': 'ip-extension',
  'IPv6 destination': 'ip-extension',
  'IPv6 extension': 'ip-extension',
  AH: 'ip-extension',
  ICMP: 'icmp',
  ICMPv6: 'icmp',
  TCP: 'transport',
  UDP: 'transport',
  VXLAN: 'tunnel',
  'VXLAN-GPE': 'tunnel',
  Geneve: 'tunnel',
  GRE: 'tunnel',
  payload: 'rest',
  padding: 'rest',
}

/** Returns whether the header exists and is of one of these kinds. */
export function isOfKind(header: { readonly layer: string } | undefined, ...kinds: HeaderKind[]): boolean {
  return header !== undefined && kinds.includes(KINDS[header.layer]!)
}
