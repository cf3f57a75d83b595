// The first word of WireGuard's messages (its whitepaper, section 5.4), by which a capture shows what a datagram is.
import { type Field, lengthOf, readFields } from './field.ts'

export const FIELDS = [
  { name: 'type', bit: 0, bits: 8, about: '1 handshake initiation, 2 handshake response, 3 cookie reply, 4 data' },
  { name: 'reserved', bit: 8, bits: 24, about: 'always 0' },
] as const satisfies readonly Field[]

/** Bytes of a data message around its packet: header and authentication tag. */
export const DATA_OVERHEAD_BYTES = 32

const DATA = 4
/** By type; each has one length. */
const FIXED_MESSAGES: Readonly<Record<number, { readonly name: string; readonly bytes: number }>> = {
  1: { name: 'handshake initiation', bytes: 148 },
  2: { name: 'handshake response', bytes: 92 },
  3: { name: 'cookie reply', bytes: 64 },
  [DATA]: { name: 'keepalive', bytes: DATA_OVERHEAD_BYTES },
}

/** Returns the name of the message at `at`; `null` for other bytes. `length`: of the UDP payload, which `buf` may cut short. */
export function messageName(buf: Uint8Array, at: number, length: number): string | null {
  if (buf.length - at < lengthOf(FIELDS)) return null
  const { type, reserved } = readFields(FIELDS, buf, at)
  const fixed = FIXED_MESSAGES[type]
  if (reserved !== 0 || fixed === undefined) return null
  if (length === fixed.bytes) return fixed.name
  return type === DATA && length > DATA_OVERHEAD_BYTES ? 'data message' : null
}
