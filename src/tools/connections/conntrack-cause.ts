// Compares a failed connection with its entry in conntrack. Rules decide only about the first packet of a connection, so
// `why` cannot find these causes.

import { familyOf } from '../../base/ip-family.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { withPort } from '../../base/text.ts'
import { inNamespace } from '../../host/command.ts'
import { type ConntrackEntry, listConntrack } from '../../host/conntrack.ts'
import { listEndpoints } from '../why/verdict.ts'
import type { ReadableNode } from './capture-scope.ts'
import type { PacketEnd } from './observation.ts'
import { type AssessedConnection, type Cause, isFailure, isProblem } from './verdict.ts'

/** The kernel forgets a connection 10 s after its reset (nf_conntrack_tcp_timeout_close). */
const MAX_ENTRY_AGE_MS = 8000

interface Tracking {
  readonly where: string
  /** `undefined` if there is none; `null` if conntrack was not read. */
  readonly entry: ConntrackEntry | undefined | null
  /** Where the packets go after NAT, by the entry or else by the capture. */
  readonly endpoint: PacketEnd | null
  /** The firewall takes the packets for those of an established connection. */
  readonly isOpen: boolean
}

function towards({ protocol, server }: AssessedConnection, side = 'orig'): string[] {
  const family = familyOf(server.host) === 'ipv6' ? ['-f', 'ipv6'] : []
  const [address, port] = side === 'orig' ? ['-d', '--dport'] : ['--reply-dst', '--reply-port-dst']
  return [...family, '-p', protocol === 'tcp' ? 'tcp' : 'udp', address, server.host, port, server.port!]
}

/** Never rejects: without conntrack(8), the packets and the rules remain. */
export async function readTracking(
  connection: AssessedConnection,
  node: ReadableNode,
  list = listConntrack,
): Promise<Tracking> {
  const { client, clientPort = client.port, data } = connection
  const find = (side: string) => {
    const filter = [...towards(connection, side), `--${side}-src`, client.host, `--${side}-port-src`, clientPort!]
    return list(inNamespace(node.namespace, []), filter).then(
      ([first]) => first,
      () => null,
    )
  }
  const entry = clientPort === null ? null : await find('orig')
  // If the capture began late, it may have taken the server for the client.
  const isReversed = entry === undefined && data?.isEstablished !== false && Boolean(await find('reply'))
  const isTracked = entry === null ? data !== null : isReversed || entry?.hasReply === true
  return {
    where: `on ${node.name}`,
    entry: isReversed ? null : entry,
    endpoint: entry ? { host: entry.reply.source, port: entry.reply.sourcePort } : connection.endpoint,
    isOpen: isTracked && data?.isEstablished !== false && connection.protocol !== 'dns',
  }
}

/** @param isTranslated whether the rules of the node change the source or the destination of such a connection */
export function lostEntryCause(
  { server, data }: AssessedConnection,
  { where, entry }: Tracking,
  isTranslated: boolean,
): Cause | null {
  const isRecent = Date.now() - (data?.lastMs ?? 0) < MAX_ENTRY_AGE_MS
  // An entry without a reply was made anew, in the middle of the connection.
  if (!isTranslated || !data?.isEstablished || !isRecent || entry === null || entry?.hasReply) return null
  return {
    isCertain: true,
    where,
    text: `conntrack has lost the entry that translated this connection to ${withPort(server.host, server.port)}`,
    remedy: steps(
      'Reconnect the client.',
      'The kernel removes a conntrack entry when the table is flushed or full, or when the connection is idle for too long.',
      step(
        'TCP keepalives prevent the idle timeout. Check how long it is.',
        sh`sysctl net.netfilter.nf_conntrack_tcp_timeout_established`,
      ),
    ),
  }
}

/**
 * @param targets the endpoints among which the rules of the node are certain to choose now
 * @param found the cause on the way to the old endpoint
 */
export function staleEntryCause(
  connection: AssessedConnection,
  { where, entry, endpoint }: Tracking,
  targets: readonly string[],
  found: Cause | null,
): Cause | null {
  const { server, outcome, data } = connection
  const hasArrived = isProblem(connection) && !isFailure(connection)
  if (endpoint?.port == null || targets.length === 0 || hasArrived) return null
  const service = withPort(server.host, server.port)
  const actual = withPort(endpoint.host, endpoint.port)
  if (targets.includes(actual)) return null
  // A server may well finish its TCP connections after it has left its Service.
  const isCertain = isFailure(connection) && (data?.isEstablished !== true || found?.lacksServer === true)
  const cause = { isCertain, where }
  const now = `the rules now choose ${listEndpoints(targets)}`
  if (entry === undefined || outcome === 'reset') {
    const text = `this connection to ${service} went to ${actual}, but ${now}`
    return { ...cause, text, remedy: 'Reconnect the client.' }
  }
  const effect = actual === service ? `leaves ${service} untranslated` : `still sends ${service} to ${actual}`
  const stale = [...towards(connection), '--reply-src', endpoint.host, '--reply-port-src', endpoint.port]
  const remedy = step('Delete the stale entries.', sh`conntrack -D ${stale}`)
  return { ...cause, text: `a stale conntrack entry ${effect}, although ${now}`, remedy }
}
