// VXLAN frames as node A sends them to node B, valid by default and faulty on request.
import * as ethernet from '../../../dataplane/wire/ethernet.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as vxlan from '../../../dataplane/wire/vxlan.ts'
import { NODE_A, NODE_B, VNI } from '../engine/engine-pair.ts'
import { viewOf } from '../engine/packets.ts'

/** Bytes in front of the inner packet. */
export const ENCAP_BYTES = vxlan.HEADER_LEN + ethernet.HEADER_LEN

export interface FrameOptions {
  readonly vni?: number
  readonly flags?: number
  readonly reserved1?: number
  readonly reserved2?: number
  readonly destinationMac?: number
  readonly sourceMac?: number
  /** EtherType; by default that of the inner packet's family. */
  readonly etherType?: number
  /** Bytes behind the inner packet, such as the padding of short Ethernet frames. */
  readonly padding?: number
}

/** The frame that carries `inner` from node A to node B. */
export function vxlanFrame(inner: Uint8Array, options: FrameOptions = {}): Uint8Array {
  const { padding = 0, vni = VNI, flags = vxlan.FLAG_VNI_VALID, reserved1 = 0, reserved2 = 0 } = options
  const isIpv6 = inner.length > 0 && ipv4.getVersion(viewOf(inner), 0) === 6
  const ownType = isIpv6 ? ethernet.ETHERTYPE_IPV6 : ethernet.ETHERTYPE_IPV4
  const { destinationMac = NODE_B.mac, sourceMac = NODE_A.mac, etherType = ownType } = options
  const frame = new Uint8Array(ENCAP_BYTES + inner.length + padding).fill(0xee, ENCAP_BYTES + inner.length)
  vxlan.emit({ flags, reserved1, vni, reserved2 }, frame, 0)
  ethernet.write(viewOf(frame), vxlan.HEADER_LEN, destinationMac, sourceMac, etherType)
  frame.set(inner, ENCAP_BYTES)
  return frame
}

/** Frames of one size, the last one perhaps shorter, as one merged GRO batch. */
export function groBatch(frames: readonly Uint8Array[]): { readonly bytes: Uint8Array; readonly segmentSize: number } {
  return { bytes: new Uint8Array(Buffer.concat(frames)), segmentSize: frames[0]!.length }
}
