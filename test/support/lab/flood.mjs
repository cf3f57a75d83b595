// Sends 64-byte datagrams faster than any receiver takes them, and prints the number of sends.
//
//   flood.mjs IPV4 PORT SECONDS DATAGRAMS_PER_SEND
import * as libc from '../../../dist/dataplane/io/linux/libc.js'
import { socketAddress } from '../../../dist/dataplane/io/linux/message-header.js'
import { parseIpv4 } from '../../../dist/dataplane/wire/address.js'

const AF_INET = 2
const SOCK_DGRAM = 2
const SOL_UDP = 17
const UDP_SEGMENT = 103
const DATAGRAM_BYTES = 64

const [port, seconds, datagrams] = process.argv.slice(3).map(Number)
const receiver = socketAddress(parseIpv4(process.argv[2]), port)
const payload = new Uint8Array(datagrams * DATAGRAM_BYTES)
const fd = libc.socket(AF_INET, SOCK_DGRAM, 0)
libc.setsockopt(fd, SOL_UDP, UDP_SEGMENT, DATAGRAM_BYTES)
const endMs = performance.now() + 1000 * seconds
let sends = 0
while (performance.now() < endMs) if (libc.sendto(fd, payload, 0, receiver) > 0) sends += 1
console.log(String(sends))
