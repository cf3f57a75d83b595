// The UDP datagrams between multicast relays, from and to the first addresses of their subnets. Each starts with a version,
// a type and two bytes of flags. The IPv4 packet of a pod follows, or the groups of an announcement, four bytes each.

/** The source and the destination port. */
export const RELAY_PORT = 8473
export const HEADER_LEN = 4
/** Groups of one node. Their announcement is never fragmented. */
export const MAX_GROUPS = 256

const VERSION = 1
const PACKET = 1
const ANNOUNCEMENT = 2
const WANTS_RESPONSE = 0x1
const IS_STOPPING = 0x2
const IS_DEAF = 0x4
const IS_RESPONSE = 0x8

export interface Announcement {
  /** All groups to which pods of the sender listen, as signed 32-bit numbers. */
  readonly groups: readonly number[]
  readonly wantsResponse?: boolean
  readonly isStopping?: boolean
  /** True if the sender does not hear the receiver. */
  readonly isDeaf?: boolean
  /** True if an announcement of the receiver has caused this one. Only that proves both directions of the path. */
  readonly isResponse?: boolean
}

/** Writes the header that precedes the IP packet of a pod. */
export function writePacketHeader(view: DataView, at: number): void {
  view.setUint8(at, VERSION)
  view.setUint8(at + 1, PACKET)
  view.setUint16(at + 2, 0)
}

export function holdsPacket(view: DataView, at: number, length: number): boolean {
  return length >= HEADER_LEN && view.getUint8(at) === VERSION && view.getUint8(at + 1) === PACKET
}

export function emitAnnouncement({ groups, wantsResponse, isStopping, isDeaf, isResponse }: Announcement): Uint8Array {
  const view = new DataView(new ArrayBuffer(HEADER_LEN + 4 * groups.length))
  view.setUint8(0, VERSION)
  view.setUint8(1, ANNOUNCEMENT)
  const flags =
    (wantsResponse ? WANTS_RESPONSE : 0) |
    (isStopping ? IS_STOPPING : 0) |
    (isDeaf ? IS_DEAF : 0) |
    (isResponse ? IS_RESPONSE : 0)
  view.setUint16(2, flags)
  for (const [index, group] of groups.entries()) view.setInt32(HEADER_LEN + 4 * index, group)
  return new Uint8Array(view.buffer)
}

/** Returns `null` for any other datagram. Unknown flags are ignored. */
export function parseAnnouncement(view: DataView, at: number, length: number): Announcement | null {
  const count = (length - HEADER_LEN) / 4
  if (!Number.isInteger(count) || count < 0 || count > MAX_GROUPS) return null
  if (view.getUint8(at) !== VERSION || view.getUint8(at + 1) !== ANNOUNCEMENT) return null
  const flags = view.getUint16(at + 2)
  return {
    groups: Array.from({ length: count }, (_, index) => view.getInt32(at + HEADER_LEN + 4 * index)),
    wantsResponse: (flags & WANTS_RESPONSE) !== 0,
    isStopping: (flags & IS_STOPPING) !== 0,
    isDeaf: (flags & IS_DEAF) !== 0,
    isResponse: (flags & IS_RESPONSE) !== 0,
  }
}
