// One packet of a capture file, whatever the format of the file.
import { memoizeLast } from '../../base/memoize.ts'

export interface CapturedPacket {
  /** Position in the file, from 1: Wireshark's `frame.number`. */
  readonly number: number
  /** Nanoseconds since the epoch; null where the file records no time. */
  readonly timeNs: bigint | null
  /** The LINKTYPE_ value that says how `bytes` begin; `linkStart` in link-layer.ts interprets it. */
  readonly linkType: number
  /** The captured bytes. They stay valid after the next packet is read. */
  readonly bytes: Uint8Array
  /** Bytes on the wire: more than `bytes.length` if a snap length applied. */
  readonly wireLength: number
  /** `if_name` of pcapng. Text of the file: escape it before printing. */
  readonly interfaceName: string | null
  /** From `epb_flags` of pcapng. */
  readonly direction: 'inbound' | 'outbound' | null
  /** `epb_packetid` of pcapng. */
  readonly packetId: bigint | null
  /** `opt_comment` of pcapng. Text of the file: escape it before printing. */
  readonly comments: readonly string[]
  /** `epb_dropcount` of pcapng says that packets before this one are missing. */
  readonly followsGap?: true
  /** Addresses with their names, from the last name resolution block of pcapng; absent without one. */
  readonly names?: ReadonlyMap<number | bigint, string> | undefined
}

const NO_FIELDS: ReadonlyMap<string, string> = new Map()
const fieldsIn = memoizeLast((comment: string) => new Map(new URLSearchParams(comment.replaceAll(' ', '&'))))

/** Returns the `key=value` words that `trace --pcapng` writes into the first comment, such as `verdict`. */
export function recordedFields(captured: CapturedPacket | null): ReadonlyMap<string, string> {
  const comment = captured?.comments[0]
  return comment === undefined ? NO_FIELDS : fieldsIn(comment)
}
