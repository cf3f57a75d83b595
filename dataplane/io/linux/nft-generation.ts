// The generation of the nf_tables ruleset of this network namespace, which the kernel increments with every transaction
// (NFT_MSG_GETGEN, net/netfilter/nf_tables_api.c). Node has no API for netlink(7).
import * as libc from './libc.ts'
import { MSG_DONTWAIT, SOCK_RAW } from './socket-constants.ts'

const AF_NETLINK = 16
const NETLINK_NETFILTER = 12
const NLM_F_REQUEST = 1
// The high byte of a message type is NFNL_SUBSYS_NFTABLES.
const NFT_MSG_NEWGEN = 0x0a0f
const NFT_MSG_GETGEN = 0x0a10
const NFTA_GEN_ID = 1
/** `struct nlmsghdr` and `struct nfgenmsg`. */
const HEADER_BYTES = 20

/** Returns the generation (32 bits); `null` without nf_tables, CAP_NET_ADMIN or a free file descriptor. */
export function readNftGeneration(): number | null {
  const fd = libc.socket(AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER)
  if (fd < 0) return null
  const kernel = new Uint8Array(Uint32Array.of(AF_NETLINK, 0, 0).buffer)
  const request = Uint32Array.of(HEADER_BYTES, NFT_MSG_GETGEN | (NLM_F_REQUEST << 16), 0, 0, 0)
  const reply = new DataView(new ArrayBuffer(128))
  // The kernel queues its reply before the send returns. If a call fails, `reply` stays zero.
  libc.sendto(fd, new Uint8Array(request.buffer), 0, kernel)
  libc.recvfrom(fd, new Uint8Array(reply.buffer), MSG_DONTWAIT, kernel)
  libc.close(fd)
  const type = reply.getUint16(4, true)
  const firstAttribute = reply.getUint16(HEADER_BYTES + 2, true)
  return type === NFT_MSG_NEWGEN && firstAttribute === NFTA_GEN_ID ? reply.getUint32(HEADER_BYTES + 4) : null
}
