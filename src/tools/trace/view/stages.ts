// A journey as the positions of a slider: each step with the packet as it is after that step, and what the step did to it.
import { type RecordedStep, TUNNEL_HEADERS } from '../../../../dataplane/index.ts'
import { ipLayerByVersion } from '../../capture/packet-summary.ts'
import type { Frame } from '../../capture/values/layout.ts'
import type { Journey } from '../journey/journey.ts'
import { type CapturedBytes, outerPacketsOf, type PacketTrace } from '../packet-trace.ts'
import { leadingTraces } from './journey-text.ts'
import { type StepRow, stepRows } from './step-rows.ts'
import { TRACE_WORDS } from './step-text.ts'

export interface StagePacket extends Required<Frame> {
  readonly innerAt: number
  /** Bytes of the outer IP and UDP headers, which are rebuilt from what the socket reports; 0 without them. */
  readonly outerBytes: number
  readonly recorded: RecordedStep
}

export interface Stage {
  readonly trace: PacketTrace
  readonly row: StepRow
  readonly details: readonly StepRow[]
  /** `null` if no bytes were kept. */
  readonly packet: StagePacket | null
  /** The same packet one stage earlier; `null` where it first appears. */
  readonly before: StagePacket | null
}

/** Returns at least one stage. The stages of a super-packet follow its first segment, and the first dropped one. */
export function stagesOf(journey: Journey, words = TRACE_WORDS): Stage[] {
  const [sender] = journey.traces
  const stages: Stage[] = []
  for (const trace of leadingTraces(journey)) {
    // A receiver continues with the packet of the sender's last stage, unless it has got another segment.
    const isSameFrame = sender.frames.length === 1 || trace.id === sender.frames[0]?.id
    const sent = stages.findLast((stage) => stage.trace === sender)?.packet ?? null
    let packet = isSameFrame ? sent : null
    for (const { row, details } of groupedRows(stepRows(trace, sender.timeNs, false, words))) {
      const next = row.recorded === undefined ? null : packetAfter(trace, row.recorded, packet === null)
      // An ICMP error is a new packet, so its bytes are compared with nothing.
      const before = next?.recorded.step.kind === 'icmp-answer' ? null : packet
      packet = next ?? packet
      stages.push({ trace, row, details, packet, before })
    }
  }
  return stages
}

/** Details belong to the step above them; those above the first step belong to that one. */
function groupedRows(rows: readonly StepRow[]): Pick<Stage, 'row' | 'details'>[] {
  const groups = rows.filter(({ depth }) => depth === 0).map((row) => ({ row, details: [] as StepRow[] }))
  let stepsSeen = 0
  for (const row of rows) {
    if (row.depth === 0) stepsSeen += 1
    else groups[Math.max(stepsSeen - 1, 0)]!.details.push(row)
  }
  return groups
}

/** Returns `null` for a step that recorded no new bytes. */
function packetAfter(trace: PacketTrace, recorded: RecordedStep, isFirst: boolean): StagePacket | null {
  const { step, bytes } = recorded
  const tunnelBytes = TUNNEL_HEADERS[trace.node.encapsulation].headerBytes
  const packet = (
    captured: Pick<CapturedBytes, 'bytes' | 'length'> | null,
    innerAt = 0,
    outerBytes = 0,
  ): StagePacket | null => {
    if (captured === null || captured.bytes.length === 0) return null
    const first = innerAt > 0 && outerBytes === 0 ? 'vxlan' : (ipLayerByVersion(captured.bytes) ?? 'ipv4')
    return { bytes: captured.bytes, wireLength: captured.length, first, innerAt, outerBytes, recorded }
  }
  switch (step.kind) {
    case 'tun-read':
    case 'decap':
    case 'icmp-answer':
      return packet({ bytes, length: step.length })
    case 'segment':
      return packet({ bytes, length: step.headerLength + step.payloadLength })
    case 'encap':
      return packet({ bytes, length: step.length }, tunnelBytes)
    case 'send':
    case 'receive': {
      const [outer] = outerPacketsOf(trace)
      if (outer === undefined || (step.kind === 'send' && step.errno !== 0)) return null
      const outerBytes = outer.length - trace.frames[0]!.length
      return packet(outer, outerBytes + tunnelBytes, outerBytes)
    }
    default:
      return isFirst ? packet(trace.inner) : null
  }
}

/** Compares the byte at an offset of the stage's packet with the byte that had its place one stage earlier. */
export function byteChange({ packet, before }: Stage, at: number): 'added' | 'changed' | null {
  if (packet === null || before === null) return null
  const earlierAt = at - packet.innerAt + before.innerAt
  if (earlierAt < 0) return 'added'
  return earlierAt < before.bytes.length && before.bytes[earlierAt] !== packet.bytes[at] ? 'changed' : null
}
