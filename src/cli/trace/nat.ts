// `trace --nat`: asks conntrack(8) how the kernel of a node translated a packet before or behind the TUN.

import { isDeepStrictEqual } from 'node:util'
import { withPort } from '../../base/text.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import { type ConntrackTuple, listConntrack } from '../../host/conntrack.ts'
import { sharesNetwork } from '../../host/process.ts'
import { withOwnNamespaces } from '../../host/user-namespace.ts'
import type { FoundDaemons } from '../../learn/lab/traced-daemons.ts'
import { type PacketSummary, summarizePacket } from '../../tools/capture/packet-summary.ts'
import type { Journey } from '../../tools/trace/journey/journey.ts'
import type { Endpoints, PacketTrace, Translation } from '../../tools/trace/packet-trace.ts'

const MAX_FLOWS = 10_000

export class NatLookup {
  readonly #daemons: FoundDaemons['daemons']
  /** By node and tuple; `undefined` without an entry. */
  readonly #otherTuples = new Map<string, Endpoints | undefined>()

  /** The daemons run on this machine. @throws MissingProgramError */
  constructor(daemons: FoundDaemons['daemons']) {
    if (!isInstalled('conntrack')) throw new MissingProgramError('conntrack')
    this.#daemons = daemons
  }

  /** Asks once for each flow and node. @throws FlanneletteError `host-command` */
  async annotate(journey: Journey): Promise<Journey> {
    const traces: [PacketTrace, ...PacketTrace[]] = [...journey.traces]
    for (const [index, trace] of traces.entries()) {
      const nat = await this.#lookUp(trace)
      if (nat !== null) traces[index] = { ...trace, nat }
    }
    return { ...journey, traces }
  }

  async #lookUp({ node, inner, direction, verdict }: PacketTrace): Promise<Translation | null> {
    const packet = summarizePacket(inner)
    const isOutbound = direction === 'outbound'
    if (packet === null || (packet.echo ?? packet.destinationPort) === null) return null
    if (!isOutbound && verdict !== 'delivered') return null
    // An entry has a tuple for each direction, as packets arrive at the kernel. A packet leaves as the reverse of the other.
    const arriving = isOutbound ? replyTo(packet) : packet
    const own = endpointsOf(arriving)
    const { pid } = this.#daemons.find((daemon) => daemon.node === node)!
    const key = [pid, packet.protocol, own.source, own.destination, packet.echo?.identifier].join()
    if (this.#otherTuples.size >= MAX_FLOWS) this.#otherTuples.clear()
    if (!this.#otherTuples.has(key)) this.#otherTuples.set(key, await otherTuple(pid, arriving))
    const other = this.#otherTuples.get(key)
    if (other === undefined) return null
    const nat = isOutbound ? { before: other, after: reversed(own) } : { before: own, after: reversed(other) }
    return isDeepStrictEqual(nat.before, nat.after) ? null : nat
  }
}

/** Finds the entry of which the packet is one tuple. `conntrack -G` prints an entry only for its original tuple. */
async function otherTuple(pid: number, packet: PacketSummary): Promise<Endpoints | undefined> {
  const { protocol, source, destination, echo } = packet
  const enter = sharesNetwork(pid) ? [] : withOwnNamespaces(['nsenter', '-t', `${pid}`, '-n'])
  for (const side of ['orig', 'reply']) {
    const filter = ['-p', protocol.toLowerCase(), `--${side}-src`, source, `--${side}-dst`, destination]
    for (const { original, reply } of await listConntrack(enter, filter)) {
      const [own, other] = side === 'orig' ? [original, reply] : [reply, original]
      const hasId = own.id === (echo?.identifier.toString() ?? null)
      if (hasId && isDeepStrictEqual(endpointsOf(own), endpointsOf(packet))) return endpointsOf(other)
    }
  }
  return undefined
}

function replyTo(packet: PacketSummary): PacketSummary {
  return { ...packet, ...reversed(packet), sourcePort: packet.destinationPort, destinationPort: packet.sourcePort }
}

function endpointsOf({ source, sourcePort, destination, destinationPort }: PacketSummary | ConntrackTuple): Endpoints {
  return { source: withPort(source, sourcePort), destination: withPort(destination, destinationPort) }
}

function reversed({ source, destination }: Endpoints): Endpoints {
  return { source: destination, destination: source }
}
