// What the multicast relay tells `multicast list` and `why`: one JSON document on each connection to its local socket.
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { FlanneletteError } from '../base/errors.ts'
import { MAX_SOCKET_PATH_BYTES } from '../base/local-socket.ts'
import { sh, step, steps } from '../base/remedy.ts'
import { namedFew, withEscapedStrings } from '../base/text.ts'
import { MAX_GROUPS } from './relay/relay-message.ts'

/**
 * An abstract socket belongs to a network namespace, as the relay does, so it needs no file that a container would have to
 * share. Some versions of Node pad a shorter name, and others do not.
 */
export const RELAY_SOCKET = `\0${'flannelette-multicast'.padEnd(MAX_SOCKET_PATH_BYTES, '.')}`
export const START_RELAY = steps(
  step('Start the multicast relay.', sh`flannelette multicast`),
  step('Or run the relay as a service.', sh`systemctl enable --now flannelette-multicast.service`),
)
export const USE_A_TUNNEL =
  'Use the vxlan, udp or wireguard backend. Like host-gw, vxlan with DirectRouting routes pod traffic on the same link without a tunnel.'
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

interface GroupAudience {
  readonly isLocal: boolean
  readonly receivers: readonly RelayPeer[]
  readonly silent: readonly RelayPeer[]
}

export function relayPeerLabel({ name, subnet }: RelayPeer): string {
  return name ?? subnet
}

export function namedRelayPeers(peers: readonly RelayPeer[]): string {
  return namedFew(peers.map(relayPeerLabel))
}

/** Says what is wrong between the relay of `host` and those of peers that are in one state. */
export function relayProblem(peers: readonly RelayPeer[], host: string): string {
  const names = namedRelayPeers(peers)
  return peers[0]?.relay === 'one-way'
    ? `the relay of ${names} gets nothing from ${host}`
    : `no relay responds from ${names}`
}

/** Returns whether pods of this host listen to the group, the peers that do, and the peers that may. */
export function audienceOf({ groups, peers }: RelayReport, group: string): GroupAudience {
  const known = groups.find((entry) => entry.group === group)
  return {
    isLocal: known?.isLocal === true,
    receivers: peers.filter(({ subnet }) => known?.peers.includes(subnet)),
    silent: peers.filter(({ relay }) => relay === 'silent'),
  }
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
    throw new FlanneletteError('daemon-unreachable', message, { remedy: 'Restart the relay.', cause })
  }
}
