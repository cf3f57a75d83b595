// Builds the segments in the middle of a super-packet, with one call for all of them. Compiled from AssemblyScript to
// WebAssembly. The reference implementation is Segmenter.build in dataplane/engine/offload/segment.ts.
import { copy, copyAndSum } from './checksum.as'

const UDP_BYTES: u32 = 8

/**
 * Builds `count` frames behind the one at `at`, of its size and with its flags. In a frame the IP header begins at the offset
 * `ipAt`, the transport header at `transportAt`, and the payload at `payloadAt`. The payloads are taken from `from` on.
 *
 * `ipSum` is the sum of an IPv4 header without its identification. `transportSum` is that of the pseudo-header and the transport
 * header without the sequence number. Neither includes a checksum.
 */
export function continueSegments(
  at: usize,
  count: u32,
  from: usize,
  ipAt: u32,
  transportAt: u32,
  payloadAt: u32,
  payloadBytes: u32,
  ipSum: u32,
  transportSum: u32,
): void {
  const isIpv4 = load<u8>(at + ipAt) >> 4 == 4
  const isUdp = payloadAt - transportAt == UDP_BYTES
  let identification: u32 = bswap<u16>(load<u16>(at + ipAt, 4))
  let sequence = bswap<u32>(load<u32>(at + transportAt, 4))
  let frame = at
  for (; count > 0; count--, from += payloadBytes) {
    frame += payloadAt + payloadBytes
    copy(frame, at, payloadAt)
    if (isIpv4) {
      identification = (identification + 1) & 0xffff
      store<u16>(frame + ipAt, bswap<u16>(<u16>identification), 4)
      store<u16>(frame + ipAt, checksumOf(ipSum + identification), 10)
    }
    const total = transportSum + copyAndSum(frame + payloadAt, from, payloadBytes)
    if (isUdp) {
      const checksum = checksumOf(total)
      // Zero would mean that there is no checksum (RFC 768).
      store<u16>(frame + transportAt, checksum == 0 ? 0xffff : checksum, 6)
    } else {
      sequence += payloadBytes
      store<u32>(frame + transportAt, bswap<u32>(sequence), 4)
      store<u16>(frame + transportAt, checksumOf(total + (sequence >> 16) + (sequence & 0xffff)), 16)
    }
  }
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
