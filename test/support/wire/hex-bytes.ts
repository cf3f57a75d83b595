// Bytes as hex digits, with spaces for readability.

/** `'08 00 00 00'` or `'08000000'` to bytes. Throws if it is not a whole number of bytes. */
export function bytesFrom(hex: string): Uint8Array {
  const digits = hex.replace(/\s/g, '')
  if (!/^([0-9a-f]{2})*$/i.test(digits)) throw new Error(`not hex: ${hex}`)
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))
}

/** Returns a copy with other bytes from `at` on. */
export function patched(bytes: Uint8Array, at: number, hex: string): Uint8Array {
  const copy = Uint8Array.from(bytes)
  copy.set(bytesFrom(hex), at)
  return copy
}
