// The question for `why` that follows the packets of a connection.
import { shellCommand } from '../../base/shell-command.ts'
import type { AssessedConnection } from './verdict.ts'

const IP_HEADER_BYTES = { ipv4: 20, ipv6: 40 }
/** With the timestamps that Linux sends. */
const TCP_HEADER_BYTES = 32
/** More data in one packet is a super-packet, whose segments have an unknown size. */
const MAX_SEGMENT_BYTES = 9000

/** Returns flags of `why`. */
export function whyFlagsFor(connection: AssessedConnection): { tcp?: number; udp?: number; size?: number } {
  const { protocol, server, outcome } = connection
  const size = outcome === 'stalled-on-large-packets' ? lostPacketBytes(connection) : null
  const port = protocol === 'echo' ? {} : { [protocol === 'tcp' ? 'tcp' : 'udp']: Number(server.port) }
  return size === null ? port : { ...port, size }
}

export function whyCommandFor(connection: AssessedConnection): string {
  const flags = Object.entries(whyFlagsFor(connection)).flatMap(([name, value]) => [`--${name}`, value])
  return shellCommand('flannelette', 'why', connection.client.host, connection.server.host, ...flags)
}

function lostPacketBytes({ lastSeen, evidence, server }: AssessedConnection): number | null {
  const ipBytes = IP_HEADER_BYTES[server.host.includes(':') ? 'ipv6' : 'ipv4']
  if (evidence?.message.kind === 'echo') return ipBytes + (evidence.message.bytes ?? 0)
  if (lastSeen?.message.kind !== 'tcp' || lastSeen.message.payloadBytes > MAX_SEGMENT_BYTES) return null
  return ipBytes + TCP_HEADER_BYTES + lastSeen.message.payloadBytes
}
