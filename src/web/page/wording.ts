// The choices that several forms share.

export const PROTOCOL_OPTIONS = [
  ['icmp', 'ping (ICMP)'],
  ['tcp', 'TCP'],
  ['udp', 'UDP'],
] as const
