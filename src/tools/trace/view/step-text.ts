// Renders steps as sentences. The engine emits data; no other file renders it as English text.
import {
  type Direction,
  DROP_REASON_NAMES,
  DROP_REASONS,
  type DropReason,
  type ForwardingEntry,
  formatAddress,
  formatEntry,
  formatMac,
  gsoTypeName,
  packetErrnoName,
  STEPS,
  type Step,
} from '../../../../dataplane/index.ts'
import { pluralize, withPort } from '../../../base/text.ts'

const ECN_NAMES = ['Not-ECT', 'ECT(1)', 'ECT(0)', 'CE'] as const

export interface ExplainedStep {
  /** The position among the steps of its direction; `null` for a step that may come anywhere, such as a drop. */
  readonly number: number | null
  readonly name: string
  /** What happened. */
  readonly text: string
}

export function explainStep(step: Step, sentence = stepSentence): ExplainedStep {
  return { number: STEPS[step.kind].number || null, name: step.kind, text: sentence(step) }
}

/** What it means that a step is absent, for those that the engine does not always record. */
const UNRECORDED_TEXTS = {
  check: 'passed: version and lengths are valid',
  segment: 'skipped: one packet, its checksum is complete',
  'source-check': 'skipped: the source check is off',
  checksum: 'skipped: not a whole TCP or UDP packet',
  merge: 'skipped: the packet cannot be coalesced',
}

const UNRECORDED = {
  outbound: [
    { number: 2, name: 'check' },
    { number: 5, name: 'segment' },
  ],
  inbound: [
    { number: 3, name: 'source-check' },
    { number: 5, name: 'checksum' },
    { number: 6, name: 'merge' },
  ],
} as const

/** Returns the steps whose numbers lie between two consecutive recorded steps of one packet. */
export function explainGap(direction: Direction, before: Step, after: Step, texts = UNRECORDED_TEXTS): ExplainedStep[] {
  return [...UNRECORDED[direction]]
    .filter(({ number }) => number > STEPS[before.kind].number && number < STEPS[after.kind].number)
    .map(({ number, name }) => ({ number, name, text: texts[name] }))
}

/** Columns that the number and the name of a step take on a terminal. */
const LABEL_COLUMNS = 15

/** Returns number and name as they precede the text on a terminal, padded so that all texts begin in one column. */
export function stepLabel({ number, name }: Pick<ExplainedStep, 'number' | 'name'>): string {
  return `${number ?? ' '} ${name} `.padEnd(LABEL_COLUMNS)
}

/** Returns `3 lookup       10.244.2.2 is behind …`. */
export function stepLine(step: ExplainedStep): string {
  return stepLabel(step) + step.text
}

/** Returns number and name for a page: `3 lookup`, `drop`. */
export function stepTitle({ number, name }: ExplainedStep): string {
  return number === null ? name : `${number} ${name}`
}

/** `no-route: no lease covers …`: the name of the counter, and the words that `status` prints for it. */
export function dropSentence(reason: DropReason): string {
  return `${reason}: ${DROP_REASONS[reason].about}`
}

/** What happened in a step, without its number and name. */
export function stepSentence(step: Step): string {
  switch (step.kind) {
    case 'tun-read':
      return `${step.length} bytes from the TUN${gsoText(step.gsoType, step.gsoSize)}${step.needsChecksum ? ', checksum partial' : ''}`
    case 'lookup':
      return step.entry === null
        ? `no lease covers ${formatAddress(step.destination)} (table generation ${step.generation})`
        : `${formatAddress(step.destination)} is behind ${vtepText(step.entry)} (table generation ${step.generation})`
    case 'fit':
      return `${step.length} bytes, the tunnel MTU is ${step.mtuBytes}`
    case 'segment':
      return `segment ${step.index + 1}: ${step.headerLength + step.payloadLength} bytes`
    case 'checksum':
      return `transport checksum ${step.verdict}`
    case 'encap': {
      const header =
        step.headerLength === 0
          ? 'no tunnel header, only the outer ones'
          : `${step.headerLength} bytes of tunnel header in front`
      return `${header}${step.outerTos & 3 ? `, outer ECN ${ecnText(step.outerTos)}` : ''}`
    }
    case 'send':
      return `${pluralize(step.packets, 'packet')}, ${step.bytes} bytes to ${endpointText(step)}${outcome(step.errno)}`
    case 'receive':
      return `${step.length} bytes from ${endpointText(step)}${
        step.segmentSize > 0 ? `, a GRO batch of ${step.segmentSize} bytes each` : ''
      }`
    case 'decap':
      return `tunnel header accepted: ${step.length} bytes inside`
    case 'source-check':
      return step.entry === null
        ? `no lease covers the inner source ${formatAddress(step.source)}`
        : `inner source ${formatAddress(step.source)} lies in ${vtepText(step.entry)}`
    case 'ecn':
      return `outer ${ecnText(step.outer)}, inner ${ecnText(step.innerBefore)} → ${ecnText(step.inner)}`
    case 'merge':
      return step.index === 0 ? 'opens a super-packet' : `coalesced into it as number ${step.index + 1}`
    case 'tun-write':
      return `${pluralize(step.packets, 'packet')}, ${step.bytes} bytes into the TUN${gsoText(step.gsoType, step.gsoSize)}${outcome(step.errno)}`
    case 'drop':
      return `${pluralize(step.packets, 'packet')} dropped: ${step.reason}`
    case 'icmp-answer':
      return `ICMP type ${step.type} code ${step.code} to ${formatAddress(step.to)}${step.suppressed ? ' (suppressed)' : ''}`
  }
}

function vtepText(entry: ForwardingEntry): string {
  return entry.vtep.mac === 0 ? formatEntry(entry) : `${formatEntry(entry)} (VTEP ${formatMac(entry.vtep.mac)})`
}

function gsoText(gsoType: number, gsoSize: number): string {
  return gsoType === 0 ? '' : `, a ${gsoTypeName(gsoType)} super-packet to be segmented at ${gsoSize}`
}

export function ecnText(tos: number): string {
  return ECN_NAMES[tos & 3] ?? 'Not-ECT'
}

function outcome(errno: number): string {
  return errno === 0 ? '' : `: failed, ${errnoText(errno)}`
}

export function errnoText(errno: number): string {
  return `errno ${errno} (${packetErrnoName(errno) ?? 'see man errno'})`
}

/** `192.168.56.12:8472`, `[fd00::12]:8472`; IP in IP has no port. */
export function endpointText({ address, port }: { readonly address: number | bigint; readonly port: number }): string {
  return withPort(formatAddress(address), port || null)
}

const meanings = DROP_REASON_NAMES.map((reason) => [reason, DROP_REASONS[reason].about])

/** The words in which journeys and their steps are told. The web page passes those of its language instead. */
export const TRACE_WORDS = {
  step: stepSentence,
  unrecorded: UNRECORDED_TEXTS,
  dropReasons: Object.fromEntries(meanings) as Record<DropReason, string>,
  bytes: (count: number) => pluralize(count, 'byte'),
  earlierSteps: 'earlier steps not kept',
  moreSegments: (count: number) => `${pluralize(count, 'more segment')}; -v shows them`,
  kernelIpip: "the kernel's ipip device would use:",
  kernelVtep: 'a kernel VTEP would use:',
  mismatch: (found: string, own: string) => `the frame has ${found}, this node has ${own}`,
  nat: (end: 'source' | 'destination', before: string, after: string) =>
    `the kernel changed the ${end} from ${before} to ${after}`,
  noIpHeader: (size: string) => `no IP header, ${size}`,
  noBytes: 'bytes not kept',
  title: (packet: string, size: string, segments: number) =>
    `${packet}, ${size}${segments > 1 ? ` in ${segments} segments` : ''}`,
  delivered: (node: string, elapsed: string) => `delivered to the kernel of ${node} after ${elapsed}`,
  damaged: (delivered: string) => `${delivered}, with a wrong checksum`,
  sent: (from: string, to: string) => `sent from ${from} to ${to}`,
  dropped: (node: string, reason: string) => `dropped on ${node}: ${reason}`,
  lost: (from: string, to: string, lost: number, segments: number) =>
    `lost between ${from} and ${to}${segments > 1 ? `: ${lost} of ${segments} segments` : ''}`,
  incomplete: 'incomplete: later steps not kept',
}

export type TraceWords = Readonly<typeof TRACE_WORDS>
