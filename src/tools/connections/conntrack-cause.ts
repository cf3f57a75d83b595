// Compares a failed connection with its entry in conntrack. Rules decide only about the first packet of a connection, so
// `why` cannot find these causes.

import { familyOf } from '../../base/ip-family.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { withPort } from '../../base/text.ts'
import { inNamespace } from '../../host/command.ts'
import { listConntrack } from '../../host/conntrack.ts'
import { listEndpoints } from '../why/verdict.ts'
import type { ReadableNode } from './capture-scope.ts'
import type { AssessedConnection, Cause } from './verdict.ts'

/** The kernel forgets a connection 10 s after its reset (nf_conntrack_tcp_timeout_close). */
const MAX_ENTRY_AGE_MS = 8000

/** @param targets the endpoints among which the rules of the node are certain to choose now */
export async function translationCause(
  { protocol, client, clientPort = client.port, server, endpoint, data, outcome }: AssessedConnection,
  targets: readonly string[],
  node: ReadableNode,
  list = listConntrack,
): Promise<Cause | null> {
  if (clientPort === null || targets.length === 0) return null
  const family = familyOf(server.host) === 'ipv6' ? ['-f', 'ipv6'] : []
  const toService = [...family, '-p', protocol === 'tcp' ? 'tcp' : 'udp', '-d', server.host, '--dport', server.port!]
  const filter = [...toService, '-s', client.host, '--sport', clientPort]
  // Without conntrack(8), the packets and the rules remain.
  const entries = await list(inNamespace(node.namespace, []), filter).catch(() => null)
  const entry = entries?.[0]
  const service = withPort(server.host, server.port)
  const cause = { isCertain: true, where: `on ${node.name}` }
  const isRecent = Date.now() - (data?.lastMs ?? 0) < MAX_ENTRY_AGE_MS
  // An entry without a reply was made anew, in the middle of the connection.
  if (data?.isEstablished && isRecent && entries !== null && !entry?.hasReply) {
    return {
      ...cause,
      text: `conntrack has lost the entry that translated this connection to ${service}`,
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
  const used = entry ? { host: entry.reply.source, port: entry.reply.sourcePort } : endpoint
  if (used === null) return null
  const actual = withPort(used.host, used.port)
  if (targets.includes(actual)) return null
  const now = `the rules now choose ${listEndpoints(targets)}`
  if (entries?.length === 0 || outcome === 'reset') {
    const text = `this connection to ${service} went to ${actual}, but ${now}`
    return { ...cause, text, remedy: 'Reconnect the client.' }
  }
  const effect = actual === service ? `leaves ${service} untranslated` : `still sends ${service} to ${actual}`
  const stale = [...toService, '--reply-src', used.host, '--reply-port-src', used.port!]
  return {
    ...cause,
    text: `a stale conntrack entry ${effect}, although ${now}`,
    remedy: step('Delete the stale entries.', sh`conntrack -D ${stale}`),
  }
}
