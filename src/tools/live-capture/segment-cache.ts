// Reads the TCP segments of a busy node cheaply. It remembers the ends of each direction of a connection, so that they are
// looked up and formatted once, and it leaves out the copies of segments that show nothing new.
import { ethernet, ipv4, ipv6, link, tcp } from '../../../dataplane/headers.ts'
import { hasValidSum } from '../capture/values/checksums.ts'
import type { CaptureRun, PacketEnd, PacketEnds } from '../connections/observation.ts'
import { type DraftObservation, deviceName, tcpMessageAt } from '../connections/observe-frame.ts'
import { MIN_RETRANSMISSION_GAP_MS } from '../connections/transmissions.ts'
import type { RecordCursor } from './record-cursor.ts'

/** A direction takes the slot of its hash from any other. */
const SLOT_BITS = 10
const WORD_BYTES = 4
/** Both addresses follow each other in the header. */
const ADDRESSES_BYTES = { ipv4: 8, ipv6: 32 }
/** The ports, the number of bytes of the addresses, and the addresses. */
const KEY_WORDS = 2 + ADDRESSES_BYTES.ipv6 / WORD_BYTES
/** The golden ratio in 32 bits, for multiplicative hashing. */
const HASH_FACTOR = 0x9e37_79b1

class Direction {
  readonly source: PacketEnd
  readonly destination: PacketEnd
  readonly isOfLocalPod: boolean
  /** The device by which the node has forwarded a packet with these ends; -1 before that. */
  exit = -1
  /** The latest segment that has arrived. The numbers are signed, which V8 stores without an allocation. */
  sequence = 0
  acknowledgment = 0
  payloadBytes = -1
  arrivalMs = -Infinity
  hasZeroWindow = false
  /** The number behind all data that has arrived. */
  next = 0
  /** True if that segment is in order and follows its predecessor closely, and its copy has not come yet. */
  isRoutine = false

  constructor({ source, destination }: PacketEnds, isOfLocalPod: boolean) {
    this.source = source
    this.destination = destination
    this.isOfLocalPod = isOfLocalPod
  }
}

export class SegmentCache {
  readonly #directions = new Array<Direction | null>(1 << SLOT_BITS).fill(null)
  readonly #keys = new Int32Array(KEY_WORDS << SLOT_BITS)
  readonly #run: CaptureRun
  readonly #node: string
  // Of the record that `find` has accepted.
  #slot = 0
  #addressesAt = 0
  #addressesBytes = 0
  #tcpAt = 0
  #end = 0

  constructor(run: CaptureRun, node: string) {
    this.#run = run
    this.#node = node
  }

  /** Returns whether the record is an intact TCP segment outside a tunnel. The other methods then work on that record. */
  find({ first, view, frameAt, frameEnd }: RecordCursor): boolean {
    const at = frameAt + link.SLL2_LEN
    if (first !== 'sll2' || at + ipv4.HEADER_LEN + tcp.HEADER_LEN > frameEnd) return false
    const etherType = link.getSll2EtherType(view, frameAt)
    let isTcp = false
    if (etherType === ethernet.ETHERTYPE_IPV4) isTcp = this.#findInIpv4(view, at)
    else if (etherType === ethernet.ETHERTYPE_IPV6) isTcp = this.#findInIpv6(view, at)
    const tcpAt = this.#tcpAt
    if (!isTcp || tcpAt + tcp.HEADER_LEN > frameEnd) return false
    const headerBytes = tcp.getHeaderBytes(view, tcpAt)
    if (headerBytes < tcp.HEADER_LEN || tcpAt + headerBytes > this.#end) return false
    let hash = tcp.getPorts(view, tcpAt) | 0
    for (let word = this.#addressesAt; word < tcpAt; word += WORD_BYTES)
      hash = Math.imul(hash, HASH_FACTOR) ^ view.getInt32(word)
    this.#slot = Math.imul(hash, HASH_FACTOR) >>> (32 - SLOT_BITS)
    return true
  }

  #findInIpv4(view: DataView, at: number): boolean {
    this.#addressesAt = at + ipv4.SOURCE_OFFSET
    this.#addressesBytes = ADDRESSES_BYTES.ipv4
    this.#tcpAt = at + ipv4.HEADER_LEN
    this.#end = at + ipv4.getTotalLength(view, at)
    return (
      ipv4.getProtocol(view, at) === ipv4.PROTOCOL_TCP &&
      ipv4.getVersion(view, at) === 4 &&
      ipv4.getHeaderBytes(view, at) === ipv4.HEADER_LEN &&
      (ipv4.getFragmentWord(view, at) & ~ipv4.DONT_FRAGMENT) === 0 &&
      hasValidSum(view, at, this.#tcpAt)
    )
  }

  #findInIpv6(view: DataView, at: number): boolean {
    this.#addressesAt = at + ipv6.SOURCE_OFFSET
    this.#addressesBytes = ADDRESSES_BYTES.ipv6
    this.#tcpAt = at + ipv6.HEADER_LEN
    this.#end = this.#tcpAt + ipv6.getPayloadLength(view, at)
    return ipv6.getVersion(view, at) === 6 && ipv6.getNextHeader(view, at) === ipv4.PROTOCOL_TCP
  }

  /** Returns whether the ends of the segment are remembered. */
  isKnown({ view }: RecordCursor): boolean {
    const keys = this.#keys
    let index = this.#slot * KEY_WORDS
    if (keys[index++] !== (tcp.getPorts(view, this.#tcpAt) | 0) || keys[index++] !== this.#addressesBytes) return false
    for (let word = this.#addressesAt; word < this.#tcpAt; word += WORD_BYTES) {
      if (keys[index++] !== view.getInt32(word)) return false
    }
    return true
  }

  /** `ends` are those of the segment. */
  remember({ view }: RecordCursor, ends: PacketEnds, isOfLocalPod: boolean): void {
    const keys = this.#keys
    let index = this.#slot * KEY_WORDS
    keys[index++] = tcp.getPorts(view, this.#tcpAt)
    keys[index++] = this.#addressesBytes
    for (let word = this.#addressesAt; word < this.#tcpAt; word += WORD_BYTES) keys[index++] = view.getInt32(word)
    this.#directions[this.#slot] = new Direction(ends, isOfLocalPod)
  }

  /**
   * Notes a known segment, and returns whether it only repeats the one that has just arrived. Copies show how far a lost
   * packet gets, and what NAT does to it. So they stay for retransmissions, keepalives and everything else after a pause, for
   * segments that open or close a connection or a window, and for the first one that leaves by a device.
   */
  isNeedlessCopy(record: RecordCursor): boolean {
    const { view, frameAt } = record
    const direction = this.#directions[this.#slot]!
    const tcpAt = this.#tcpAt
    const sequence = tcp.getSequence(view, tcpAt) | 0
    const acknowledgment = tcp.getAcknowledgment(view, tcpAt) | 0
    const payloadBytes = this.#end - tcpAt - tcp.getHeaderBytes(view, tcpAt)
    const flags = tcp.getFlags(view, tcpAt)
    const isPlain = (flags & ~tcp.FLAG_PSH) === tcp.FLAG_ACK
    if (link.isSll2Outgoing(view, frameAt)) {
      const exit = link.getSll2InterfaceIndex(view, frameAt)
      const isCopy =
        sequence === direction.sequence &&
        acknowledgment === direction.acknowledgment &&
        payloadBytes === direction.payloadBytes
      const isNeedless = isCopy && isPlain && direction.isRoutine && exit === direction.exit
      if (isCopy) direction.isRoutine = false
      direction.exit = exit
      return isNeedless
    }
    const { timeMs } = record
    const hasZeroWindow = tcp.getWindow(view, tcpAt) === 0
    const isSoon = timeMs - direction.arrivalMs < MIN_RETRANSMISSION_GAP_MS
    direction.isRoutine = isPlain && isSoon && sequence === direction.next && !hasZeroWindow && !direction.hasZeroWindow
    const isSyn = (flags & tcp.FLAG_SYN) !== 0
    const next = (sequence + payloadBytes + (isSyn ? 1 : 0)) | 0
    if (isSyn || direction.payloadBytes < 0 || ((next - direction.next) | 0) > 0) direction.next = next
    direction.sequence = sequence
    direction.acknowledgment = acknowledgment
    direction.payloadBytes = payloadBytes
    direction.arrivalMs = timeMs
    direction.hasZeroWindow = hasZeroWindow
    return false
  }

  /** Returns for a known segment what `observeFrame` would, with the fields in the same order, so that V8 gives both one shape. */
  observe({ view, frameAt, timeMs }: RecordCursor): DraftObservation {
    const { source, destination, isOfLocalPod } = this.#directions[this.#slot]!
    const isOutgoing = link.isSll2Outgoing(view, frameAt)
    return {
      run: this.#run,
      timeMs,
      node: this.#node,
      device: deviceName(link.getSll2InterfaceIndex(view, frameAt)),
      direction: isOutgoing ? 'out' : 'in',
      isForOtherMac: link.isSll2ForOtherMac(view, frameAt),
      dropReason: undefined,
      number: 0,
      tunnel: null,
      wrongChecksum: null,
      source,
      destination,
      message: tcpMessageAt(view, this.#tcpAt, this.#end),
      isAtSender: isOfLocalPod && !isOutgoing,
    }
  }
}
