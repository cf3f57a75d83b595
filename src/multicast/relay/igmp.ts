// IGMP, by which a host reports its multicast groups: version 2 (RFC 2236) and version 3 (RFC 3376).
import { finish, fold, sumWords } from '../../../dataplane/wire/internet-checksum.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'

export const PROTOCOL_IGMP = 2
/** 224.0.0.1, of which every host is a member without a report. */
export const ALL_HOSTS = 0xe000_0001

const QUERY = 0x11
const REPORT_V2 = 0x16
const REPORT_V3 = 0x22
/** Bytes of a message of version 2, of the header of a report of version 3, and of the header of each of its records. */
const HEADER_LEN = 8
const QUERY_V3_LEN = 12
/** MODE_IS_EXCLUDE and CHANGE_TO_EXCLUDE_MODE: the host wants all sources but the listed ones. */
const EXCLUDING_RECORDS = [2, 4]
/** MODE_IS_INCLUDE, CHANGE_TO_INCLUDE_MODE and ALLOW_NEW_SOURCES: the host wants the listed sources. */
const INCLUDING_RECORDS = [1, 3, 5]
const ROUTER_ALERT = Uint8Array.of(0x94, 4, 0, 0)
const ROBUSTNESS = 2

/** Returns the groups to which the sender of a report listens; none for a leave, another message or a damaged one. */
export function reportedGroups(message: Uint8Array): number[] {
  if (message.length < HEADER_LEN || fold(sumWords(message, 0, message.length)) !== 0xffff) return []
  const view = new DataView(message.buffer, message.byteOffset, message.length)
  if (view.getUint8(0) === REPORT_V2) return [view.getUint32(4)]
  if (view.getUint8(0) !== REPORT_V3) return []
  const groups: number[] = []
  let at = HEADER_LEN
  for (let records = view.getUint16(6); records > 0; records--) {
    if (at + HEADER_LEN > message.length) return []
    const type = view.getUint8(at)
    const sources = view.getUint16(at + 2)
    const isListening = EXCLUDING_RECORDS.includes(type) || (INCLUDING_RECORDS.includes(type) && sources > 0)
    if (isListening) groups.push(view.getUint32(at + 4))
    const auxiliaryWords = view.getUint8(at + 1)
    at += HEADER_LEN + 4 * (sources + auxiliaryWords)
  }
  return at > message.length ? [] : groups
}

/** Returns the IP packet of a general query of version 3, which hosts of version 2 answer too. Both times are below 12 s. */
export function generalQuery(source: number, responseMs: number, intervalMs: number): Uint8Array {
  const at = ipv4.HEADER_LEN + ROUTER_ALERT.length
  const packet = new Uint8Array(at + QUERY_V3_LEN)
  const view = new DataView(packet.buffer)
  const unset = { dscp: 0, ecn: 0, identification: 0, flags: 0, fragmentOffset: 0, checksum: 0 }
  const header = { version: 4, headerWords: at / 4, totalLength: packet.length, ttl: 1, protocol: PROTOCOL_IGMP }
  ipv4.emit({ ...unset, ...header, source, destination: ALL_HOSTS, options: ROUTER_ALERT }, packet, 0)
  ipv4.setChecksum(view, 0, ipv4.computeChecksum(packet, 0))
  view.setUint8(at, QUERY)
  view.setUint8(at + 1, responseMs / 100)
  view.setUint8(at + 8, ROBUSTNESS)
  view.setUint8(at + 9, intervalMs / 1000)
  view.setUint16(at + 2, finish(sumWords(packet, at, packet.length)))
  return packet
}
