// Counts the frames of a GRO batch with identical headers, in packet memory, with one call for all of them. Compiled from
// AssemblyScript to WebAssembly. The reference implementation is test/support/engine/identical-headers-reference.ts.
import { finish, sum } from './checksum.as'

/** Bytes of an IPv4 header without options. */
const IPV4_BYTES: u32 = 20
const UDP_BYTES: u32 = 8
/** Has the bits of a header that are compared. It lies below the memory that PacketMemory hands out. */
const MASK: usize = 1024
/** Only extension headers can be longer, and their packets are not compared. */
const MAX_IP_BYTES: u32 = 60

/**
 * Counts how many of the `most` frames behind the one at `at` have headers identical to those before them, up to the first
 * that has not. Frames lie every `stride` bytes. The frame at `at` holds at offset `ipAt` a whole TCP or UDP packet of
 * `length` bytes without IP options, fragments or extension headers; `ipBytes` is the length of its IP header,
 * `headerBytes` that of IP and transport header.
 *
 * Some fields may or must differ: checksums must be right (and present, in UDP), the IPv4 identification is ignored with DF
 * and must count up without, the TCP sequence must continue.
 */
export function countIdenticalHeaders(
  at: usize,
  stride: u32,
  most: u32,
  ipAt: u32,
  ipBytes: u32,
  headerBytes: u32,
  length: u32,
): u32 {
  const isIpv4 = ipBytes == IPV4_BYTES
  const isUdp = headerBytes - ipBytes == UDP_BYTES
  const transportAt = ipAt + ipBytes
  setMask(ipAt + headerBytes, ipAt, isIpv4)
  store<u16>(MASK + transportAt + (isUdp ? 6 : 16), 0)
  if (!isUdp) store<u32>(MASK + transportAt, 0, 4)

  // The addresses lie directly before the transport header, so one sum covers both.
  const addressesAt: u32 = isIpv4 ? 12 : 8
  const restOfPseudoHeader = length - ipBytes + <u32>load<u8>(at + ipAt + (isIpv4 ? 9 : 6))
  let sequence = bswap<u32>(load<u32>(at + transportAt, 4))
  let next = at
  for (let count: u32 = 0; count < most; count++) {
    next += stride
    sequence += length - headerBytes
    if (!isSame(at, next, ipAt + headerBytes)) return count
    if (isIpv4 && !continuesIpv4(next + ipAt, stride)) return count
    if (isUdp ? load<u16>(next + transportAt, 6) == 0 : bswap<u32>(load<u32>(next + transportAt, 4)) != sequence) return count
    const total = restOfPseudoHeader + sum(next + ipAt + addressesAt, length - addressesAt)
    if ((total & 0xffff) + (total >> 16) != 0xffff) return count
  }
  return most
}

/**
 * Counts how many of the `most` IP packets behind the one at `at` belong to its flow and have its length, up to the first that does
 * not. Packets lie every `stride` bytes. The one at `at` is unfragmented TCP or UDP, with `ipBytes` of IP header.
 */
export function countSameFlow(at: usize, stride: u32, most: u32, ipBytes: u32): u32 {
  if (ipBytes > MAX_IP_BYTES) return 0
  setMask(ipBytes + 4, 0, load<u8>(at) >> 4 == 4)
  for (let count: u32 = 0; count < most; count++) if (!isSame(at, at + (count + 1) * stride, ipBytes + 4)) return count
  return most
}

/** Selects `length` bytes, but not the identification and the checksum of an IPv4 header at `ipAt`. */
function setMask(length: u32, ipAt: u32, isIpv4: bool): void {
  for (let done: u32 = 0; done < length; done += 8) store<i64>(MASK + done, -1)
  store<u64>(MASK + length, 0)
  store<u64>(MASK + length, 0, 8)
  if (!isIpv4) return
  store<u16>(MASK + ipAt, 0, 4)
  store<u16>(MASK + ipAt, 0, 10)
}

/** Returns whether the bits of the mask are equal in `length` bytes at both offsets. */
@inline
function isSame(a: usize, b: usize, length: u32): bool {
  for (let done: usize = 0; done < length; done += ASC_FEATURE_SIMD ? 16 : 8) {
    const differs = ASC_FEATURE_SIMD
      ? v128.any_true(v128.and(v128.xor(v128.load(a + done), v128.load(b + done)), v128.load(done, MASK)))
      : ((load<u64>(a + done) ^ load<u64>(b + done)) & load<u64>(done, MASK)) != 0
    if (differs) return false
  }
  return true
}

/** Checks the identification and the checksum of the header at `ip`, which follows another one after `stride` bytes. */
@inline
function continuesIpv4(ip: usize, stride: u32): bool {
  const mayFragment = (load<u8>(ip, 6) & 0x40) == 0
  if (mayFragment && bswap<u16>(load<u16>(ip, 4)) != <u16>(bswap<u16>(load<u16>(ip - stride, 4)) + 1)) return false
  const words = <u64>load<u32>(ip) + <u64>load<u32>(ip, 4) + <u64>load<u32>(ip, 8) + <u64>load<u32>(ip, 12) + <u64>load<u32>(ip, 16)
  return finish(words) == 0xffff
}
