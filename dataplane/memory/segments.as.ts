// Builds the segments of a super-packet, with one call for many of them. Compiled from AssemblyScript to WebAssembly. The rules are
// the kernel's (net/ipv4/tcp_offload.c, udp_offload.c): the identification counts up, the sequence number advances, only the first
// segment has CWR, and only the last has FIN and PSH.
import { copy, copyAndSum, sum } from './checksum.as'

const UDP_BYTES: u32 = 8
const IPV6_BYTES: u32 = 40
const CWR: u32 = 0x80
const FIN_AND_PSH: u32 = 0x09

/**
 * Builds `count` frames at `to`, from the segment with that `index` on. Each has the `tunnelBytes` at `tunnel` in front of it. The
 * super-packet has `length` bytes at `packet`. `pseudoSum` is the sum of its pseudo-header without the length.
 */
export function buildSegments(
  to: usize,
  index: u32,
  count: u32,
  tunnel: usize,
  tunnelBytes: u32,
  packet: usize,
  length: u32,
  ipBytes: u32,
  headerBytes: u32,
  gsoSize: u32,
  pseudoSum: u32,
): void {
  const isIpv4 = load<u8>(packet) >> 4 == 4
  const isUdp = headerBytes - ipBytes == UDP_BYTES
  const header = packet + ipBytes
  const identification = word(packet + 4)
  const firstSequence = bswap<u32>(load<u32>(header, 4))
  const allFlags = <u32>load<u8>(header, 13)
  // The headers are summed once, and the fields that vary are taken out by adding their complements.
  const ipSum = sum(packet, ipBytes) + 3 * 0xffff - word(packet + 2) - identification - word(packet + 10)
  const varying = word(header + 4) + word(header + 6) + (isUdp ? 0 : allFlags + word(header + 16))
  const transportSum = pseudoSum + sum(header, headerBytes - ipBytes) + 4 * 0xffff - varying

  const first = to
  copy(first, tunnel, tunnelBytes)
  copy(first + tunnelBytes, packet, headerBytes)
  for (const end = index + count; index < end; index++) {
    const done = index * gsoSize
    const left = length - headerBytes - done
    const total = headerBytes + min(gsoSize, left)
    const ip = to + tunnelBytes
    const transport = ip + ipBytes
    if (to != first) copy(to, first, tunnelBytes + headerBytes)
    if (isIpv4) {
      const own = (identification + index) & 0xffff
      store<u32>(ip, bswap<u32>((total << 16) | own), 2)
      store<u16>(ip, checksumOf(ipSum + total + own), 10)
    } else store<u16>(ip, bswap<u16>(<u16>(total - IPV6_BYTES)), 4)
    const bytes = total - ipBytes
    const common = transportSum + bytes + copyAndSum(ip + headerBytes, packet + headerBytes + done, total - headerBytes)
    if (isUdp) {
      const checksum = checksumOf(common + bytes)
      store<u16>(transport, bswap<u16>(<u16>bytes), 4)
      // Zero would mean that there is no checksum (RFC 768).
      store<u16>(transport, checksum == 0 ? 0xffff : checksum, 6)
    } else {
      const sequence = firstSequence + done
      const flags = allFlags & ~((index > 0 ? CWR : 0) | (left > gsoSize ? FIN_AND_PSH : 0))
      store<u32>(transport, bswap<u32>(sequence), 4)
      store<u8>(transport, flags, 13)
      store<u16>(transport, checksumOf(common + (sequence >> 16) + (sequence & 0xffff) + flags), 16)
    }
    to = ip + total
  }
}

@inline
function word(at: usize): u32 {
  return bswap<u16>(load<u16>(at))
}

/** Folds and complements a sum, and swaps its bytes for a little-endian store. */
@inline
function checksumOf(total: u32): u16 {
  const once = (total & 0xffff) + (total >> 16)
  return bswap<u16>(<u16>~(once + (once >> 16)))
}

/** Points `count` iovecs from `iovec` on at regions of `length` bytes, one every `stride` bytes from the address `high` and `low` on. */
export function spreadIovecs(iovec: usize, count: u32, high: u32, low: u32, stride: u32, length: u32): void {
  for (let address = (<u64>high << 32) + low; count > 0; count--, iovec += 16, address += stride) {
    store<u64>(iovec, address)
    store<u64>(iovec, length, 8)
  }
}
