// A flannel node in one file. It carries the packets of this host's pods to other hosts, in VXLAN (RFC 7348).
//
//   out:  pod → kernel → TUN → findPeer → wrap → UDP socket → other host
//   in:   other host → UDP socket → unwrap → TUN → kernel → pod
//
// Run it in place of a lab's daemon:  flannelette lab tunnel host1 tunnel.ts --verbose
//
// It leaves out what a real node also needs:
// - It takes no lease and renews none. It reads the leases once, so it misses hosts that come or go later.
// - It sends no ICMP errors, passes on no congestion marks, sets no firewall rules, and knows only IPv4.
// - It makes a system call for each packet, and sends all flows from one UDP port.
// - It trusts every sender, and does not check that a packet comes from the host that leases its source address.
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { openPlainTun } from 'flannelette/dataplane/linux'

const DEVICE = 'flannel.1'
const UDP_PORT = 8472
/** The VXLAN network identifier. All hosts of one network use the same. */
const VNI = 1
/** The link carries 1500 bytes. The tunnel needs 50 of them: IPv4 20, UDP 8, VXLAN 8 and Ethernet 14. */
const MTU = 1450

const VXLAN_BYTES = 8
const ETHERNET_BYTES = 14
const IPV4_BYTES = 20
const FLAG_VNI_VALID = 0x08
const ETHERTYPE_IPV4 = 0x0800

// 1. The table: which host has which pods?

interface Lease {
  /** The first address of the subnet of the host's pods, such as 10.244.2.0. */
  subnet: string
  prefixLength: number
  /** The address of the host itself, such as 192.168.56.12. */
  hostAddress: string
  /** The MAC address of the host's end of the tunnel. */
  mac: Buffer
}

/** Each lease is a file with a name like 10.244.2.0-24. Its first line is the JSON that flannel keeps in etcd. */
function readLeases(directory: string): Lease[] {
  const leases: Lease[] = []
  for (const name of readdirSync(directory).sort()) {
    if (name.startsWith('.')) continue // a daemon is still writing this file
    const [subnet = '', prefixLength] = name.split('-')
    const [firstLine = ''] = readFileSync(`${directory}/${name}`, 'utf8').split('\n')
    const { PublicIP, BackendData } = JSON.parse(firstLine)
    const mac = Buffer.from(BackendData.VtepMAC.replaceAll(':', ''), 'hex')
    leases.push({ subnet, prefixLength: Number(prefixLength), hostAddress: PublicIP, mac })
  }
  return leases
}

/** An IPv4 address is a number of four bytes: 10.244.2.0 is 0x0af40200. */
function addressToNumber(address: string): number {
  const bytes = address.split('.').map(Number)
  return Buffer.from(bytes).readUInt32BE(0)
}

/** Returns the peer whose subnet contains the address. */
function findPeer(peers: Lease[], address: number): Lease | undefined {
  for (const peer of peers) {
    const first = addressToNumber(peer.subnet)
    const size = 2 ** (32 - peer.prefixLength)
    if (address >= first && address < first + size) return peer
  }
  return undefined
}

// 2. The headers: | VXLAN | Ethernet | the pod's IP packet |. The kernel adds UDP and the outer IP header.

/** The upper four bits of an IP header are its version. */
function isIpv4(packet: Buffer): boolean {
  return packet.length >= IPV4_BYTES && packet.readUInt8(0) >> 4 === 4
}

/** Bytes 12-15 of an IPv4 header are the source address, and bytes 16-19 the destination. */
function describe(packet: Buffer): string {
  return `${packet.subarray(12, 16).join('.')} > ${packet.subarray(16, 20).join('.')}, ${packet.length} bytes`
}

function wrap(packet: Buffer, from: Lease, to: Lease): Buffer {
  const vxlan = Buffer.alloc(VXLAN_BYTES) // bytes 1-3 and 7 are reserved, and stay zero
  vxlan.writeUInt8(FLAG_VNI_VALID, 0) // byte 0: flags
  vxlan.writeUIntBE(VNI, 4, 3) // bytes 4-6: VNI

  const ethernet = Buffer.alloc(ETHERNET_BYTES)
  ethernet.set(to.mac, 0) // bytes 0-5: destination
  ethernet.set(from.mac, 6) // bytes 6-11: source
  ethernet.writeUInt16BE(ETHERTYPE_IPV4, 12) // bytes 12-13: type of the payload

  return Buffer.concat([vxlan, ethernet, packet])
}

/** Returns the IP packet in a datagram, or the reason why this end of the tunnel refuses it. */
function unwrap(datagram: Buffer, own: Lease): Buffer | string {
  const vxlan = datagram.subarray(0, VXLAN_BYTES)
  const ethernet = datagram.subarray(VXLAN_BYTES, VXLAN_BYTES + ETHERNET_BYTES)
  const packet = datagram.subarray(VXLAN_BYTES + ETHERNET_BYTES)

  if (!isIpv4(packet)) return 'it holds no IPv4 packet'
  if (vxlan.readUInt8(0) !== FLAG_VNI_VALID) return 'wrong VXLAN flags'
  if (vxlan.readUIntBE(4, 3) !== VNI) return 'wrong VNI'
  if (!ethernet.subarray(0, 6).equals(own.mac)) return 'wrong destination MAC'
  if (ethernet.readUInt16BE(12) !== ETHERTYPE_IPV4) return 'wrong Ethernet type'
  return packet
}

// 3. The start: a TUN towards the pods, and a UDP socket towards the other hosts.

const [leaseDirectory, hostAddress] = process.argv.slice(2)
if (!leaseDirectory || !hostAddress) throw new Error('give two arguments: the directory of leases, and a host address')
const isVerbose = process.argv.includes('--verbose')

const leases = readLeases(leaseDirectory)
const own = leases.find((lease) => lease.hostAddress === hostAddress)
if (own === undefined) throw new Error(`${leaseDirectory} has no lease of ${hostAddress}`)
const peers = leases.filter((lease) => lease.hostAddress !== hostAddress)

// A TUN is a network device without a cable. This program reads the packets that the kernel routes to it.
const tun = await openPlainTun(DEVICE)
execFileSync('ip', ['address', 'add', `${own.subnet}/32`, 'dev', DEVICE])
execFileSync('ip', ['link', 'set', DEVICE, 'mtu', String(MTU), 'up'])
for (const peer of peers) {
  execFileSync('ip', ['route', 'add', `${peer.subnet}/${peer.prefixLength}`, 'dev', DEVICE])
  console.log(`${peer.subnet}/${peer.prefixLength} is behind ${peer.hostAddress}`)
}

const socket = createSocket('udp4')
socket.bind(UDP_PORT, hostAddress)
await once(socket, 'listening')
console.log(`forwarding on ${hostAddress}:${UDP_PORT}`)

// 4. In: the kernel routes a packet that is written to the TUN as if a cable had delivered it.

socket.on('message', (datagram, sender) => {
  const packet = unwrap(datagram, own)
  if (typeof packet === 'string') {
    console.log(`drop a datagram from ${sender.address}: ${packet}`)
    return
  }
  if (isVerbose) console.log(`in   ${describe(packet)}, from ${sender.address}`)
  tun.write(packet)
})

// 5. Out: each packet from the TUN becomes one datagram.

function send(datagram: Buffer, address: string): void {
  // Without an address, Node would send to 127.0.0.1 and report no error.
  if (!address) throw new Error(`cannot send to the address ${address}; is a field misspelt?`)
  socket.send(datagram, UDP_PORT, address, (error) => {
    if (error) console.log(`drop a datagram to ${address}: ${error.message}`)
  })
}

for await (const packet of tun.packets()) {
  if (!isIpv4(packet)) {
    console.log(`drop ${packet.length} bytes from the TUN: not IPv4 (harmless: the kernel itself sends some IPv6)`)
    continue
  }
  const destination = packet.readUInt32BE(16) // bytes 16-19 of the IPv4 header
  const peer = findPeer(peers, destination)
  if (peer === undefined) {
    console.log(`drop ${describe(packet)}: no lease contains the destination`)
    continue
  }
  if (isVerbose) console.log(`out  ${describe(packet)}, to ${peer.hostAddress}`)
  send(wrap(packet, own, peer), peer.hostAddress)
}
