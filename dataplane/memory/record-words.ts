// Times and packet bytes in the records of traces and drops, which consist of 32-bit words. Writing allocates nothing.
import type { PacketMemory } from './packet-memory.ts'

/** Seconds and nanoseconds. */
export const TIME_WORDS = 2

/** Writes a time in milliseconds, 0 or more, at that index. */
export function writeTime(words: Int32Array, index: number, timeMs: number): void {
  const seconds = Math.floor(timeMs / 1000)
  words[index] = seconds
  words[index + 1] = (timeMs - seconds * 1000) * 1e6
}

export function readTimeNs(words: Int32Array, index: number): bigint {
  return BigInt(words[index]!) * 1_000_000_000n + BigInt(words[index + 1]!)
}

/** Copies `length` bytes at `at` to the words from `index` on, padded with zeros. All supported CPUs are little-endian. */
export function copyToWords(
  { view }: PacketMemory,
  at: number,
  length: number,
  words: Int32Array,
  index: number,
): void {
  const whole = length >> 2
  for (let word = 0; word < whole; word++) words[index + word] = view.getInt32(at + word * 4, true)
  if ((length & 3) === 0) return
  let last = 0
  for (let done = length - 1; done >= whole * 4; done--) last = (last << 8) | view.getUint8(at + done)
  words[index + whole] = last
}
