// The names of TCP's flags and of ICMP's messages.

/** From the least significant bit on (RFC 9293 §3.1). */
const TCP_FLAGS = ['FIN', 'SYN', 'RST', 'PSH', 'ACK', 'URG', 'ECE', 'CWR']
const FLAG_NAMES = Array.from({ length: 256 }, (_, bits) => TCP_FLAGS.filter((_name, bit) => (bits >> bit) & 1))

/** By type, or type and code (RFC 792, RFC 4443, RFC 4861). */
const ICMP_NAMES: Readonly<Record<string, string>> = {
  'ICMP 0': 'echo reply',
  'ICMP 3': 'destination unreachable',
  'ICMP 3 0': 'network unreachable',
  'ICMP 3 1': 'host unreachable',
  'ICMP 3 3': 'port unreachable',
  'ICMP 3 4': 'fragmentation needed',
  'ICMP 5': 'redirect',
  'ICMP 8': 'echo request',
  'ICMP 11': 'time exceeded',
  'ICMPv6 1': 'destination unreachable',
  'ICMPv6 1 4': 'port unreachable',
  'ICMPv6 2': 'packet too big',
  'ICMPv6 3': 'time exceeded',
  'ICMPv6 128': 'echo request',
  'ICMPv6 129': 'echo reply',
  'ICMPv6 133': 'router solicitation',
  'ICMPv6 134': 'router advertisement',
  'ICMPv6 135': 'neighbour solicitation',
  'ICMPv6 136': 'neighbour advertisement',
  'ICMPv6 143': 'multicast listener report',
}

/** `fragmentation needed`, `type 13 code 0`; `protocol` is `ICMP` or `ICMPv6`. */
export function icmpName(protocol: string, type: number | string, code: number | string): string {
  return ICMP_NAMES[`${protocol} ${type} ${code}`] ?? ICMP_NAMES[`${protocol} ${type}`] ?? `type ${type} code ${code}`
}

/** `ICMP fragmentation needed`; `null` stands for a truncated field. */
export function icmpTitle(protocol: string, type: number | null, code: number | null): string {
  return `${protocol} ${icmpName(protocol, type ?? '?', code ?? '?')}`
}

export function tcpFlagNames(bits: number): readonly string[] {
  return FLAG_NAMES[bits & 0xff]!
}
