// The rows of one trace, for the terminal and the web page: every numbered step, and below some of them the details
// that a step does not hold itself, such as the entries that a kernel VTEP would use.
import {
  describeLayers,
  type ForwardingEntry,
  formatAddress,
  formatMac,
  formatPrefix,
  IPV4_OVERHEAD_BYTES,
  IPV6_OVERHEAD_BYTES,
  type RecordedStep,
  STEPS,
  type Step,
} from '../../../../dataplane/index.ts'
import { pluralize, withPort } from '../../../base/text.ts'
import { firstValue } from '../packet-summary.ts'
import { type PacketTrace, type TracedNode, type Translation, tunnelTowards } from '../packet-trace.ts'
import { dropSentence, explainGap, explainStep, SENTENCE_COLUMN } from './step-text.ts'

export interface StepRow {
  /** `+17 µs`; empty for a row that is not a recorded step. */
  readonly time: string
  /** `3 lookup`; a label without a number begins with blanks. */
  readonly label: string
  readonly text: string
  readonly recorded?: RecordedStep
}

const UDP_HEADER_BYTES = 8

/** `17 µs`, `20.4 ms`; negative where the clocks of two nodes differ. */
export function elapsedText(nanoseconds: bigint): string {
  const microseconds = Number(nanoseconds / 1000n)
  return Math.abs(microseconds) < 10_000 ? `${microseconds} µs` : `${(microseconds / 1000).toFixed(1)} ms`
}

/** Times count from `startNs`. Without `allSegments` one row stands for the segments behind the first, with `hint`. */
export function stepRows(trace: PacketTrace, startNs: bigint, allSegments: boolean, hint = '-v shows them'): StepRow[] {
  const rows = trace.direction === 'outbound' ? natRows(trace.nat) : []
  let before = trace.steps[0]!.step
  if (STEPS[before.kind].number !== 1) rows.push(detail('…', 'earlier steps not kept'))
  let frames = 0
  for (const recorded of trace.steps) {
    const { step, timeNs } = recorded
    if (!allSegments && frames > 0 && (step.kind === 'segment' || step.kind === 'encap')) continue
    rows.push(...explainGap(trace.direction, before, step).map((line) => rowOf('', line)))
    rows.push({
      ...rowOf(`${timeNs < startNs ? '' : '+'}${elapsedText(timeNs - startNs)}`, explainStep(step)),
      recorded,
    })
    if (step.kind === 'lookup' && step.entry !== null) rows.push(...kernelRows(trace.node, step.entry))
    if (step.kind === 'encap' && frames++ === 0) {
      rows.push(...headerRows(trace, step))
      const more = trace.frames.length - 1
      if (!allSegments && more > 0) rows.push(detail('…', `${pluralize(more, 'more segment')}; ${hint}`))
    }
    if (STEPS[step.kind].number > 0) before = step
  }
  return [...rows, ...reasonRows(trace), ...(trace.direction === 'inbound' ? natRows(trace.nat) : [])]
}

function rowOf(time: string, line: string): StepRow {
  return { time, label: line.slice(0, SENTENCE_COLUMN).trimEnd(), text: line.slice(SENTENCE_COLUMN) }
}

function detail(label: string, text: string): StepRow {
  return { time: '', label: `  ${label}`, text }
}

/** As `ip route`, `ip neigh` and `bridge fdb` print them. Plain UDP and IPv6 over IPv4 have no counterpart in flannel's kernel VTEP. */
function kernelRows(node: TracedNode, { prefix, vtep }: ForwardingEntry): StepRow[] {
  if (node.encapsulation !== 'vxlan' || typeof prefix.address !== typeof vtep.underlayAddress) return []
  const { device } = tunnelTowards(node, vtep.underlayAddress)
  const gateway = formatAddress(prefix.address)
  const mac = formatMac(vtep.mac)
  return [
    detail('', 'a kernel VTEP would use:'),
    detail('  route', `${formatPrefix(prefix)} via ${gateway} dev ${device} onlink`),
    detail('  neighbour', `${gateway} dev ${device} lladdr ${mac} PERMANENT`),
    detail('  FDB', `${mac} dev ${device} dst ${formatAddress(vtep.underlayAddress)} self permanent`),
  ]
}

function headerRows({ node, peer }: PacketTrace, step: Extract<Step, { kind: 'encap' }>): StepRow[] {
  if (peer === null) return []
  const isVxlan = node.encapsulation === 'vxlan'
  const isIpv6 = typeof peer.address === 'bigint'
  const innerBytes = step.length - step.headerLength
  const totalBytes = innerBytes + (isIpv6 ? IPV6_OVERHEAD_BYTES : IPV4_OVERHEAD_BYTES)[node.encapsulation]
  const ip = `${totalBytes - step.length - UDP_HEADER_BYTES} ${isIpv6 ? 'IPv6' : 'IPv4'}`
  const parts = [innerBytes, ...(isVxlan ? ['14 Ethernet', '8 VXLAN'] : []), `${UDP_HEADER_BYTES} UDP`, ip]
  const from = tunnelTowards(node, peer.address).underlayAddress
  return [
    detail(
      '  outer',
      `${from} → ${withPort(formatAddress(peer.address), peer.port)}${isVxlan ? `, VNI ${node.vni}` : ''}`,
    ),
    detail('  size', `${parts.join(' + ')} = ${totalBytes} bytes`),
  ]
}

/** Shows both values where a field of the frame differs from a setting of the node. */
function reasonRows({ reason, node, peer, frames: [frame] }: PacketTrace): StepRow[] {
  if (reason === null) return []
  const rows = [detail('reason', dropSentence(reason))]
  const compare = (layer: string, name: string, own: string | number) => {
    const found = frame && firstValue(describeLayers(frame.bytes, 0, frame.bytes.length, 'vxlan'), layer, name)
    if (found) rows.push(detail('', `the frame has ${found}, this node has ${own}`))
  }
  if (reason === 'vni-unknown') compare('VXLAN', 'vni', node.vni)
  if (reason === 'inner-destination-mac') compare('Ethernet', 'destination', tunnelTowards(node, peer?.address).mac)
  return rows
}

function natRows(nat: Translation | undefined): StepRow[] {
  if (nat === undefined) return []
  return (['destination', 'source'] as const)
    .filter((end) => nat.before[end] !== nat.after[end])
    .map((end) => detail('NAT', `the kernel changed the ${end} from ${nat.before[end]} to ${nat.after[end]}`))
}
