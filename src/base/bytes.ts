// Byte arrays for code that also runs in a browser. In Node, its pool and its native loops keep a busy trace cheap.
const native = globalThis.Buffer as BufferConstructor | undefined

/** The result may be a part of a larger ArrayBuffer. */
export function zeroBytes(length: number): Uint8Array {
  return native?.allocUnsafe(length).fill(0) ?? new Uint8Array(length)
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  const whole = zeroBytes(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    whole.set(part, at)
    at += part.length
  }
  return whole
}

/** Reads pairs of hex digits up to the first other character. */
export function bytesOfHex(hex: string): Uint8Array {
  return native?.from(hex, 'hex') ?? Uint8Array.from(hex.match(/[\da-f]{2}/giy) ?? [], (pair) => Number(`0x${pair}`))
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return native ? native.compare(a, b) === 0 : a.length === b.length && a.every((byte, at) => byte === b[at])
}

export function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length)
}
