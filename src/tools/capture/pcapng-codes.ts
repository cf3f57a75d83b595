// The numbers of the pcapng file format (draft-ietf-opsawg-pcapng), for its reader and its writer.

export const BLOCK_TYPE = {
  sectionHeader: 0x0a0d0d0a,
  interfaceDescription: 1,
  obsoletePacket: 2,
  simplePacket: 3,
  nameResolution: 4,
  interfaceStatistics: 5,
  enhancedPacket: 6,
} as const

/** Blocks that hold no packet and still get a number in Wireshark: journal entries, Sysdig events, custom blocks. */
export const NUMBERED_BLOCK_TYPES: readonly number[] = [0x9, 0x204, 0x216, 0x221, 0xbad, 0x40000bad]

/** Named as in the draft: the prefix says in which block a code has this meaning. */
export const OPTION_CODE = {
  endOfOptions: 0,
  comment: 1,
  shbOs: 3,
  shbUserAppl: 4,
  ifName: 2,
  ifDescription: 3,
  ifTsResol: 9,
  ifTsOffset: 14,
  epbFlags: 2,
  epbDropCount: 4,
  epbPacketId: 5,
  epbQueue: 6,
  nrbRecordIpv4: 1,
  nrbRecordIpv6: 2,
  isbIfRecv: 4,
  isbIfDrop: 5,
} as const

export const BYTE_ORDER_MAGIC = 0x1a2b3c4d
export const PCAPNG_MAJOR_VERSION = 1
/** Type and length before the body of a block, and the length again after it. */
export const BLOCK_FRAME_BYTES = 12
/** By the lowest two bits of `epb_flags`. */
export const FLAG_DIRECTIONS = [null, 'inbound', 'outbound'] as const

/** Returns the bytes that fill a field up to a multiple of four. */
export function paddingAfter(length: number): number {
  return -length & 3
}
