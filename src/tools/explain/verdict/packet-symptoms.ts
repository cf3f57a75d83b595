// Finds the symptoms that belong to no connection: wrong checksums, ICMP errors, and a tunnel with one direction.
import { type Remedy, sh, step } from '../../../base/remedy.ts'
import { pluralize } from '../../../base/text.ts'
import { describeIcmpError, hostsKey, type ObservedIcmpError } from '../../connections/capture-context.ts'
import { HANDSHAKE_PORTS, type Observation } from '../../connections/observation.ts'
import { RecentMap } from '../../connections/recent-map.ts'
import type { Transmissions } from '../../connections/transmissions.ts'
import { possibleCauses, type Symptom } from './symptom.ts'

/** The packets with a wrong checksum from one host to another. */
interface WrongChecksums {
  readonly first: Observation
  count: number
  /** One of them arrived, so its checksum was right by then. */
  areAccepted: boolean
}

const TUNNEL_PORTS = ['8472', 'otv', '4789', '8285', ...HANDSHAKE_PORTS]
const MAX_HOST_PAIRS = 2000

export class PacketSymptoms {
  /** The first tunnel packet of each pair of hosts. It may be encrypted, or hold no request. */
  readonly tunnelled = new RecentMap<string, Observation>(MAX_HOST_PAIRS)
  readonly #checksums = new RecentMap<string, WrongChecksums>(MAX_HOST_PAIRS)
  #error: Symptom | null = null

  add(packet: Observation): void {
    const { source, destination, tunnel, message } = packet
    const key = hostsKey(source, destination)
    const isTunnelled = tunnel !== null || TUNNEL_PORTS.includes(destination.port)
    if (isTunnelled && !this.tunnelled.has(key)) this.tunnelled.set(key, packet)
    if (message.kind === 'icmp-error') this.#error ??= icmpErrorSymptom({ ...message, packet })
    if (packet.wrongChecksum === null) return
    const wrong = this.#checksums.get(key) ?? { first: packet, count: 0, areAccepted: false }
    wrong.count++
    this.#checksums.set(key, wrong)
  }

  noteArrival({ first, last, hasWrongChecksum }: Transmissions): void {
    if (!hasWrongChecksum) return
    // NAT may have changed the addresses between the first and the last copy.
    for (const { source, destination } of [first, last]) {
      const wrong = this.#checksums.get(hostsKey(source, destination))
      if (wrong !== undefined) wrong.areAccepted = true
    }
  }

  symptoms(isText: boolean, hasLosses: boolean): Symptom[] {
    const pairs = [...this.#checksums.values()].sort((a, b) => a.first.number - b.first.number)
    return checksumSymptoms(pairs, isText, hasLosses).concat(this.#error ?? [])
  }
}

/** @param mayBeEdited the addresses come from text, in which people often replace them */
function checksumSymptoms(pairs: readonly WrongChecksums[], mayBeEdited: boolean, hasLosses: boolean): Symptom[] {
  // If one such packet was accepted, the addresses were replaced, and all partial checksums look wrong.
  if (mayBeEdited && pairs.some((pair) => pair.areAccepted)) return []
  return pairs.flatMap(({ first, count, areAccepted }): Symptom[] => {
    if (areAccepted) return []
    const { source, destination } = first.tunnel ?? first
    const hints: Remedy[] = [
      'The receiver drops such packets. These are not the partial checksums that a capture on a sender shows.',
      first.tunnel === null
        ? 'Suspect the checksum offload of the sender, or NAT on the path.'
        : step(
            'A common cause is faulty checksum offload. To test that, turn the offload off.',
            sh`ethtool -K flannel.1 tx-checksum-ip-generic off`,
            source.host,
          ),
    ]
    if (mayBeEdited) hints.push('This verdict is valid only if the addresses in the pasted text were not edited.')
    const text = `bad ${first.wrongChecksum} checksum in ${pluralize(count, 'packet')} from ${source.host} to ${destination.host}`
    return [{ kind: 'bad-checksum', certain: hasLosses || !mayBeEdited, text, hints, packet: first.number }]
  })
}

/** Leaves out the errors of a healthy network: those of path MTU discovery, traceroute and late DNS responses. */
function icmpErrorSymptom(error: ObservedIcmpError): Symptom | null {
  const isAboutTunnel = error.error === 'port-unreachable' && TUNNEL_PORTS.includes(error.target?.port ?? null)
  if (!isAboutTunnel && error.error !== 'prohibited' && error.error !== 'unreachable') return null
  const hints = [possibleCauses({ fault: 'rejected', outcome: 'refused' })!]
  return { kind: 'icmp-error', certain: true, text: describeIcmpError(error), hints, packet: error.packet.number }
}
