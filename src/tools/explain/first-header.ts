// Guesses at which header pasted bytes start: it dissects them from each candidate and weighs the checks that pass.
import type { Layer } from '../../../dataplane/index.ts'
import { dissectFrame } from '../capture/dissect/dissect.ts'
import { announcedLength, type Header, hasValid, isIpHeader } from '../capture/dissect/frame.ts'

/** The most common first. */
export const FIRST_HEADERS = ['ethernet', 'ipv4', 'ipv6', 'vxlan', 'udp', 'sll2', 'sll', 'virtio-net', 'arp'] as const

export interface FirstHeader {
  readonly layer: Layer
  /** `given` by the capture file or by the operator. */
  readonly certainty: 'given' | 'sure' | 'likely' | 'guess'
  /** The checks that passed. */
  readonly evidence: readonly string[]
}

/** Random bytes pass a check with a probability of about 2^-bits. */
type Check = readonly [bits: number, what: string, passed: boolean]

const SURE_BITS = 20
const LIKELY_BITS = 8

export function guessFirstHeader(bytes: Uint8Array): FirstHeader {
  let best = { layer: 'ethernet' as Layer, bits: 0, checks: [] as Check[] }
  for (const layer of FIRST_HEADERS) {
    const checks = dissectFrame({ bytes, first: layer })
      .flatMap((header, index, headers) => checksOf(header, headers[index + 1], bytes.length))
      .filter(([, , passed]) => passed)
    const bits = checks.reduce((sum, [weight]) => sum + weight, 0)
    if (bits > best.bits) best = { layer, bits, checks }
    if (bits > SURE_BITS) break
  }
  const certainty = best.bits >= SURE_BITS ? 'sure' : best.bits >= LIKELY_BITS ? 'likely' : 'guess'
  return { layer: best.layer, certainty, evidence: [...new Set(best.checks.map(([, what]) => what))] }
}

function checksOf(header: Header, next: Header | undefined, frameBytes: number): Check[] {
  const valid = (...names: string[]) => hasValid(header, ...names)
  if (isIpHeader(header) && valid('version')) {
    return [
      [4, 'IP version', true],
      [16, 'IP length', header.at + announcedLength(header) === frameBytes],
      [16, 'IPv4 checksum', valid('headerWords', 'checksum', 'destination')],
    ]
  }
  // A Linux cooked v2 header for IPv4 starts with the same four bytes as VXLAN, so this check alone does not settle it.
  if (header.layer === 'VXLAN') return [[16, 'VXLAN flags', valid('flags', 'reserved1', 'reserved2')]]
  if (header.layer === 'ARP') return [[32, 'ARP types', valid('hardwareType', 'protocolType', 'targetAddress')]]
  return [[14, 'EtherType', valid('etherType') && next !== undefined && next.layer !== 'payload']]
}
