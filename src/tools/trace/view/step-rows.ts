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
  TUNNEL_HEADERS,
} from '../../../../dataplane/index.ts'
import { withPort } from '../../../base/text.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { firstValue } from '../../capture/packet-summary.ts'
import { type PacketTrace, type TracedNode, type Translation, tunnelTowards } from '../packet-trace.ts'
import { type ExplainedStep, explainGap, explainStep, TRACE_WORDS, type TraceWords } from './step-text.ts'

export interface StepRow extends ExplainedStep {
  /** `+17 µs`; empty for a row that is not a recorded step. */
  readonly time: string
  /** 0 for a step, 1 for a detail of a step, 2 for an item of a list of details. The name of a detail may be empty. */
  readonly depth: 0 | 1 | 2
  readonly recorded?: RecordedStep
}

/** `17 µs`, `20.4 ms`; negative where the clocks of two nodes differ. */
export function elapsedText(nanoseconds: bigint): string {
  const microseconds = Number(nanoseconds / 1000n)
  return Math.abs(microseconds) < 10_000 ? `${microseconds} µs` : `${(microseconds / 1000).toFixed(1)} ms`
}

/**
 * Returns the rows of a trace, with times that count from `startNs`.
 * @param allSegments false: of a super-packet only the first segment gets rows, and one row counts the others
 */
export function stepRows(trace: PacketTrace, startNs: bigint, allSegments: boolean, words = TRACE_WORDS): StepRow[] {
  const rows = trace.direction === 'outbound' ? natRows(trace.nat, words) : []
  let lastNumbered = trace.steps[0]!.step
  if (STEPS[lastNumbered.kind].number !== 1) rows.push(detail('…', words.earlierSteps))
  let hasFirstFrame = false
  for (const recorded of trace.steps) {
    const { step, timeNs } = recorded
    if (!allSegments && hasFirstFrame && (step.kind === 'segment' || step.kind === 'encap')) continue
    const gaps = explainGap(trace.direction, lastNumbered, step, words.unrecorded)
    for (const gap of gaps) rows.push({ ...gap, time: '', depth: 0 })
    const time = `${timeNs < startNs ? '' : '+'}${elapsedText(timeNs - startNs)}`
    rows.push({ ...explainStep(step, words.step), time, depth: 0, recorded })
    if (step.kind === 'lookup' && step.entry !== null) rows.push(...kernelRows(trace.node, step.entry, words))
    if (step.kind === 'encap' && !hasFirstFrame) {
      hasFirstFrame = true
      rows.push(...headerRows(trace, step, words))
      const more = trace.frames.length - 1
      if (!allSegments && more > 0) rows.push(detail('…', words.moreSegments(more)))
    }
    if (STEPS[step.kind].number > 0) lastNumbered = step
  }
  return [...rows, ...reasonRows(trace, words), ...(trace.direction === 'inbound' ? natRows(trace.nat, words) : [])]
}

function detail(name: string, text: string): StepRow {
  return { time: '', depth: 1, number: null, name, text }
}

function item(name: string, text: string): StepRow {
  return { ...detail(name, text), depth: 2 }
}

/**
 * Returns the entries that flannel's kernel VTEP would use, as `ip route`, `ip neigh` and `bridge fdb` print them. It has
 * none for plain UDP and for IPv6 over IPv4.
 */
function kernelRows(node: TracedNode, { prefix, vtep }: ForwardingEntry, words: TraceWords): StepRow[] {
  const { linkKind, nextHop } = ENCAPSULATIONS[node.encapsulation]
  if (linkKind === null) return []
  if (nextHop === 'public-address') {
    const route = `${formatPrefix(prefix)} via ${formatAddress(vtep.underlayAddress)} dev ${node.device} onlink`
    return [detail('', words.kernelIpip), item('route', route)]
  }
  if (typeof prefix.address !== typeof vtep.underlayAddress) return []
  const { device } = tunnelTowards(node, vtep.underlayAddress)
  const gateway = formatAddress(prefix.address)
  const mac = formatMac(vtep.mac)
  return [
    detail('', words.kernelVtep),
    item('route', `${formatPrefix(prefix)} via ${gateway} dev ${device} onlink`),
    item('neighbour', `${gateway} dev ${device} lladdr ${mac} PERMANENT`),
    item('FDB', `${mac} dev ${device} dst ${formatAddress(vtep.underlayAddress)} self permanent`),
  ]
}

/** Returns the outer addresses of the first frame, and the bytes that each of its headers adds. */
function headerRows({ node, peer }: PacketTrace, step: Extract<Step, { kind: 'encap' }>, words: TraceWords): StepRow[] {
  if (peer === null) return []
  const isVxlan = ENCAPSULATIONS[node.encapsulation].headers.includes('vxlan')
  const isIpv6 = typeof peer.address === 'bigint'
  const innerBytes = step.length - step.headerLength
  const totalBytes = innerBytes + (isIpv6 ? IPV6_OVERHEAD_BYTES : IPV4_OVERHEAD_BYTES)[node.encapsulation]
  const { udpBytes } = TUNNEL_HEADERS[node.encapsulation]
  const ipHeaderBytes = totalBytes - step.length - udpBytes
  const ip = `${ipHeaderBytes} ${isIpv6 ? 'IPv6' : 'IPv4'}`
  const parts = [
    innerBytes,
    ...(isVxlan ? ['14 Ethernet', '8 VXLAN'] : []),
    ...(udpBytes ? [`${udpBytes} UDP`] : []),
    ip,
  ]
  const from = tunnelTowards(node, peer.address).underlayAddress
  const kind = { vxlan: `, VNI ${node.vni}`, udp: '', ipip: ', IP protocol 4' }[node.encapsulation]
  return [
    item('outer', `${from} → ${withPort(formatAddress(peer.address), peer.port || null)}${kind}`),
    item('size', `${parts.join(' + ')} = ${words.bytes(totalBytes)}`),
  ]
}

/** Shows both values where a field of the frame differs from a setting of the node. */
function reasonRows({ reason, node, peer, frames: [frame] }: PacketTrace, words: TraceWords): StepRow[] {
  if (reason === null) return []
  const rows = [detail('reason', `${reason}: ${words.dropReasons[reason]}`)]
  const compare = (layer: string, name: string, own: string | number) => {
    const found = frame && firstValue(describeLayers(frame.bytes, 0, frame.bytes.length, 'vxlan'), layer, name)
    if (found) rows.push(detail('', words.mismatch(found, `${own}`)))
  }
  if (reason === 'vni-unknown') compare('VXLAN', 'vni', node.vni)
  if (reason === 'inner-destination-mac') compare('Ethernet', 'destination', tunnelTowards(node, peer?.address).mac)
  return rows
}

function natRows(nat: Translation | undefined, words: TraceWords): StepRow[] {
  if (nat === undefined) return []
  return (['destination', 'source'] as const)
    .filter((end) => nat.before[end] !== nat.after[end])
    .map((end) => detail('NAT', words.nat(end, nat.before[end], nat.after[end])))
}
