// The Internet checksum (RFC 1071), compiled from AssemblyScript to WebAssembly with and without SIMD. It works on the
// packet memory, so that nothing is copied.
// The reference implementation is dataplane/wire/internet-checksum.ts.

/**
 * One's-complement sum of `length` bytes at `at`, folded to 16 bits, in network byte order: the checksum before it is
 * complemented. An odd last byte counts as the upper byte of a word. `length` is at most 256 KiB.
 *
 * Words are added in the machine's (little-endian) order and the bytes swapped once at the end, which gives the same sum
 * (RFC 1071 §2 B).
 */
export function sum(at: usize, length: u32): u32 {
  const total: u64 = ASC_FEATURE_SIMD ? sumBlocksSimd(at, length) : sumBlocksScalar(at, length)
  return finish(total, at + (length & ~15), length & 15)
}

/** As {@link sum} of the bytes at `from`, which are copied to `to` in the same pass. The regions must not overlap. */
export function copyAndSum(to: usize, from: usize, length: u32): u32 {
  if (!ASC_FEATURE_SIMD) {
    copy(to, from, length)
    return sum(from, length)
  }
  const blocks: u32 = length & ~15
  const total: u64 = copyBlocksSimd(to, from, blocks)
  copy(to + blocks, from + blocks, length & 15)
  return finish(total, from + blocks, length & 15)
}

/** Copies between regions that do not overlap. For short ones a loop is faster than `memory.copy`, which calls V8. */
export function copy(to: usize, from: usize, length: u32): void {
  let done: u32 = 0
  for (; done + 8 <= length; done += 8) store<u64>(to + done, load<u64>(from + done))
  for (; done < length; done++) store<u8>(to + done, load<u8>(from + done))
}

/** Copies whole packets. The regions may overlap. */
export function move(to: usize, from: usize, length: u32): void {
  memory.copy(to, from, length)
}

/** Adds the `left` bytes at `at` to an unfolded sum, folds it, and swaps its bytes. */
@inline
function finish(total: u64, at: usize, left: u32): u32 {
  while (left >= 2) {
    total += <u64>load<u16>(at)
    at += 2
    left -= 2
  }
  if (left != 0) total += <u64>load<u8>(at)
  let folded: u32 = <u32>((total & 0xffff) + ((total >> 16) & 0xffff) + (total >> 32))
  folded = (folded & 0xffff) + (folded >> 16)
  folded = (folded & 0xffff) + (folded >> 16)
  return ((folded & 0xff) << 8) | (folded >> 8)
}

/** Unfolded sum of the whole blocks of 16 bytes. 32-bit words fold to the same sum as 16-bit words (RFC 1071 §2 C). */
function sumBlocksScalar(at: usize, length: u32): u64 {
  let total: u64 = 0
  for (const end: usize = at + (length & ~15); at < end; at += 16) {
    total += <u64>load<u32>(at) + <u64>load<u32>(at, 4) + <u64>load<u32>(at, 8) + <u64>load<u32>(at, 12)
  }
  return total
}

/** Unfolded sum of the whole blocks of 16 bytes. Each 32-bit lane grows by at most 2 × 0xffff per block. */
@inline
function sumBlocksSimd(at: usize, length: u32): u64 {
  let lanes: v128 = i32x4.splat(0)
  const unrolledEnd: usize = at + (length & ~63)
  while (at < unrolledEnd) {
    lanes = i32x4.add(lanes, i32x4.extadd_pairwise_i16x8_u(v128.load(at)))
    lanes = i32x4.add(lanes, i32x4.extadd_pairwise_i16x8_u(v128.load(at, 16)))
    lanes = i32x4.add(lanes, i32x4.extadd_pairwise_i16x8_u(v128.load(at, 32)))
    lanes = i32x4.add(lanes, i32x4.extadd_pairwise_i16x8_u(v128.load(at, 48)))
    at += 64
  }
  let left: u32 = length & 63
  while (left >= 16) {
    lanes = i32x4.add(lanes, i32x4.extadd_pairwise_i16x8_u(v128.load(at)))
    at += 16
    left -= 16
  }
  return sumLanes(lanes)
}

/** As {@link sumBlocksSimd}, and copies the blocks. `length` is a multiple of 16. */
@inline
function copyBlocksSimd(to: usize, from: usize, length: u32): u64 {
  let lanes: v128 = i32x4.splat(0)
  const end: usize = from + length
  for (const unrolledEnd: usize = from + (length & ~31); from < unrolledEnd; from += 32, to += 32) {
    const first = v128.load(from)
    const second = v128.load(from, 16)
    v128.store(to, first)
    v128.store(to, second, 16)
    lanes = i32x4.add(lanes, i32x4.add(i32x4.extadd_pairwise_i16x8_u(first), i32x4.extadd_pairwise_i16x8_u(second)))
  }
  if (from < end) {
    const last = v128.load(from)
    v128.store(to, last)
    lanes = i32x4.add(lanes, i32x4.extadd_pairwise_i16x8_u(last))
  }
  return sumLanes(lanes)
}

@inline
function sumLanes(lanes: v128): u64 {
  return (
    <u64>(<u32>i32x4.extract_lane(lanes, 0)) +
    <u64>(<u32>i32x4.extract_lane(lanes, 1)) +
    <u64>(<u32>i32x4.extract_lane(lanes, 2)) +
    <u64>(<u32>i32x4.extract_lane(lanes, 3))
  )
}
