// Counts the frames of a GRO batch with identical headers, in packet memory, with one call for all of them. Compiled from
// AssemblyScript to WebAssembly. The reference implementation is test/support/engine/identical-headers-reference.ts.
import { sum } from './checksum.as'

/** Bytes of an IPv4 header without options. */
const IPV4_BYTES: u32 = 20
const UDP_BYTES: u32 = 8
const TCP_BYTES: u32 = 20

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
  const transportBytes = length - ipBytes
  const pseudo = transportBytes + addressesAndProtocol(at + ipAt, isIpv4)
  let before = at
  for (let count: u32 = 0; count < most; count++) {
    const next = before + stride
    const ip = next + ipAt
    if (!(isIpv4 ? continuesIpv4(before, next, ipAt) : isSame(before, next, ipAt + ipBytes))) return count
    const transport = ip + ipBytes
    const transportBefore = before + ipAt + ipBytes
    const payload = length - headerBytes
    if (!(isUdp ? continuesUdp(transportBefore, transport) : continuesTcp(transportBefore, transport, headerBytes - ipBytes, payload)))
      return count
    const total = pseudo + sum(transport, transportBytes)
    if (((total & 0xffff) + (total >> 16)) != 0xffff) return count
    before = next
  }
  return most
}

/**
 * Counts how many of the `most` IP packets behind the one at `at` belong to its flow and have its length, up to the first that does
 * not. Packets lie every `stride` bytes. The one at `at` is unfragmented TCP or UDP, with `ipBytes` of IP header.
 */
export function countSameFlow(at: usize, stride: u32, most: u32, ipBytes: u32): u32 {
  const isIpv4 = load<u8>(at) >> 4 == 4
  for (let count: u32 = 0; count < most; count++) {
    const next = at + (count + 1) * stride
    // In IPv4 all but the identification and the checksum; in both versions up to the ports.
    const isSameFlow = isIpv4
      ? load<u32>(at) == load<u32>(next) && load<u32>(at, 6) == load<u32>(next, 6) && isSame(at + 12, next + 12, ipBytes - 8)
      : isSame(at, next, ipBytes + 4)
    if (!isSameFlow) return count
  }
  return most
}

/** Unfolded sum of the IP header's fields in the pseudo-header. */
function addressesAndProtocol(ip: usize, isIpv4: bool): u32 {
  return isIpv4 ? sum(ip + 12, 8) + <u32>load<u8>(ip, 9) : sum(ip + 8, 32) + <u32>load<u8>(ip, 6)
}

/** Returns whether `length` bytes, at least 8, are equal at both offsets. */
function isSame(a: usize, b: usize, length: u32): bool {
  let done: u32 = 0
  while (done + 8 < length) {
    if (load<u64>(a + done) != load<u64>(b + done)) return false
    done += 8
  }
  const last: usize = length - 8
  return load<u64>(a + last) == load<u64>(b + last)
}

/** Compares the tunnel header and the IPv4 header, which ends with the addresses. */
function continuesIpv4(before: usize, next: usize, ipAt: u32): bool {
  const a = before + ipAt
  const b = next + ipAt
  // Up to the total length; then fragment word, TTL and protocol; then the addresses.
  if (ipAt >= 4 ? !isSame(before, next, ipAt + 4) : load<u32>(a) != load<u32>(b)) return false
  if (load<u32>(a, 6) != load<u32>(b, 6) || load<u64>(a, 12) != load<u64>(b, 12)) return false
  if ((load<u8>(b, 6) & 0x40) == 0 && bswap<u16>(load<u16>(b, 4)) != <u16>(bswap<u16>(load<u16>(a, 4)) + 1)) return false
  return sum(b, IPV4_BYTES) == 0xffff
}

/** Compares ports and length; zero means that there is no checksum. */
function continuesUdp(before: usize, next: usize): bool {
  return load<u32>(before) == load<u32>(next) && load<u16>(before, 4) == load<u16>(next, 4) && load<u16>(next, 6) != 0
}

/** Compares ports, acknowledgment to window, urgent pointer and options. */
function continuesTcp(before: usize, next: usize, headerBytes: u32, payload: u32): bool {
  if (load<u32>(before) != load<u32>(next) || load<u64>(before, 8) != load<u64>(next, 8)) return false
  if (load<u16>(before, 18) != load<u16>(next, 18)) return false
  if (bswap<u32>(load<u32>(next, 4)) != bswap<u32>(load<u32>(before, 4)) + payload) return false
  for (let at: usize = TCP_BYTES; at < headerBytes; at += 4) {
    if (load<u32>(before + at) != load<u32>(next + at)) return false
  }
  return true
}
