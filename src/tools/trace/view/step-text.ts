// Renders steps as sentences. The engine emits data; no other file renders it as text.
import {
  type Direction,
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

/** `3 lookup   10.244.2.0/24 → 192.0.2.2 …`: number in its direction's flow, name, what happened. */
export function explainStep(step: Step): string {
  return line(STEPS[step.kind].number, step.kind, stepSentence(step))
}

/** What it means if a packet reaches a later step of its direction without a trace of this one. */
const UNTRACED: Readonly<Record<Direction, readonly (readonly [number: number, name: string, sentence: string])[]>> = {
  outbound: [
    [2, 'check', 'passed: version and lengths are valid'],
    [5, 'segment', 'skipped: one packet, its checksum is complete'],
  ],
  inbound: [
    [3, 'source-check', 'skipped: the source check is off'],
    [5, 'checksum', 'skipped: not a whole TCP or UDP packet'],
    [6, 'merge', 'skipped: the packet cannot be coalesced'],
  ],
}

/** Lines as of {@link explainStep} for the numbers between two consecutive steps of one packet. */
export function explainGap(direction: Direction, before: Step, after: Step): string[] {
  return UNTRACED[direction]
    .filter(([number]) => number > STEPS[before.kind].number && number < STEPS[after.kind].number)
    .map((untraced) => line(...untraced))
}

/** Where the sentence begins in the line of a step, after its number and name. */
export const SENTENCE_COLUMN = 15

function line(number: number, name: string, sentence: string): string {
  return `${number === 0 ? ' ' : number} ${name} `.padEnd(SENTENCE_COLUMN) + sentence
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
    case 'encap':
      return `${step.headerLength} bytes of tunnel header in front${step.outerTos & 3 ? `, outer ECN ${ecnText(step.outerTos)}` : ''}`
    case 'send':
      return `${pluralize(step.packets, 'packet')}, ${step.bytes} bytes to ${endpoint(step)}${outcome(step.errno)}`
    case 'receive':
      return `${step.length} bytes from ${endpoint(step)}${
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

function ecnText(tos: number): string {
  return ECN_NAMES[tos & 3] ?? 'Not-ECT'
}

function outcome(errno: number): string {
  return errno === 0 ? '' : `: failed, errno ${errno} (${packetErrnoName(errno) ?? 'see man errno'})`
}

/** `192.168.56.12:8472`, `[fd00::12]:8472`. */
function endpoint({ address, port }: { readonly address: number | bigint; readonly port: number }): string {
  return withPort(formatAddress(address), port)
}
