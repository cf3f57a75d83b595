// The lines of `trace -o json`, and their reader: one `start`, a `packet` for each journey, one `end`.
// docs/trace.schema.json describes them. Fields are added, never renamed.

import {
  DROP_REASONS,
  type ForwardingEntry,
  formatAddress,
  formatMac,
  formatPrefix,
  parseIpAddress,
  parseIpPrefix,
  parseMac,
  type RecordedStep,
  STEPS,
  type Step,
} from '../../../../dataplane/index.ts'
import { bytesOfHex } from '../../../base/bytes.ts'
import { summarizePacket } from '../../capture/packet-summary.ts'
import { type PacketTrace, packetTraceOf, type TracedNode } from '../packet-trace.ts'
import type { Journey, JourneySource } from './journey.ts'

export type StartLine = ReturnType<typeof startLine>
export type PacketLine = ReturnType<typeof packetLine>
export type LastLine = ReturnType<typeof lastTraceLine>

/** `selection` is as in `Coverage`: which of the source's packets are written. */
export function startLine({ coverage, names }: JourneySource, selection: string | null) {
  const nodes = coverage.map(({ node, addresses }) => ({ ...node, addresses }))
  return { version: 1, type: 'start' as const, nodes, names: Object.fromEntries(names), selection }
}

export function lastTraceLine({ coverage, lostRecords }: JourneySource) {
  const spans = coverage.map(({ node, sinceNs, untilNs, stalls }) => {
    const times = stalls.map((stall) => ({ sinceNs: `${stall.sinceNs}`, untilNs: `${stall.untilNs}` }))
    return { node: node.name, sinceNs: `${sinceNs}`, untilNs: `${untilNs ?? sinceNs}`, stalls: times }
  })
  return { version: 1, type: 'end' as const, lostRecords, spans }
}

export function packetLine({ traces, verdict, reason }: Journey) {
  const { id, timeNs, inner } = traces[0]
  const summary = summarizePacket(inner)
  return {
    version: 1,
    type: 'packet' as const,
    id,
    time: isoMicroseconds(timeNs),
    verdict,
    reason,
    about: reason && DROP_REASONS[reason].about,
    protocol: summary?.protocol ?? null,
    source: summary?.source ?? null,
    sourcePort: summary?.sourcePort ?? null,
    destination: summary?.destination ?? null,
    destinationPort: summary?.destinationPort ?? null,
    length: inner?.length ?? null,
    traces: traces.map((trace) => ({
      node: trace.node.name,
      worker: trace.worker,
      direction: trace.direction,
      verdict: trace.verdict,
      reason: trace.reason,
      peer: trace.peer && formatAddress(trace.peer.address),
      lostBefore: trace.lostBefore,
      nat: trace.nat ?? null,
      steps: trace.steps.map(stepFields),
    })),
  }
}

/** `2026-01-31T09:12:40.123456Z`. */
export function isoMicroseconds(timeNs: bigint): string {
  const microseconds = `${(timeNs / 1000n) % 1000n}`.padStart(3, '0')
  return new Date(Number(timeNs / 1_000_000n)).toISOString().replace('Z', `${microseconds}Z`)
}

const ADDRESS_FIELDS = ['address', 'source', 'destination', 'to']

/** Returns a step as JSON data: addresses as text, and its bytes, if any, in `hex`. */
export function stepFields({ timeNs, step, bytes }: RecordedStep): Record<string, unknown> {
  const { at: _at, payloadAt: _payloadAt, ...fields }: Record<string, unknown> = step
  for (const name of ADDRESS_FIELDS) if (name in fields) fields[name] = formatAddress(fields[name] as number | bigint)
  if ('entry' in step) fields.entry = step.entry && entryFields(step.entry)
  if (bytes.length > 0) fields.hex = Buffer.from(bytes).toString('hex')
  return { timeNs: `${timeNs}`, ...fields }
}

function entryFields({ prefix, vtep: { underlayAddress, port, mac, vni } }: ForwardingEntry) {
  return { subnet: formatPrefix(prefix), address: formatAddress(underlayAddress), port, mac: formatMac(mac), vni }
}

/** Rebuilds traces from their steps. @throws Error for a line of another shape */
export function tracesInLine(line: PacketLine, nodes: readonly TracedNode[]): PacketTrace[] {
  return line.traces.map(({ node: name, worker, steps, lostBefore, nat }) => {
    const node = nodes.find((candidate) => candidate.name === name) ?? invalid('node')
    checkIntegers({ worker, lostBefore })
    const recorded = steps.map((fields) => stepFromFields(fields, worker))
    return { ...packetTraceOf(node, recorded, lostBefore), ...(nat ? { nat } : {}) }
  })
}

function stepFromFields({ timeNs, hex = '', ...fields }: Record<string, unknown>, worker: number): RecordedStep {
  if (!/^\d{1,19}$/.test(`${timeNs}`)) invalid('timeNs')
  if (!Object.hasOwn(STEPS, `${fields.kind}`)) invalid('kind')
  checkIntegers({ id: fields.id, errno: fields.errno })
  if (fields.kind === 'drop' && !Object.hasOwn(DROP_REASONS, `${fields.reason}`)) invalid('reason')
  for (const name of ADDRESS_FIELDS) if (name in fields) fields[name] = addressIn(`${fields[name]}`)
  if (fields.entry) {
    const { subnet, address, port, mac, vni } = fields.entry as ReturnType<typeof entryFields>
    const vtep = { underlayAddress: addressIn(address), port, mac: parseMac(mac) ?? invalid('mac'), vni }
    fields.entry = { prefix: parseIpPrefix(subnet) ?? invalid('subnet'), vtep }
  }
  return { timeNs: BigInt(`${timeNs}`), worker, step: fields as Step, bytes: bytesOfHex(`${hex}`) }
}

/** @throws Error for a field that is present and is not an unsigned integer of 32 bits */
function checkIntegers(fields: Record<string, unknown>): void {
  for (const [name, value = 0] of Object.entries(fields)) if (value !== Number(value) >>> 0) invalid(name)
}

function addressIn(text: string): number | bigint {
  return parseIpAddress(text) ?? invalid('address')
}

function invalid(field: string): never {
  throw new Error(`invalid ${field}`)
}
