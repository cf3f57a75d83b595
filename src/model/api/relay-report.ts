// What the multicast relay tells `multicast list` and `why`: one JSON document on each connection to its local socket.
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { MAX_GROUPS } from '../../../dataplane/internal.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { MAX_SOCKET_PATH_BYTES } from '../../base/local-socket.ts'
import { withEscapedStrings } from '../../base/text.ts'

/**
 * An abstract socket belongs to a network namespace, as the relay does, so it needs no file that a container would have to
 * share. Some versions of Node pad a shorter name, and others do not.
 */
export const RELAY_SOCKET = `\0${'flannelette-multicast'.padEnd(MAX_SOCKET_PATH_BYTES, '.')}`
export const START_RELAY = 'run flannelette multicast, or enable its unit flannelette-multicast.service'
const RESPONSE_TIMEOUT_MS = 10_000

export interface RelayPeer {
  readonly subnet: string
  /** The name of its host, else its public address; `null` beside flanneld. */
  readonly name: string | null
  /** `silent`: no relay responds from there. `one-way`: that relay does not hear this one. */
  readonly relay: 'ok' | 'silent' | 'one-way'
}

export interface RelayReport {
  /** Why the relay does not run yet; `null` if it does. */
  readonly waiting: string | null
  readonly subnet: string | null
  readonly bridges: readonly string[]
  /** `peers` has the subnets of the peers that listen. */
  readonly groups: readonly { readonly group: string; readonly isLocal: boolean; readonly peers: readonly string[] }[]
  readonly peers: readonly RelayPeer[]
  /** False if the node does not show its peers, so that only those with a relay are listed. */
  readonly areAllPeersListed: boolean
  /** Datagrams to and from other relays. */
  readonly counters: Readonly<Record<'sent' | 'failed' | 'received' | 'refused', number>>
}

export function relayPeerLabel({ name, subnet }: RelayPeer): string {
  return name ?? subnet
}

/** Returns the hosts at the limit of groups, whose pods may listen to further ones. */
export function hostsAtGroupLimit({ groups, peers }: RelayReport): string[] {
  if (groups.length < MAX_GROUPS) return []
  const isFull = (subnet: string) => groups.filter((entry) => entry.peers.includes(subnet)).length >= MAX_GROUPS
  const full = peers.filter(({ subnet, relay }) => relay === 'ok' && isFull(subnet)).map(relayPeerLabel)
  return groups.filter(({ isLocal }) => isLocal).length >= MAX_GROUPS ? ['this host', ...full] : full
}

/** Resolves with `null` if no relay runs in this network namespace. @throws FlanneletteError `daemon-unreachable` */
export async function askRelay(): Promise<RelayReport | null> {
  const socket = connect({ path: RELAY_SOCKET, signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) })
  try {
    const { version, ...report } = JSON.parse(await text(socket))
    if (version !== 1) throw new Error('it has a different version')
    return withEscapedStrings(report)
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ECONNREFUSED') return null
    const message = `the multicast relay gives no report: ${(cause as Error).message}`
    throw new FlanneletteError('daemon-unreachable', message, { remedy: 'restart it', cause })
  }
}
