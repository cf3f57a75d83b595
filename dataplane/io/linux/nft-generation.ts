// The generation of the nf_tables ruleset of this network namespace, which the kernel increments with every transaction
// (NFT_MSG_GETGEN, net/netfilter/nf_tables_api.c).
import * as libc from './libc.ts'
import { HEADER_BYTES, sendRequest } from './netfilter-socket.ts'
import { MSG_DONTWAIT } from './socket-constants.ts'

// The high byte of a message type is NFNL_SUBSYS_NFTABLES.
const NFT_MSG_NEWGEN = 0x0a0f
const NFT_MSG_GETGEN = 0x0a10
const NFTA_GEN_ID = 1

/** Returns the generation (32 bits); `null` without nf_tables, CAP_NET_ADMIN or a free file descriptor. */
export function readNftGeneration(): number | null {
  const fd = sendRequest(NFT_MSG_GETGEN)
  if (fd < 0) return null
  const reply = new DataView(new ArrayBuffer(128))
  // If a call fails, `reply` stays zero.
  libc.recvfrom(fd, new Uint8Array(reply.buffer), MSG_DONTWAIT, new Uint8Array(12))
  libc.close(fd)
  const type = reply.getUint16(4, true)
  const firstAttribute = reply.getUint16(HEADER_BYTES + 2, true)
  return type === NFT_MSG_NEWGEN && firstAttribute === NFTA_GEN_ID ? reply.getUint32(HEADER_BYTES + 4) : null
}
