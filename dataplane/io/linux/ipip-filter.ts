// Socket filters (classic BPF, linux/bpf_common.h) for the raw sockets of IP in IP. The kernel gives every raw socket of a
// protocol a copy of each packet, from the outer IP header on; these filters leave each packet to one socket.
import type { BpfProgram } from '../../wire/bpf.ts'
import { offsetOf } from '../../wire/field.ts'
import * as ipv4 from '../../wire/ipv4.ts'

// A is the accumulator, X the index register, M the scratch memory, k the operand.
const A_IS_K = 0x00
const A_IS_LENGTH = 0x80
const A_IS_BYTE_AT_X_PLUS_K = 0x50
const A_IS_HALF_AT_X_PLUS_K = 0x48
const A_IS_WORD_AT_X_PLUS_K = 0x40
const X_IS_IPV4_HEADER_LENGTH = 0xb1
const X_IS_M = 0x61
const M_IS_A = 0x02
const ADD_X = 0x0c
const SUBTRACT_X = 0x1c
const MULTIPLY_BY_K = 0x24
const SHIFT_RIGHT_BY_K = 0x74
const JUMP_BY_K = 0x05
const JUMP_IF_A_IS_K = 0x15
const JUMP_IF_A_IS_AT_LEAST_K = 0x35
const JUMP_IF_A_HAS_BITS_OF_K = 0x45
const ACCEPT_K_BYTES = 0x06

const WHOLE_PACKET = 0xffff_ffff
/** First byte of an IPv4 header without options. */
const PLAIN_IPV4 = 0x45
const PORTS_BYTES = 4
/** 2^32 divided by the golden ratio: the high bits of a product with it depend on all bits of the other factor. */
const MIXER = 0x9e37_79b1

export const ACCEPT_NOTHING: BpfProgram = [[ACCEPT_K_BYTES, 0, 0, 0]]

/**
 * Returns the filter of socket `index` among `count`. The inner addresses and ports choose the socket, so that a flow keeps
 * its order; fragments and other protocols are spread by their addresses. The first socket gets what is too short for
 * that, so that it is counted.
 */
export function shareOfFlows(index: number, count: number): BpfProgram {
  if (count === 1) return [[ACCEPT_K_BYTES, 0, 0, WHOLE_PACKET]]
  return [
    [X_IS_IPV4_HEADER_LENGTH, 0, 0, 0],
    [A_IS_LENGTH, 0, 0, 0],
    [SUBTRACT_X, 0, 0, 0],
    [JUMP_IF_A_IS_AT_LEAST_K, 1, 0, ipv4.HEADER_LEN + PORTS_BYTES],
    [ACCEPT_K_BYTES, 0, 0, index === 0 ? WHOLE_PACKET : 0],
    [A_IS_WORD_AT_X_PLUS_K, 0, 0, ipv4.SOURCE_OFFSET],
    [M_IS_A, 0, 0, 0],
    [A_IS_WORD_AT_X_PLUS_K, 0, 0, ipv4.DESTINATION_OFFSET],
    [M_IS_A, 0, 0, 1],
    ...PORTS_OR_ZERO,
    [X_IS_M, 0, 0, 0],
    [ADD_X, 0, 0, 0],
    [X_IS_M, 0, 0, 1],
    [ADD_X, 0, 0, 0],
    [MULTIPLY_BY_K, 0, 0, MIXER],
    // Scales the high half of the hash to the number of sockets.
    [SHIFT_RIGHT_BY_K, 0, 0, 16],
    [MULTIPLY_BY_K, 0, 0, count],
    [SHIFT_RIGHT_BY_K, 0, 0, 16],
    [JUMP_IF_A_IS_K, 0, 1, index],
    [ACCEPT_K_BYTES, 0, 0, WHOLE_PACKET],
    [ACCEPT_K_BYTES, 0, 0, 0],
  ]
}

/** Loads both ports of the packet at X; every test that fails jumps to the last instruction. */
const PORTS_OR_ZERO: BpfProgram = [
  [A_IS_BYTE_AT_X_PLUS_K, 0, 0, 0],
  [JUMP_IF_A_IS_K, 0, 7, PLAIN_IPV4],
  [A_IS_HALF_AT_X_PLUS_K, 0, 0, offsetOf(ipv4.FIELDS, 'flags')],
  [JUMP_IF_A_HAS_BITS_OF_K, 5, 0, ipv4.MORE_FRAGMENTS | ipv4.OFFSET_MASK],
  [A_IS_BYTE_AT_X_PLUS_K, 0, 0, offsetOf(ipv4.FIELDS, 'protocol')],
  [JUMP_IF_A_IS_K, 1, 0, ipv4.PROTOCOL_TCP],
  [JUMP_IF_A_IS_K, 0, 2, ipv4.PROTOCOL_UDP],
  [A_IS_WORD_AT_X_PLUS_K, 0, 0, ipv4.HEADER_LEN],
  [JUMP_BY_K, 0, 0, 1],
  [A_IS_K, 0, 0, 0],
]
