// A symptom is one thing that is wrong in a capture. This file has its type, and the sentences that several share.
import { hostAndPort, type Observation, type PacketEnds } from '../observation.ts'
import { addressScope } from './address-scope.ts'
import type { ObservedIcmpError, RunTraffic } from './traffic.ts'

/** An earlier kind says more about the cause than a later one, and so becomes the verdict. */
export const SYMPTOM_KINDS = [
  'bad-checksum',
  'rejected',
  'large-packets-lost',
  'response-lost',
  'unanswered',
  'retransmitted',
  'refused',
  'icmp-error',
  'bad-packet',
] as const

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

/** Paths with a smaller MTU are rare, so the loss of less data says nothing about the MTU. */
export const LARGE_BYTES = 1000

export const MTU_HINT =
  "This is typical of a path whose MTU is too small for the pods' packets and the tunnel's headers. To measure it, run flannelette ping NODE"

const ERROR_TEXTS: Readonly<Record<ObservedIcmpError['error'], readonly [name: string, cause: string]>> = {
  prohibited: ['administratively prohibited', 'A firewall on that host rejects the packets.'],
  'port-unreachable': ['port unreachable', 'Nothing listens on that port, or a firewall rejects the packets.'],
  unreachable: ['unreachable', 'That host has no route, or the next hop does not respond to it.'],
  'too-big': ['packet too big', "The pods' MTU plus the tunnel's headers must fit into the MTU of the underlay."],
  'time-exceeded': ['time exceeded', 'The routes form a loop, unless the sender runs traceroute.'],
}

/** `from 10.244.1.2 to 10.244.2.2 port 80`. */
export function fromTo({ source, destination }: PacketEnds): string {
  return `from ${source.host} to ${hostAndPort(destination)}`
}

/** Returns the ICMP error that this packet or the tunnel packet around it may have caused. */
export function errorAbout(packet: Observation, bytes: number, traffic: RunTraffic): ObservedIcmpError | undefined {
  const errors = [packet, packet.tunnel ?? packet].flatMap(({ source, destination }) =>
    (traffic.errors.get(source.host) ?? []).filter(({ error, target }) => {
      if (error === 'too-big' && bytes < LARGE_BYTES) return false
      if (target === null) return true
      const isSamePort = target.port === null || destination.port === null || target.port === destination.port
      return target.host === destination.host && isSamePort
    }),
  )
  return errors[0]
}

/** Returns a clause that says who reported what, and a sentence about the cause. */
export function describeIcmpError({ error, packet, target, mtu }: ObservedIcmpError): { text: string; cause: string } {
  const [name, cause] = ERROR_TEXTS[error]
  const about = target === null ? '' : ` for ${hostAndPort(target)}`
  const limit = mtu === null ? '' : `, with an MTU of ${mtu}`
  return { text: `${packet.source.host} reports "${name}"${about}${limit}`, cause }
}

function isForInternet({ source, destination, tunnel, device, direction }: Observation): boolean {
  if (tunnel !== null || device?.startsWith('flannel') || addressScope(destination.host) !== 'internet') return false
  // A packet that arrives from the internet is for the capturing host itself.
  return direction !== 'in' || addressScope(source.host) === 'site'
}

/** Says how far a lost packet got, and where to look next. */
export function pathHints(packet: Observation): string[] {
  const { device, direction, tunnel } = packet
  const hints: string[] = []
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
