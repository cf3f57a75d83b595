// The chains that find the suffix in a query, at any position in its name and in any case.
import { DNS_HEADER_BYTES } from '../dns-transport.ts'
import { SHARED_DOMAIN } from '../stable-range.ts'
import type { Chains } from './table-parts.ts'

export const UDP_HEADER_BYTES = 8
/** With the label of the root (RFC 1035 §2.3.4). */
const MAX_NAME_BYTES = 255
/** In a rule, the kernel keeps the offset in one byte, and loads at most 16 bytes. */
const LOAD_LIMITS = { offset: 255, bytes: 16 }
const OFFSETS_PER_EXIT = 8

const SUFFIX = SHARED_DOMAIN.split('.').flatMap((label) => [label.length, ...Buffer.from(label.toUpperCase())])

/**
 * `find-suffix` returns to its caller if the packet has the suffix. It accepts any other packet, which ends the caller's base
 * chain. `refuse-query` rejects a packet with the suffix.
 */
export function suffixChains(): Chains {
  return {
    'find-suffix': [...searchRules(), 'accept'],
    'refuse-query': [
      'meta l4proto != { tcp, udp } accept',
      'jump find-suffix',
      'meta l4proto tcp reject with tcp reset',
      'reject',
    ],
  }
}

/** nftables cannot search a packet, so one rule tests each offset. Most end at their first byte, and the chain with a datagram. */
function searchRules(): string[] {
  return Array.from({ length: MAX_NAME_BYTES - SUFFIX.length }, (_, index) => {
    const offset = UDP_HEADER_BYTES + DNS_HEADER_BYTES + index
    const exit = index % OFFSETS_PER_EXIT === 0 ? [`udp length < ${offset + SUFFIX.length} accept`] : []
    return [...exit, `${suffixTest(offset)} return`]
  }).flat()
}

/** At the end of the longest names, the last bytes of the suffix are beyond the kernel's reach, and the others must do. */
function suffixTest(offset: number): string {
  if (offset < LOAD_LIMITS.offset) return `@th,${8 * offset},8 ${SUFFIX[0]} ${bytesTest(offset + 1, SUFFIX.slice(1))}`
  const skipped = Array<null>(offset - LOAD_LIMITS.offset).fill(null)
  return bytesTest(LOAD_LIMITS.offset, [...skipped, ...SUFFIX].slice(0, LOAD_LIMITS.bytes))
}

/** @param bytes a capital letter also matches the small one, and `null` matches any byte */
function bytesTest(offset: number, bytes: readonly (number | null)[]): string {
  const hex = (values: readonly number[]) => `0x${Buffer.from(values).toString('hex')}`
  const maskOf = (byte: number) => (/[A-Z]/.test(String.fromCharCode(byte)) ? 0xdf : 0xff)
  const mask = bytes.map((byte) => (byte === null ? 0 : maskOf(byte)))
  return `@th,${8 * offset},${8 * bytes.length} & ${hex(mask)} == ${hex(bytes.map((byte) => byte ?? 0))}`
}
