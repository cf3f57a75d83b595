// A host with real firewall rules between three neighbours: a peer on eth0, a pod on cni0, and a remote pod on flannel.1.
// Described packets are sent through it by raw sockets, which also show whether they arrive, and from which address.
import { writeFileSync } from 'node:fs'
import koffi from 'koffi'
import { onTestFinished } from 'vitest'
import { parseIpv4, parseIpv6 } from '../../../dataplane/index.ts'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { run } from '../../../src/host/command.ts'
import { batch } from '../../../src/host/ip.ts'
import type { DescribedPacket } from '../../../src/host/packet.ts'
import { closeAtEnd, enterNetwork, inNetwork } from '../host/namespace-socket.ts'
import { ownNamespace } from '../host/own-namespace.ts'

/** The start of the addresses on each link: the host's ends with 1, the neighbour's with 2. */
export const ADDRESSES = {
  ipv4: { eth0: '192.0.2.', cni0: '10.244.1.', 'flannel.1': '10.244.2.' },
  ipv6: { eth0: '2001:db8::', cni0: 'fd00:10:244:1::', 'flannel.1': 'fd00:10:244:2::' },
} as const

type Device = keyof typeof ADDRESSES.ipv4

/** The links of a host, in the form of {@link ADDRESSES}. */
export type Links = Readonly<Record<IpFamily, Readonly<Record<string, string>>>>

/** The devices of arrival and departure. */
export const COURSES = {
  'from a peer': ['eth0', undefined],
  'to a peer': [undefined, 'eth0'],
  'from a pod': ['cni0', 'flannel.1'],
  'to a pod': ['flannel.1', 'cni0'],
  'to the outside': ['cni0', 'eth0'],
} as const

export type Course = keyof typeof COURSES

/** Returns UDP to port 8472 that starts a connection, with differences. */
export function packetOn(course: Course, family: IpFamily, more: Partial<DescribedPacket> = {}): DescribedPacket {
  const [inputDevice, outputDevice] = COURSES[course]
  const addressOn = (device?: Device) => `${ADDRESSES[family][device ?? 'eth0']}${device === undefined ? 1 : 2}`
  return {
    family,
    direction: inputDevice === undefined ? 'output' : outputDevice === undefined ? 'input' : 'forward',
    protocol: 'udp',
    state: 'new',
    source: addressOn(inputDevice),
    destination: addressOn(outputDevice),
    sourcePort: 40000,
    destinationPort: 8472,
    inputDevice,
    outputDevice,
    hasReversePath: inputDevice === undefined ? undefined : true,
    ...more,
  }
}

export interface RuleFile {
  /** `nft`, `iptables-nft`, `ip6tables-legacy`, … */
  readonly program: string
  readonly text: string
}

export type Fate = 'lost' | 'arrived' | 'translated'

const libc = koffi.load('libc.so.6')
const socket = libc.func('int socket(int, int, int)')
const sendto = libc.func('long sendto(int, void *, size_t, int, void *, unsigned int)')
const recvfrom = libc.func('long recvfrom(int, void *, size_t, int, void *, void *)')

/** SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC */
const RAW = 0x80803
/** The sender writes the IP header (raw(7)). */
const IPPROTO_RAW = 255
/** A SYN with its IPv4 header. ICMP errors, which end with the packet that they quote, are longer. */
const LONGEST_BYTES = 48
/** Protocol numbers, and the place of the address in a sockaddr (ip(7), ipv6(7)). */
const KERNEL = {
  ipv4: { domain: 2, addressAt: 4, tcp: 6, udp: 17, icmp: 1, echo: 8 },
  ipv6: { domain: 10, addressAt: 8, tcp: 6, udp: 17, icmp: 58, echo: 128 },
}
/** A rule that no packet passes keeps connection tracking on. */
const NO_RULES = 'flush ruleset\ntable inet tracking { chain unused { ct state new; }; }\n'
const NO_LEGACY_RULES = ['filter', 'mangle', 'raw', 'nat'].map((table) => `*${table}\nCOMMIT\n`).join('')

export class FirewallHost {
  /** By the device that leads to them. */
  readonly #namespaces = new Map<string | undefined, string>()
  readonly #sockets = new Map<string, number>()
  /** Source address by the serial number at the end of each received packet. */
  readonly #arrived = new Map<string, Buffer>()
  #loaded: readonly RuleFile[] = []
  #serial = 0
  readonly #links: Links

  private constructor(links: Links) {
    this.#links = links
  }

  /** Builds the host, and moves this thread and the programs that it starts into it until the test ends. */
  static async enter(links: Links = ADDRESSES): Promise<FirewallHost> {
    const host = new FirewallHost(links)
    for (const device of [undefined, ...Object.keys(links.ipv4)]) host.#namespaces.set(device, ownNamespace())
    onTestFinished(enterNetwork(host.#namespaces.get(undefined)!))
    for (const [device, namespace] of host.#namespaces) if (device) await connect(device, namespace, links)
    await host.load([])
    for (const device of ['all', ...Object.keys(links.ipv4)])
      writeFileSync(`/proc/sys/net/ipv4/conf/${device}/rp_filter`, '0')
    writeFileSync('/proc/sys/net/ipv4/ip_forward', '1')
    writeFileSync('/proc/sys/net/ipv6/conf/all/forwarding', '1')
    writeFileSync('/proc/sys/net/netfilter/nf_conntrack_udp_timeout', '3600')
    return host
  }

  /** Replaces all rules. */
  async load(files: readonly RuleFile[]): Promise<void> {
    for (const { program } of this.#loaded) {
      if (program.endsWith('legacy')) await run([`${program}-restore`], { input: NO_LEGACY_RULES + POLICIES })
    }
    this.#loaded = files
    await run(['nft', '-f', '-'], { input: NO_RULES + (files.find(({ program }) => program === 'nft')?.text ?? '') })
    for (const { program, text } of files) if (program !== 'nft') await run([`${program}-restore`], { input: text })
  }

  /** Sends a packet, whose source port must be new; a neighbour may use any source address. The returned function reports its fate so far. */
  send(packet: DescribedPacket): () => Fate {
    const { domain, addressAt } = KERNEL[packet.family]
    const serial = String(++this.#serial).padStart(8, '0')
    const receiver = this.#socket(packet.outputDevice, packet)
    this.#receive(receiver)
    const { family, inputDevice, source } = packet
    const isForged = inputDevice !== undefined && source !== `${this.#links[family][inputDevice]}2`
    const transport = transportBytes(packet, serial)
    const bytes = isForged ? Buffer.concat([ipHeader(packet, transport.length), transport]) : transport
    const name = Buffer.alloc(28)
    name.writeUInt16LE(domain)
    bytesOf(packet.destination!).copy(name, addressAt)
    sendto(this.#socket(inputDevice, packet, isForged), bytes, bytes.length, 0, name, name.length)
    return () => {
      this.#receive(receiver)
      const from = this.#arrived.get(`${receiver} ${serial}`)
      if (from === undefined) return 'lost'
      return from.indexOf(bytesOf(packet.source!), addressAt) === addressAt ? 'arrived' : 'translated'
    }
  }

  #receive(fd: number): void {
    const bytes = Buffer.alloc(256)
    for (;;) {
      const from = Buffer.alloc(28)
      const length = recvfrom(fd, bytes, bytes.length, 0, from, Uint32Array.of(from.length))
      if (length < 0) return
      if (length > LONGEST_BYTES) continue
      this.#arrived.set(`${fd} ${bytes.toString('latin1', length - 8, length)}`, from)
    }
  }

  #socket(device: string | undefined, { family, protocol }: DescribedPacket, writesHeader = false): number {
    const number = writesHeader ? IPPROTO_RAW : KERNEL[family][protocol]
    const key = `${device} ${family} ${number}`
    if (!this.#sockets.has(key)) {
      const fd = inNetwork(this.#namespaces.get(device)!, () => socket(KERNEL[family].domain, RAW, number))
      closeAtEnd(fd)
      this.#sockets.set(key, fd)
    }
    return this.#sockets.get(key)!
  }
}

const POLICIES = '*filter\n:INPUT ACCEPT [0:0]\n:FORWARD ACCEPT [0:0]\n:OUTPUT ACCEPT [0:0]\nCOMMIT\n'

/** Both ends have one MAC and no neighbour discovery, which rules would drop. */
async function connect(device: string, namespace: string, links: Links): Promise<void> {
  const setUp = (end: number) => [
    `link set ${device} address 02:00:00:00:00:01 arp off up`,
    `address add ${links.ipv4[device]}${end}/24 dev ${device}`,
    `address add ${links.ipv6[device]}${end}/64 dev ${device} nodad`,
  ]
  await batch('ip', [`link add ${device} type veth peer name ${device} netns ${namespace}`, ...setUp(1)])
  await batch('ip', [...setUp(2), `route add 0.0.0.0/0 dev ${device}`, `route add ::/0 dev ${device}`], { namespace })
}

function bytesOf(address: string): Buffer {
  const hex = parseIpv4(address)?.toString(16).padStart(8, '0') ?? parseIpv6(address)!.toString(16).padStart(32, '0')
  return Buffer.from(hex, 'hex')
}

/** The kernel fills in the length and the checksum of an IPv4 header. */
function ipHeader({ family, protocol, source, destination }: DescribedPacket, payloadBytes: number): Buffer {
  const number = KERNEL[family][protocol]
  const start =
    family === 'ipv4' ? [0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, number, 0, 0] : [0x60, 0, 0, 0, 0, payloadBytes, number, 64]
  return Buffer.concat([Buffer.from(start), bytesOf(source!), bytesOf(destination!)])
}

/** Returns a datagram, a SYN or an echo request with a correct checksum, which connection tracking verifies. */
function transportBytes(packet: DescribedPacket, payload: string): Buffer {
  const { family, protocol, sourcePort = 0, destinationPort = 0 } = packet
  const { words, checksumAt } = {
    udp: { words: [sourcePort, destinationPort, 8 + payload.length, 0], checksumAt: 6 },
    tcp: { words: [sourcePort, destinationPort, 0, 1, 0, 0, 0x5002, 1000, 0, 0], checksumAt: 16 },
    icmp: { words: [KERNEL[family].echo << 8, 0, sourcePort, 1], checksumAt: 2 },
  }[protocol]
  const bytes = Buffer.concat([Buffer.from(words.flatMap((word) => [word >> 8, word])), Buffer.from(payload)])
  const pseudo = [
    bytesOf(packet.source!),
    bytesOf(packet.destination!),
    Buffer.of(0, KERNEL[family][protocol], 0, bytes.length),
  ]
  const summed = Buffer.concat(protocol === 'icmp' && family === 'ipv4' ? [bytes] : [...pseudo, bytes])
  const sum = summed.reduce((all, byte, index) => all + (index % 2 === 0 ? byte << 8 : byte), 0)
  bytes.writeUInt16BE(0xffff - (sum % 0xffff), checksumAt)
  return bytes
}
