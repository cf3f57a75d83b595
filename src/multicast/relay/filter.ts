// Decides which packets the relay carries. The sending and the receiving relay apply the same filter.

import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import { type Ipv4Prefix, maskOf } from '../../../dataplane/wire/prefix.ts'
import { ALL_HOSTS, PROTOCOL_IGMP } from './igmp.ts'

/** A prefix as two signed 32-bit numbers, which are compared without an allocation. */
export interface SourceRange {
  readonly address: number
  readonly mask: number
}

/** `igmp` is a whole packet of that protocol. The relay reads it, and never carries it: it would mislead other bridges. */
export type Refusal = 'malformed' | 'foreign-source' | 'igmp' | 'not-udp' | 'not-a-carried-group' | 'ttl-zero'

export function sourceRangeOf({ address, length }: Ipv4Prefix): SourceRange {
  return { address: address | 0, mask: maskOf(length) | 0 }
}

/** Every pod is a member of 224.0.0.1, so that group would lead to any UDP server, past its ingress policy. */
export function isCarriedGroup(address: number): boolean {
  return address >>> 28 === ALL_HOSTS >>> 28 && (address | 0) !== (ALL_HOSTS | 0)
}

/** Returns `null` for an IP packet that the relay carries. Its `length` may include padding. */
export function refusalOf(view: DataView, at: number, length: number, sources: SourceRange): Refusal | null {
  if (length < ipv4.HEADER_LEN || ipv4.getVersion(view, at) !== 4) return 'malformed'
  const headerBytes = ipv4.getHeaderBytes(view, at)
  const totalLength = ipv4.getTotalLength(view, at)
  if (headerBytes < ipv4.HEADER_LEN || totalLength < headerBytes || totalLength > length) return 'malformed'
  if ((ipv4.getSource(view, at) & sources.mask) !== sources.address) return 'foreign-source'
  const protocol = ipv4.getProtocol(view, at)
  if (protocol === PROTOCOL_IGMP) return 'igmp'
  if (protocol !== ipv4.PROTOCOL_UDP) return 'not-udp'
  if (!isCarriedGroup(ipv4.getDestination(view, at) | 0)) return 'not-a-carried-group'
  return ipv4.getTtl(view, at) === 0 ? 'ttl-zero' : null
}
