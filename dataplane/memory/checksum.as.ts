// The Internet checksum (RFC 1071), compiled from AssemblyScript to WebAssembly with and without SIMD. It works on the
// packet memory, so that nothing is copied.
// The reference implementation is dataplane/wire/internet-checksum.ts.

/**
 * One's-complement sum of `length` bytes at `at`, folded to 16 bits, in network byte order: the checksum before it is
 * complemented. An odd last byte counts as the upper byte of a word. `length` is at most 256 KiB. It reads up to 16 bytes behind
 * the end, and ignores them.
 *
 * Words of 32 bits are added in the machine's (little-endian) order, and the bytes are swapped once at the end, which gives the
 * same sum (RFC 1071 §2 B and C).
 */
export function sum(at: usize, length: u32): u32 {
  return finish(ASC_FEATURE_SIMD ? sumSimd(at, length, false, 0) : sumScalar(at, length))
}

/** As {@link sum} of the bytes at `from`, which are copied to `to` in the same pass. The regions must not overlap. */
export function copyAndSum(to: usize, from: usize, length: u32): u32 {
  if (ASC_FEATURE_SIMD && length >= 16) {
    copy16(to + length - 16, from + length - 16)
    return finish(sumSimd(from, length, true, to))
  }
  copy(to, from, length)
  return sum(from, length)
}

/** Copies between regions that do not overlap. For short ones a loop is faster than `memory.copy`, which calls V8. */
export function copy(to: usize, from: usize, length: u32): void {
  if (length < 16) {
    for (let done: u32 = 0; done < length; done++) store<u8>(to + done, load<u8>(from + done))
    return
  }
  for (let done: u32 = 0; done < length - 16; done += 16) copy16(to + done, from + done)
  copy16(to + length - 16, from + length - 16)
}

/** Copies whole packets. The regions may overlap. */
export function move(to: usize, from: usize, length: u32): void {
  memory.copy(to, from, length)
}

@inline
function copy16(to: usize, from: usize): void {
  if (ASC_FEATURE_SIMD) v128.store(to, v128.load(from))
  else {
    store<u64>(to, load<u64>(from))
    store<u64>(to, load<u64>(from, 8), 8)
  }
}

/** Folds a sum, and swaps its bytes. */
@inline
export function finish(total: u64): u32 {
  let folded: u32 = <u32>((total & 0xffff) + ((total >> 16) & 0xffff) + (total >> 32))
  folded = (folded & 0xffff) + (folded >> 16)
  folded = (folded & 0xffff) + (folded >> 16)
  return ((folded & 0xff) << 8) | (folded >> 8)
}

function sumScalar(at: usize, length: u32): u64 {
  let total: u64 = 0
  for (const end: usize = at + (length & ~15); at < end; at += 16) {
    total += <u64>load<u32>(at) + <u64>load<u32>(at, 4) + <u64>load<u32>(at, 8) + <u64>load<u32>(at, 12)
  }
  for (const end: usize = at + (length & 14); at < end; at += 2) total += <u64>load<u16>(at)
  return length & 1 ? total + <u64>load<u8>(at) : total
}

/**
 * Adds words in lanes of 32 bits, and lets them wrap. Beside that it estimates the sum of their upper halves, from averages, which
 * is cheaper than to count the carries. An estimate within 2^15 of the truth is enough to restore them. It is off by at most 12 for
 * each 128 bytes. If it `copies`, it stores all whole blocks of 16 bytes at `to`.
 */
@inline
function sumSimd(at: usize, length: u32, copies: bool, to: usize): u64 {
  let wrapped = i32x4.splat(0)
  let upper = i32x4.splat(0)
  for (const end: usize = at + (length & ~127); at < end; at += 128, to += 128) {
    const a = v128.load(at), b = v128.load(at, 16), c = v128.load(at, 32), d = v128.load(at, 48)
    const e = v128.load(at, 64), f = v128.load(at, 80), g = v128.load(at, 96), h = v128.load(at, 112)
    if (copies) {
      v128.store(to, a), v128.store(to, b, 16), v128.store(to, c, 32), v128.store(to, d, 48)
      v128.store(to, e, 64), v128.store(to, f, 80), v128.store(to, g, 96), v128.store(to, h, 112)
    }
    wrapped = i32x4.add(wrapped, i32x4.add(add4(a, b, c, d), add4(e, f, g, h)))
    const average = i16x8.avgr_u(average4(a, b, c, d), average4(e, f, g, h))
    upper = i32x4.add(upper, i32x4.shr_u(average, 16))
  }
  upper = i32x4.shl(upper, 3)
  for (const end: usize = at + (length & 112); at < end; at += 16, to += 16) {
    const block = v128.load(at)
    if (copies) v128.store(to, block)
    wrapped = i32x4.add(wrapped, block)
    upper = i32x4.add(upper, i32x4.shr_u(block, 16))
  }
  const isInside = i8x16.lt_s(i8x16(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15), i8x16.splat(<i8>(length & 15)))
  const last = v128.and(v128.load(at), isInside)
  upper = i32x4.add(upper, i32x4.shr_u(last, 16))
  // What the estimate lacks, as signed numbers.
  const rest = i32x4.sub(i32x4.add(wrapped, last), i32x4.shl(upper, 16))
  const pairs = i64x2.add(i64x2.shl(widenAndAdd(upper), 16), widenAndAdd(rest))
  return i64x2.extract_lane(pairs, 0) + i64x2.extract_lane(pairs, 1)
}

@inline
function add4(a: v128, b: v128, c: v128, d: v128): v128 {
  return i32x4.add(i32x4.add(a, b), i32x4.add(c, d))
}

@inline
function average4(a: v128, b: v128, c: v128, d: v128): v128 {
  return i16x8.avgr_u(i16x8.avgr_u(a, b), i16x8.avgr_u(c, d))
}

@inline
function widenAndAdd(lanes: v128): v128 {
  return i64x2.add(i64x2.extend_low_i32x4_s(lanes), i64x2.extend_high_i32x4_s(lanes))
}
