// The question for `why` that follows the packets of a connection.
import { type Command, sh } from '../../base/remedy.ts'
import { withPort } from '../../base/text.ts'
import type { AssessedConnection } from './verdict.ts'

const IP_HEADER_BYTES = { ipv4: 20, ipv6: 40 }
/** With the timestamps that Linux sends. */
const TCP_HEADER_BYTES = 32
/** More data in one packet is a super-packet, whose segments have an unknown size. */
const MAX_SEGMENT_BYTES = 9000

interface WhyFlags {
  readonly tcp?: number
  readonly udp?: number
  readonly size?: number
}

interface Question extends WhyFlags {
  readonly from: string
  readonly to: string
  /** `ADDRESS:PORT` to which the packets were seen to go. */
  readonly endpoint?: string
}

export function questionFor(connection: AssessedConnection): Question {
  const { client, server, endpoint } = connection
  const question = { from: client.host, to: server.host, ...whyFlagsFor(connection) }
  return endpoint === null ? question : { ...question, endpoint: withPort(endpoint.host, endpoint.port) }
}

function whyFlagsFor(connection: AssessedConnection): WhyFlags {
  const { protocol, server, outcome } = connection
  const size = outcome === 'stalled-on-large-packets' ? lostPacketBytes(connection) : null
  const port = protocol === 'echo' ? {} : { [protocol === 'tcp' ? 'tcp' : 'udp']: Number(server.port) }
  return size === null ? port : { ...port, size }
}

/** Asks about the endpoint: other nodes do not translate the address of a Service for this client. */
export function whyCommandFor(connection: AssessedConnection, from = connection.client.host): Command {
  const server = connection.endpoint ?? connection.server
  const flags = Object.entries(whyFlagsFor({ ...connection, server })).flatMap(([name, value]) => [`--${name}`, value])
  return sh`flannelette why ${from} ${server.host} ${flags}`
}

function lostPacketBytes({ farthest, lastSeen = farthest, evidence, server }: AssessedConnection): number | null {
  const ipBytes = IP_HEADER_BYTES[server.host.includes(':') ? 'ipv6' : 'ipv4']
  if (evidence?.message.kind === 'echo') return ipBytes + (evidence.message.bytes ?? 0)
  if (lastSeen?.message.kind !== 'tcp' || lastSeen.message.payloadBytes > MAX_SEGMENT_BYTES) return null
  return ipBytes + TCP_HEADER_BYTES + lastSeen.message.payloadBytes
}
