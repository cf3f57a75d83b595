// A journey on a terminal: as one line, or as a tree of nodes and steps.

import { formatAddress } from '../../../../dataplane/index.ts'
import { mark, paint, shownLine, type Terminal } from '../../../base/terminal.ts'
import { formatSpan, withPort } from '../../../base/text.ts'
import { paragraph } from '../../../base/wrap.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { ipLayerByVersion, summarizePacket } from '../../capture/packet-summary.ts'
import type { Frame } from '../../capture/values/layout.ts'
import { hasFailed, isDamaged, type Journey } from '../journey/journey.ts'
import { isoMicroseconds } from '../journey/json-lines.ts'
import type { AddressNames, PacketTrace } from '../packet-trace.ts'
import { annotatedHexdump } from './hexdump.ts'
import { elapsedText, stepRows } from './step-rows.ts'
import { stepLabel, TRACE_WORDS } from './step-text.ts'

export interface TreeOptions {
  readonly names: AddressNames
  /** 0: the first segment of a super-packet and the first dropped one; 1: every segment; 2: bytes too; 3: meanings too. */
  readonly verbosity: number
  /** The time of day. With it, a journey is shown with its age. */
  readonly nowMs?: number | undefined
}

/** `pod1.1 10.244.1.2 → pod2.1 10.244.2.2  ICMP echo request seq 1, 84 bytes`. */
export function journeyTitle({ traces: [first] }: Journey, names: AddressNames, words = TRACE_WORDS): string {
  const summary = summarizePacket(first.inner)
  const size = words.bytes((first.inner ?? first.frames[0])?.length ?? 0)
  if (summary === null) return first.inner || first.frames[0] ? words.noIpHeader(size) : words.noBytes
  const end = (address: string, port: number | null) => `${names.get(address) ?? ''} ${withPort(address, port)}`.trim()
  const ends = `${end(summary.source, summary.sourcePort)} → ${end(summary.destination, summary.destinationPort)}`
  return words.title(`${ends}  ${summary.text}`, size, first.frames.length)
}

/** Returns the name or the address of the other node; `?` if the packet had no route. */
export function peerLabel({ peer }: PacketTrace, names: AddressNames): string {
  const address = peer === null ? '?' : formatAddress(peer.address)
  return names.get(address) ?? address
}

/** Begins with the verdict: `dropped on host2: vni-unknown`. */
export function journeyVerdictText(journey: Journey, names: AddressNames, words = TRACE_WORDS): string {
  const { traces, verdict, reason } = journey
  const [first, ...arrivals] = traces
  const last = traces.at(-1)!
  const segments = first.frames.length
  switch (verdict) {
    case 'delivered': {
      const delivered = words.delivered(last.node.name, elapsedText(last.steps.at(-1)!.timeNs - first.timeNs))
      return isDamaged(journey) ? words.damaged(delivered) : delivered
    }
    case 'sent':
      return words.sent(first.node.name, peerLabel(first, names))
    case 'dropped':
      return words.dropped(traces.find((trace) => trace.reason !== null)!.node.name, `${reason}`)
    case 'lost':
      return words.lost(first.node.name, peerLabel(first, names), segments - arrivals.length, segments)
    case 'incomplete':
      return words.incomplete
  }
}

/** What the verdict `lost` does and does not say. */
export const LOST_HINT =
  'the sender handed it to its kernel, and the receiving daemon did not read it in time. Check the underlay, the ' +
  "firewalls of both nodes, and the receiver's rx-queue-full counter."

export function markedVerdict(journey: Journey, names: AddressNames, terminal: Terminal): string {
  // A packet that a daemon passes on gets no check mark, because the kernel may still drop it.
  const passed = journey.verdict === 'incomplete' ? '?' : '→'
  const sign = hasFailed(journey) || isDamaged(journey) ? mark(false, terminal) : passed
  return `${sign} ${journeyVerdictText(journey, names)}`
}

function ageSuffix({ traces: [first] }: Journey, nowMs: number | undefined): string {
  if (nowMs === undefined) return ''
  return ` (${formatSpan(nowMs - Number(first.timeNs / 1_000_000n))} ago)`
}

/** Returns one line with its line feed, whatever the width of the terminal. */
export function journeyLine(journey: Journey, names: AddressNames, terminal: Terminal, nowMs?: number): string {
  const time = isoMicroseconds(journey.traces[0].timeNs).split('T')[1] + ageSuffix(journey, nowMs)
  const line = `${time}  ${journeyTitle(journey, names)}  ${markedVerdict(journey, names, terminal)}`
  return `${shownLine(line, terminal)}\n`
}

/** Returns the sender's trace, that of the first frame received, and that of the first frame dropped. */
export function leadingTraces({ traces }: Journey): PacketTrace[] {
  const dropped = traces.find(({ reason }) => reason !== null)
  return traces.filter((trace, index) => index < 2 || trace === dropped)
}

/** Returns the first frame on the underlay, or the inner packet if it was not encapsulated. */
export function journeyBytes({ traces: [first] }: Journey): { caption: string; frame: Frame } | null {
  const [sent] = first.frames
  const captured = sent ?? first.inner
  if (captured === null) return null
  const { bytes, length } = captured
  const { headers, protocol } = ENCAPSULATIONS[first.node.encapsulation]
  const layer = sent && headers.includes('vxlan') ? 'vxlan' : (ipLayerByVersion(bytes) ?? 'ipv4')
  const payload = protocol === 'udp' ? 'UDP' : 'IP'
  const caption = sent ? `the ${payload} payload on the underlay` : 'the packet from the TUN'
  return { caption, frame: { bytes, first: layer, wireLength: length } }
}

/** Returns lines with line feeds, and an empty line behind them. */
export function journeyTree(journey: Journey, { names, verbosity, nowMs }: TreeOptions, terminal: Terminal): string {
  const { id, timeNs } = journey.traces[0]
  const lines = [
    paragraph(paint('bold', journeyTitle(journey, names), terminal), terminal),
    paragraph(
      paint('dim', `packet ${id} at ${isoMicroseconds(timeNs)}${ageSuffix(journey, nowMs)}`, terminal),
      terminal,
    ),
  ]
  for (const trace of verbosity > 0 ? journey.traces : leadingTraces(journey)) {
    lines.push(paragraph(paint('blue', trace.node.name, terminal), terminal))
    for (const { time, depth, number, name, text } of stepRows(trace, timeNs, verbosity > 0)) {
      const label = stepLabel({ number, name: depth === 2 ? `  ${name}` : name })
      lines.push(paragraph(text, terminal, `${time.padStart(10)}  ${label}`))
    }
  }
  lines.push(paragraph(markedVerdict(journey, names, terminal), terminal))
  if (journey.verdict === 'lost') lines.push(paragraph(LOST_HINT, terminal, '  '))
  const captured = verbosity > 1 ? journeyBytes(journey) : null
  if (captured !== null) {
    lines.push(`\n${paint('bold', captured.caption, terminal)}\n`)
    lines.push(annotatedHexdump(captured.frame, terminal, { meanings: verbosity > 2 }))
  }
  return `${lines.join('')}\n`
}
