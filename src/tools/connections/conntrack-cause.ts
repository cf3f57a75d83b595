// Compares a failed connection with its entry in conntrack. Rules decide only about the first packet of a connection, so
// `why` cannot find these causes.
import { familyOf } from '../../base/ip-family.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { pluralize, withPort } from '../../base/text.ts'
import type { ConntrackEntry } from '../../host/conntrack.ts'
import { listEndpoints } from '../why/endpoints.ts'
import type { AssessedConnection } from './verdict.ts'

/** Takes options of `conntrack -L`. Resolves with `null` if the table cannot be read. */
export type ListEntries = (filter: readonly string[]) => Promise<ConntrackEntry[] | null>

export interface ConntrackCause {
  readonly isCertain: boolean
  readonly text: string
  readonly remedy: string
  /** The remedy names the port of this connection. */
  readonly isOfOneEntry?: true
}

/** The kernel forgets a connection 10 s after its reset (nf_conntrack_tcp_timeout_close). */
const MAX_ENTRY_AGE_MS = 8000
/** The start of Linux's default ip_local_port_range, from which stateless firewalls often admit responses. */
const FIRST_HIGH_PORT = 32_768

export function clientPortOf({ clientPort, client }: AssessedConnection): string | null {
  return clientPort ?? client.port
}

function serverOptions({ protocol, server }: AssessedConnection): string[] {
  const family = familyOf(server.host) === 'ipv6' ? ['-f', 'ipv6'] : []
  return [...family, '-p', protocol === 'tcp' ? 'tcp' : 'udp', '-d', server.host, '--dport', server.port!]
}

/** @param targets the endpoints among which the rules of the client's node choose now */
export async function translationCause(
  connection: AssessedConnection,
  targets: readonly string[],
  list: ListEntries,
): Promise<ConntrackCause | null> {
  const { client, server, endpoint, data } = connection
  const port = clientPortOf(connection)
  if (port === null || targets.length === 0) return null
  const options = [...serverOptions(connection), '-s', client.host, '--sport', port]
  const entries = await list(options)
  const entry = entries?.[0]
  const service = withPort(server.host, server.port)
  const isRecent = Date.now() - (data?.lastMs ?? 0) < MAX_ENTRY_AGE_MS
  // An entry without a reply was made anew, in the middle of the connection.
  if (data?.isEstablished && isRecent && entries !== null && !entry?.hasReply) {
    return {
      isCertain: true,
      text: `conntrack has lost the entry that translated this connection to ${service}`,
      remedy:
        'let the client reconnect. Entries go when they are flushed, when the table is full, or after an idle time, which keepalives prevent: sysctl net.netfilter.nf_conntrack_tcp_timeout_established',
    }
  }
  const seen = endpoint && withPort(endpoint.host, endpoint.port)
  const actual = entry ? withPort(entry.reply.source, entry.reply.sourcePort) : seen
  if (actual === null || targets.includes(actual)) return null
  const now = `the rules now choose ${listEndpoints(targets)}`
  if (entries?.length === 0 || connection.outcome === 'reset') {
    const text = `this connection to ${service} went to ${actual}, but ${now}`
    return { isCertain: true, text, remedy: 'let the client connect again' }
  }
  const effect = actual === service ? `leaves ${service} untranslated` : `still sends ${service} to ${actual}`
  return {
    isCertain: true,
    text: `a stale entry of conntrack ${effect} for the client's port ${port}, although ${now}`,
    remedy: `delete that entry: ${shellCommand('conntrack', '-D', ...options)}`,
    isOfOneEntry: true,
  }
}

/** Finds that a server outside responds only to the connections that masquerading has given a high port. */
export async function lowPortCause(connection: AssessedConnection, list: ListEntries): Promise<ConntrackCause | null> {
  const port = clientPortOf(connection)
  if (port === null || connection.fault !== 'unanswered') return null
  const entries = (await list([...serverOptions(connection), '--src-nat'])) ?? []
  const isLow = ({ reply }: ConntrackEntry) => Number(reply.destinationPort) < FIRST_HIGH_PORT
  const own = entries.find(({ original }) => original.source === connection.client.host && original.sourcePort === port)
  // A port that the client has chosen stays low without the randomisation too.
  if (own === undefined || !isLow(own) || own.reply.destinationPort === port) return null
  const low = entries.filter(isLow)
  const high = entries.filter((entry) => !isLow(entry))
  const answered = high.filter(({ hasReply }) => hasReply).length
  if (low.some(({ hasReply }) => hasReply) || 2 * answered <= high.length) return null
  const counts = `no response to ${pluralize(low.length, 'connection')} with a lower port, and ${answered} of ${high.length} others work`
  return {
    isCertain: false,
    text: `masquerading chooses random ports, and a firewall outside admits responses only to those from ${FIRST_HIGH_PORT}: ${counts}`,
    remedy: 'start the daemon with --ip-masq-fully-random-disable, or let that firewall admit the ports from 1024',
  }
}
