// Requests to netfilter over netlink(7), for which Node has no API.
import * as libc from './libc.ts'
import { SOCK_RAW } from './socket-constants.ts'

const AF_NETLINK = 16
const NETLINK_NETFILTER = 12
const NLM_F_REQUEST = 1
/** `struct nlmsghdr` and `struct nfgenmsg`. */
export const HEADER_BYTES = 20

/**
 * Sends a request without attributes, for all families. The kernel queues its first reply before the send returns.
 * Returns the socket, which the caller closes; a negative number if there is none.
 */
export function sendRequest(type: number): number {
  const fd = libc.socket(AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER)
  if (fd < 0) return fd
  const kernel = new Uint8Array(Uint32Array.of(AF_NETLINK, 0, 0).buffer)
  const request = Uint32Array.of(HEADER_BYTES, type | (NLM_F_REQUEST << 16), 0, 0, 0)
  libc.sendto(fd, new Uint8Array(request.buffer), 0, kernel)
  return fd
}
