// A symptom is one thing that is wrong in a capture. This file has its type, and the advice for a lost packet.

import { BlockList, isIP } from 'node:net'
import { familyOf } from '../../../base/ip-family.ts'
import { lossPlace } from '../../connections/connection-text.ts'
import { hostAndPort, type Observation } from '../../connections/observation.ts'
import { NETWORK_FAULTS } from '../../connections/verdict.ts'

/** An earlier kind says more about the cause than a later one, and so becomes the verdict. */
export const SYMPTOM_KINDS = ['bad-checksum', ...NETWORK_FAULTS, 'icmp-error', 'bad-packet'] as const

export interface Symptom {
  readonly kind: (typeof SYMPTOM_KINDS)[number]
  /** False if a healthy network can give the same capture. */
  readonly certain: boolean
  readonly text: string
  /** Sentences about the cause and the next step. */
  readonly hints: readonly string[]
  /** The number of the first packet that shows the symptom. */
  readonly packet: number
}

function isForInternet({ source, destination, tunnel, device, direction }: Observation): boolean {
  if (tunnel !== null || device?.startsWith('flannel') || addressScope(destination.host) !== 'internet') return false
  // A packet that arrives from the internet is for the capturing host itself.
  return direction !== 'in' || addressScope(source.host) === 'site'
}

/** Says how far a lost packet got, and where to look next. */
export function pathHints(packet: Observation, whyCommand: string): string[] {
  const { device, direction, tunnel } = packet
  const hints: string[] = []
  const place = lossPlace(packet)
  if (place !== null && (direction === 'in' || packet.dropReason !== undefined)) {
    return [place, `To find the rule or route, run on that node: ${whyCommand}`]
  }
  if (device !== null && direction !== null) {
    hints.push(`The packets are last seen ${direction === 'in' ? 'arriving on' : 'leaving by'} ${device}.`)
  }
  if (isForInternet(packet)) {
    hints.push(
      `${packet.destination.host} is a public address, so unless a pod has it, the tunnel is not involved.`,
      "Capture on the node's uplink. If the packets leave with a pod's address, masquerading (--ip-masq) is missing. If they " +
        "leave with the node's address, look beyond the node: its router, a firewall or the destination. If they do not leave, " +
        'run flannelette doctor (on that node).',
    )
  } else if (direction === 'in') {
    hints.push('They reach the capturing host. To check its firewall and routes, run flannelette doctor')
  } else if (tunnel === null) {
    hints.push(
      'To check the routes and the ARP and FDB entries of the sending node, run flannelette doctor (on that node).',
      'To see how far the packets get, capture on both nodes with tcpdump -ni any',
    )
  } else {
    const { source, destination } = tunnel
    hints.push(
      `The tunnel carries them from ${source.host} to ${hostAndPort(destination)}. If a capture on ${destination.host} ` +
        'lacks them, a firewall or security group between the nodes drops them. Otherwise run flannelette doctor (on that node).',
    )
  }
  return hints
}

/** Private, shared, loopback, link-local, benchmark, multicast and reserved ranges (RFC 6890). */
const LOCAL_RANGES = [
  ['0.0.0.0', 8],
  ['10.0.0.0', 8],
  ['100.64.0.0', 10],
  ['127.0.0.0', 8],
  ['169.254.0.0', 16],
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
  ['198.18.0.0', 15],
  ['224.0.0.0', 3],
  ['::', 127],
  ['fc00::', 6],
] as const

/** Tells the addresses of the internet from those that only a site uses. Returns `null` for a host name. */
function addressScope(host: string): 'site' | 'internet' | null {
  if (isIP(host) === 0) return null
  const local = new BlockList()
  for (const [address, length] of LOCAL_RANGES) local.addSubnet(address, length, familyOf(address))
  return local.check(host, familyOf(host)) ? 'site' : 'internet'
}
