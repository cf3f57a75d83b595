// A symptom is one thing that is wrong in a capture. This file has its type, and the advice for a lost packet.
import { type Command, type Remedy, sh, step } from '../../../base/remedy.ts'

import { lossPlace } from '../../connections/connection-text.ts'
import { hostAndPort, type Observation } from '../../connections/observation.ts'
import { type ConnectionVerdict, isWait, NETWORK_FAULTS } from '../../connections/verdict.ts'

/** An earlier kind says more about the cause than a later one, and so becomes the verdict. */
export const SYMPTOM_KINDS = ['bad-checksum', ...NETWORK_FAULTS, 'icmp-error', 'bad-packet'] as const

export interface Symptom {
  readonly kind: (typeof SYMPTOM_KINDS)[number]
  /** False if a healthy network can give the same capture. */
  readonly certain: boolean
  readonly text: string
  /** Sentences about the cause and the next step. */
  readonly hints: readonly Remedy[]
  /** The number of the first packet that shows the symptom. */
  readonly packet: number
}

/** By fault, or else by outcome. A file does not show which of them it is. */
const POSSIBLE_CAUSES: Readonly<Record<string, string>> = {
  rejected: 'a firewall that rejects the packets, a port on which nothing listens, or a host that cannot be reached',
  'large-packets-lost': "a link whose MTU is too small for the packets, or for the tunnel's headers around them",
  'response-lost':
    'a firewall or a route on the way back, a response that NAT does not translate back (br_netfilter), or a full listen backlog',
  unanswered: 'a firewall, a wrong route, a host that is down, a path that loses packets, or a full listen backlog',
  retransmitted: 'transfers that fill a link, a path that loses packets, a host that is down, or a full listen backlog',
  refused: 'a port on which nothing listens, or a firewall that rejects the connection',
  reset: 'a program that has exited or aborted the connection, or a firewall that sends the reset in its name',
  'slowed-by-window': 'a program that reads more slowly than the network delivers',
  waiting:
    'a slow server, a long poll, data that needs no response, or large packets that are lost before the capture point',
}

export function possibleCauses({ fault, outcome }: Pick<ConnectionVerdict, 'fault' | 'outcome'>): string | null {
  const causes = POSSIBLE_CAUSES[fault ?? (isWait({ outcome }) || outcome === 'unanswered' ? 'waiting' : outcome)]
  return causes === undefined ? null : `Possible causes: ${causes}.`
}

/** Says how far a lost packet got, and where to look next. */
export function pathHints(packet: Observation, whyCommand: Command): Remedy[] {
  const { device, direction, tunnel, dropReason } = packet
  const place = lossPlace(packet)
  if (place !== null && (direction === 'in' || dropReason !== undefined))
    return [place, step('Find the rule or route that stops the packets.', whyCommand, 'that node')]
  const hints: string[] = []
  if (device !== null && direction !== null)
    hints.push(`The packets are last seen ${direction === 'in' ? 'arriving on' : 'leaving by'} ${device}.`)
  if (tunnel !== null)
    hints.push(`The tunnel carries them from ${tunnel.source.host} to ${hostAndPort(tunnel.destination)}.`)
  const node = tunnel?.destination.host ?? (direction === 'in' ? 'the capturing node' : "the sender's node")
  return [...hints, step('Find out where the packets are lost, and why.', sh`flannelette trace --connections`, node)]
}
