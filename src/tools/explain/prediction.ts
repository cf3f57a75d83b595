// What a node would do with a frame: chooses the direction by the addresses, and runs the node's engine in memory.

import {
  containsAddress,
  type DropReason,
  formatAddress,
  ipv4,
  parseIpv4,
  parseIpv6,
} from '../../../dataplane/index.ts'
import { ENCAPSULATIONS } from '../../config/encapsulations.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import {
  announcedLength,
  fieldValue,
  type Header,
  hasValid,
  isIpHeader,
  marksFragment,
  omitsLength,
} from '../capture/dissect/frame.ts'
import type { Frame } from '../capture/values/layout.ts'
import { type SimulatedPacket, simulate } from '../trace/simulate.ts'
import { dropSentence, type ExplainedStep, explainGap, explainStep } from '../trace/view/step-text.ts'

export interface Prediction {
  readonly verdict: 'sent' | 'delivered' | 'dropped' | 'not-simulated'
  /** `null` unless the engine drops the packet; the kernel's drops have no reason. */
  readonly reason: DropReason | null
  readonly text: string
  readonly steps: readonly ExplainedStep[]
}

/**
 * Returns what the node would do with the frame.
 * @param engines one for each tunnel of the node, at least one
 */
export function predict(frame: Frame, headers: readonly Header[], engines: readonly EngineState[]): Prediction {
  const [ip, inner] = headers.filter((header) => isIpHeader(header) && header.side !== 'quoted')
  if ((frame.wireLength ?? 0) > frame.bytes.length) return notSimulated('the capture lacks the end of the packet')
  if (ip === undefined || !hasValid(ip, 'destination')) return notSimulated('the frame has no complete IP header')
  if (headers.some(omitsLength)) return notSimulated('the kernel segments the packet first')
  if (ip.side === 'inner') return notSimulated('the outer IP header is missing')
  const engineAt = (field: string) => engines.find(({ settings }) => settings.underlayAddress === addressIn(ip, field))
  const receiver = engineAt('destination')
  if (receiver !== undefined) return receive(frame, headers, ip, receiver)
  if (ip.side === null) return engineAt('source') ? notSimulated(NOT_TUNNELLED) : send(frame, ip, engines)
  if (engineAt('source') === undefined) return notSimulated('neither outer address belongs to this node')
  if (!isOwnTunnel(headers, engines[0]!)) return notSimulated('the tunnel belongs to another program')
  if (inner === undefined || isOuterFragment(headers)) return notSimulated('the frame holds no whole inner IP packet')
  return send(frame, inner, engines)
}

const NOT_TUNNELLED = 'underlay traffic without a tunnel header'

/** Returns whether the outermost tunnel is of the engine's kind: IP in IP, or else VXLAN or plain UDP. */
function isOwnTunnel(headers: readonly Header[], { settings }: EngineState): boolean {
  const last = headers.findLastIndex(({ side }) => side === 'outer')
  if (ENCAPSULATIONS[settings.encapsulation].protocol === 'ipip')
    return headers[last] !== undefined && carriesIpip(headers[last])
  return headers[last]?.layer === 'UDP' && !['Geneve', 'VXLAN-GPE'].includes(headers[last + 1]?.layer ?? '')
}

function carriesIpip(ip: Header): boolean {
  return ip.layer === 'IPv4' && Number(fieldValue(ip, 'protocol')) === ipv4.PROTOCOL_IPIP
}

function send({ bytes }: Frame, ip: Header, engines: readonly EngineState[]): Prediction {
  const subnetOf = ({ settings }: EngineState) => (ip.layer === 'IPv4' ? settings.subnet : settings.ipv6Subnet)
  const engine = engines.find(subnetOf) ?? engines[0]!
  const subnet = subnetOf(engine)
  if (subnet !== null && containsAddress(subnet, addressIn(ip, 'destination'))) {
    return notSimulated("the destination lies in this node's subnet, so the kernel delivers the packet")
  }
  const end = ip.at + Math.max(ip.length, announcedLength(ip))
  return run(engine, { direction: 'outbound', bytes: bytes.subarray(ip.at, end) })
}

function receive({ bytes }: Frame, headers: readonly Header[], ip: Header, engine: EngineState): Prediction {
  if (isOuterFragment(headers)) return notSimulated('the kernel reassembles outer fragments first')
  const isIpip = ENCAPSULATIONS[engine.settings.encapsulation].protocol === 'ipip'
  const udp = isIpip ? undefined : headers.find(({ layer, side }) => layer === 'UDP' && side === ip.side)
  if (isIpip ? !carriesIpip(ip) : udp === undefined) return notSimulated(NOT_TUNNELLED)
  const number = (header: Header, name: string) => Number(fieldValue(header, name))
  if (udp !== undefined && number(udp, 'destinationPort') !== engine.port) {
    return ip.side === null ? notSimulated(NOT_TUNNELLED) : kernelDrop(`the tunnel listens on port ${engine.port}`)
  }
  // The kernel ignores the reserved flag of IPv4.
  const wrong = [...ip.fields, ...(udp?.fields ?? [])].find(
    ({ name, problem }) => problem !== undefined && name !== 'flags',
  )
  if (wrong !== undefined) return kernelDrop(`outer ${wrong.layer} ${wrong.name}: ${wrong.problem}`)
  const tos = number(ip, 'dscp') * 4 + number(ip, 'ecn')
  const from = { direction: 'inbound', address: addressIn(ip, 'source'), tos } as const
  if (udp === undefined) {
    const payload = bytes.subarray(ip.at + number(ip, 'headerWords') * 4, ip.at + announcedLength(ip))
    if (payload.length > 8 || payload.some((byte) => byte !== 0))
      return run(engine, { ...from, bytes: payload, port: 0 })
    return notSimulated('a packet without an inner one is a probe of ping or doctor')
  }
  if (number(udp, 'length') === udp.length)
    return notSimulated('an empty datagram is counted as a probe of ping or doctor')
  const payload = bytes.subarray(udp.at + udp.length, udp.at + number(udp, 'length'))
  return run(engine, { ...from, bytes: payload, port: number(udp, 'sourcePort') })
}

function run(engine: EngineState, packet: SimulatedPacket): Prediction {
  const { steps: taken, dropped: reason, sent } = simulate(engine, packet)
  const steps = taken.flatMap((step, index) => [
    ...explainGap(packet.direction, taken[index - 1] ?? step, step),
    explainStep(step),
  ])
  if (reason !== null) return { verdict: 'dropped', reason, text: `dropped: ${dropSentence(reason)}`, steps }
  if (packet.direction === 'inbound') return { verdict: 'delivered', reason, text: 'written to the TUN', steps }
  return { verdict: 'sent', reason, text: `sent to ${formatAddress(sent!.address)}`, steps }
}

function notSimulated(why: string): Prediction {
  return { verdict: 'not-simulated', reason: null, text: `not simulated: ${why}`, steps: [] }
}

function kernelDrop(why: string): Prediction {
  return { verdict: 'dropped', reason: null, text: `dropped by the kernel: ${why}`, steps: [] }
}

function isOuterFragment(headers: readonly Header[]): boolean {
  return headers.some((header) => (header.side ?? 'outer') === 'outer' && marksFragment(header))
}

/** The unspecified address stands for a truncated field. */
function addressIn(ip: Header, field: string): number | bigint {
  return ip.layer === 'IPv4' ? (parseIpv4(fieldValue(ip, field)) ?? 0) : (parseIpv6(fieldValue(ip, field)) ?? 0n)
}
