// Finds the symptoms that need no request: retransmitted TCP data, wrong checksums and ICMP errors.
import { pluralize } from '../../../base/text.ts'
import { HANDSHAKE_PORTS, type Observation } from '../observation.ts'
import { describeIcmpError, errorAbout, fromTo, LARGE_BYTES, MTU_HINT, pathHints, type Symptom } from './symptom.ts'
import type { DataSegment, RunTraffic } from './traffic.ts'

/** A single retransmission is normal on a busy path. */
const MIN_TRANSMISSIONS = 3
const TUNNEL_PORTS = ['8472', 'otv', '4789', '8285', ...HANDSHAKE_PORTS]

export function retransmissionSymptoms(traffic: RunTraffic): Symptom[] {
  return [...traffic.streams.values()].flatMap(({ pending, slowest, largestAcknowledgedBytes }) => {
    const segment = [...pending.values()].find(({ sent }) => sent.count >= MIN_TRANSMISSIONS)
    if (segment !== undefined) return stalledSegment(segment, largestAcknowledgedBytes, traffic)
    return slowest !== null && slowest.sent.count >= MIN_TRANSMISSIONS ? delayedSegment(slowest) : []
  })
}

function delayedSegment({ sent }: DataSegment): Symptom {
  return {
    kind: 'retransmitted',
    // Without times, copies of one transmission may have been counted.
    certain: sent.first.timeMs !== null,
    text: `a TCP segment ${fromTo(sent.last)} was sent ${sent.count} times before it was acknowledged`,
    hints: ['The path loses packets at times, or only large ones. To measure both, run flannelette ping NODE'],
    packet: sent.first.number,
  }
}

/** Finds a tunnel that carries packets in one direction only. They may be encrypted, or hold no request. */
export function oneWayTunnel(runs: readonly RunTraffic[]): Observation | undefined {
  const firsts = runs.flatMap(({ pairs }) => [...pairs.values()]).map(({ first }) => first)
  const tunnelled = firsts.filter(
    ({ tunnel, destination }) => tunnel !== null || TUNNEL_PORTS.includes(destination.port),
  )
  return tunnelled.find((packet) => !runs.some((run) => run.hasReverseOf(packet)))
}

function stalledSegment(segment: DataSegment, largestAcknowledgedBytes: number, traffic: RunTraffic): Symptom {
  const { sent, bytes, isAcknowledged } = segment
  const subject = `a TCP segment of ${bytes} bytes ${fromTo(sent.last)} was`
  const symptom = { certain: true, packet: sent.first.number }
  if (isAcknowledged) {
    const text = `${subject} retransmitted ${sent.count} times after its acknowledgment`
    const hint = `The data arrives, but the acknowledgments are lost on their way to ${sent.last.source.host}.`
    return { ...symptom, kind: 'response-lost', text, hints: [hint] }
  }
  const text = `${subject} sent ${sent.count} times without an acknowledgment`
  const error = errorAbout(sent.last, bytes, traffic)
  if (error !== undefined) {
    const { text: report, cause } = describeIcmpError(error)
    const kind = error.error === 'too-big' ? 'large-packets-lost' : 'rejected'
    return { ...symptom, kind, text: `${text}: ${report}`, hints: [cause] }
  }
  if (bytes >= LARGE_BYTES && bytes > largestAcknowledgedBytes) {
    return {
      ...symptom,
      kind: 'large-packets-lost',
      text: `large segments are retransmitted: ${text}`,
      hints: [MTU_HINT],
    }
  }
  return { ...symptom, kind: 'retransmitted', text, hints: pathHints(sent.last) }
}

/** @param mayBeEdited the addresses come from text, in which people often replace them */
export function checksumSymptoms(traffic: RunTraffic, mayBeEdited: boolean, hasLosses: boolean): Symptom[] {
  const pairs = [...traffic.pairs.values()]
  // If one such packet was accepted, the addresses were replaced, and all partial checksums look wrong.
  if (mayBeEdited && pairs.some((pair) => pair.acceptsWrongChecksums)) return []
  return pairs.flatMap(({ wrongChecksums, acceptsWrongChecksums }): Symptom[] => {
    if (wrongChecksums === null || acceptsWrongChecksums) return []
    const { first, count } = wrongChecksums
    const { source, destination } = first.tunnel ?? first
    const hints = [
      'The receiver drops such packets. These are not the partial checksums that a capture on a sender shows.',
      first.tunnel === null
        ? 'Suspect the checksum offload of the sender, or NAT on the path.'
        : `A common cause is faulty checksum offload. To test that, run on ${source.host}: ethtool -K flannel.1 tx-checksum-ip-generic off`,
    ]
    if (mayBeEdited) hints.push('This holds only if the addresses in the text are the real ones.')
    const text = `bad ${first.wrongChecksum} checksum in ${pluralize(count, 'packet')} from ${source.host} to ${destination.host}`
    return [{ kind: 'bad-checksum', certain: hasLosses || !mayBeEdited, text, hints, packet: first.number }]
  })
}

/** Leaves out the errors of a healthy network: those of path MTU discovery, traceroute and late DNS responses. */
export function icmpErrorSymptoms(traffic: RunTraffic): Symptom[] {
  return [...traffic.errors.values()].flat().flatMap((error): Symptom[] => {
    const isAboutTunnel = error.error === 'port-unreachable' && TUNNEL_PORTS.includes(error.target?.port ?? null)
    const isFault = isAboutTunnel || error.error === 'prohibited' || error.error === 'unreachable'
    if (!isFault || traffic.pairOf(error.packet) === undefined) return []
    const { text, cause } = describeIcmpError(error)
    return [{ kind: 'icmp-error', certain: true, text, hints: [cause], packet: error.packet.number }]
  })
}
