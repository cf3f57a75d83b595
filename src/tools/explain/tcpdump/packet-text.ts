// Reads what tcpdump prints about one IP packet. The patterns follow the output of tcpdump 4.9 and 4.99.
import { parseIpAddress, tcp } from '../../../../dataplane/index.ts'
import { pluralize, sanitize } from '../../../base/text.ts'
import { tcpFlagNames } from '../../capture/values/value-names.ts'
import {
  type IcmpErrorMessage,
  opaqueUdpMessage,
  type PacketEnd,
  type PacketEnds,
  type PacketMessage,
  usesDnsPort,
} from '../../connections/observation.ts'

interface Content {
  readonly message: PacketMessage
  /** `TCP 40000 → 80 [SYN]`, `VXLAN VNI 1`. */
  readonly summary: string
  readonly isTunnel?: true
  /** No pattern matched. */
  readonly isUnknown?: true
}

/** The text of one IP packet or ARP message. A tunnel frame has one for the outer and one for the inner packet. */
export interface PacketText extends PacketEnds, Content {
  /** The text in front of the addresses, which ends with the IP header if tcpdump ran with -v. */
  readonly before: string
  /** The text behind the addresses. */
  readonly after: string
}

const OTHER = { kind: 'other' } as const
const CHECKSUM_OR_FIRST_FRAGMENT = /^(?:frag \((?:0x\w+:)?0\|\d+\) )?(?:\[[^\]]*sum[^\]]*\] )?/
const PROTOCOL_WITHOUT_PORTS = /^(?:ICMP|IP6? |ip-proto-|frag |GRE|ESP|AH|VRRP|HBH|igmp|icmp|udp)/

const TCP_FLAG_LETTERS: Readonly<Record<string, number>> = {
  F: tcp.FLAG_FIN,
  S: tcp.FLAG_SYN,
  R: tcp.FLAG_RST,
  P: tcp.FLAG_PSH,
  '.': tcp.FLAG_ACK,
  U: tcp.FLAG_URG,
  E: tcp.FLAG_ECE,
  W: tcp.FLAG_CWR,
}

/** The first match counts. */
const ICMP_ERRORS: readonly (readonly [IcmpErrorMessage['error'], RegExp])[] = [
  ['too-big', /^(?<host>\S+) unreachable - need to frag(?: \(mtu (?<mtu>\d+)\))?/],
  ['too-big', /^packet too big, mtu (?<mtu>\d+)/],
  ['prohibited', /^(?:host|net) (?<host>\S+) unreachable - admin prohibited/],
  ['prohibited', /^destination unreachable, unreachable prohibited (?<host>[^ ,]+)/],
  ['port-unreachable', /^(?<host>\S+) (?:udp|tcp|protocol \d+) port (?<port>\S+) unreachable/],
  ['port-unreachable', /^destination unreachable, unreachable port, (?<host>\S+) \w+ port (?<port>[^ ,]+)/],
  ['unreachable', /^(?:host|net) (?<host>\S+) unreachable(?:,| ?$)/],
  ['unreachable', /^(?<host>\S+) protocol \d+ unreachable/],
  ['unreachable', /^destination unreachable, unreachable (?:route|address) (?<host>[^ ,]+)/],
  ['time-exceeded', /^time exceeded in-transit/],
]

/** Reads `BEFORE SOURCE > DESTINATION: AFTER`. */
export function readIpText(before: string, source: string, destination: string, after: string): PacketText {
  const body = after.replace(CHECKSUM_OR_FIRST_FRAGMENT, '')
  const hasPorts = !PROTOCOL_WITHOUT_PORTS.test(body)
  const endpoints = { source: endpointOf(source, hasPorts), destination: endpointOf(destination, hasPorts) }
  const content = readTunnel(body) ?? readIcmp(body) ?? readTcp(body, endpoints) ?? readUdp(body, endpoints)
  return { ...endpoints, ...(content ?? unknownContent(body, endpoints)), before, after }
}

/** @param asker is absent in a reply, where tcpdump does not print it */
export function readArpText(before: string, wanted: string, asker: string | undefined): PacketText {
  const isResponse = asker === undefined
  return {
    source: endpointOf(asker ?? wanted, false),
    destination: endpointOf(isResponse ? '?' : wanted, false),
    message: { kind: 'arp', isResponse, id: wanted },
    summary: isResponse ? 'ARP reply' : 'ARP request',
    before,
    after: '',
  }
}

/** tcpdump appends the port with a dot, also to a host name and to an IPv6 address. */
function endpointOf(text: string, hasPort: boolean): PacketEnd {
  const dot = text.lastIndexOf('.')
  if (!hasPort || dot < 0 || parseIpAddress(text) !== null) return { host: sanitize(text), port: null }
  return { host: sanitize(text.slice(0, dot)), port: sanitize(text.slice(dot + 1)) }
}

function portsOf({ source, destination }: PacketEnds): string {
  return `${source.port ?? '?'} → ${destination.port ?? '?'}`
}

function readTunnel(body: string): Content | null {
  const tunnel = (summary: string): Content => ({ message: OTHER, summary, isTunnel: true })
  const vxlan = /^(?:OTV|VXLAN), flags \S+ \S+ (?:overlay \d+, instance|vni) (\d+)\b/.exec(body)
  if (vxlan !== null) return tunnel(`VXLAN VNI ${vxlan[1]}`)
  if (/^IP6? |^\((?:tos|hlim) /.test(body) || body === '') return tunnel('IP in IP')
  const other = /^(?:OTV|VXLAN|Geneve|GRE)/.exec(body)
  return other === null ? null : { ...tunnel(other[0].replace('OTV', 'VXLAN')), isUnknown: true }
}

function readIcmp(body: string): Content | null {
  const [, six, text] = /^ICMP(6,)? (.*)/.exec(body) ?? []
  if (text === undefined) return null
  const protocol = six === undefined ? 'ICMP' : 'ICMPv6'
  const echo = /^echo (request|reply), ((?:id \d+, )?seq \d+)(?:, length (\d+)\b| ?$| (?!\d*,))/.exec(text)
  if (echo !== null) {
    const bytes = Number(echo[3] ?? 0)
    const message = { kind: 'echo', isResponse: echo[1] === 'reply', id: echo[2]!, bytes } as const
    return { message, summary: `${protocol} echo ${echo[1]}` }
  }
  for (const [error, pattern] of ICMP_ERRORS) {
    const match = pattern.exec(text)
    if (match === null) continue
    const { host, port, mtu } = match.groups ?? {}
    const target =
      host === undefined ? null : { host: sanitize(host), port: port === undefined ? null : sanitize(port) }
    const message = { kind: 'icmp-error', error, target, mtu: numberOrNull(mtu) } as const
    return { message, summary: `${protocol} ${sanitize(match[0].replace(/[, ]$/, ''), 160)}` }
  }
  return { message: OTHER, summary: `${protocol} ${firstClause(text)}`, isUnknown: true }
}

function readTcp(body: string, endpoints: PacketEnds): Content | null {
  const match = /^Flags \[([\w.]+)\], (?:cksum [^,]+, )?(?:seq (\d+)(?::(\d+))?, )?(?:ack (\d+), )?(win (?:0,)?)?/.exec(
    body,
  )
  if (match === null) return null
  const [, letters = '', start, end, acknowledged, window] = match
  const flags = tcpFlagNames([...letters].reduce((bits, letter) => bits | (TCP_FLAG_LETTERS[letter] ?? 0), 0))
  const payloadBytes = end === undefined ? 0 : (Number(end) - Number(start)) >>> 0
  const data = payloadBytes === 0 ? '' : ` with ${pluralize(payloadBytes, 'byte')}`
  const numbers = { sequence: numberOrNull(start), acknowledgment: numberOrNull(acknowledged) }
  return {
    message: { kind: 'tcp', flags, ...numbers, payloadBytes, hasZeroWindow: window === 'win 0,' },
    summary: `TCP ${portsOf(endpoints)} [${flags.join(' ')}]${data}`,
    ...(window === undefined ? { isUnknown: true } : {}),
  }
}

function readUdp(body: string, endpoints: PacketEnds): Content | null {
  const summary = `UDP ${portsOf(endpoints)}`
  const length = /^UDP, length (\d+)/.exec(body)
  if (length !== null) return { message: opaqueUdpMessage(endpoints, Number(length[1])), summary }
  if (!usesDnsPort(endpoints)) return null
  const query = /^(\d+)[+%]* (?:\[\S+\] )*(\w+)\? (\S+)/.exec(body)
  if (query !== null) {
    const question = sanitize(`${query[2]} ${query[3]}`)
    return { message: { kind: 'dns', isResponse: false, id: query[1]! }, summary: `${summary} DNS query ${question}` }
  }
  const response = /^(\d+)( [A-Z]\w+)?[*|$-]* (?:q: |\[|\d+\/)/.exec(body)
  if (response === null) return null
  const failure = /ServFail|Refused/.exec(response[2] ?? '')?.[0].toUpperCase()
  const message = { kind: 'dns', isResponse: true, id: response[1]!, failure } as const
  return { message, summary: `${summary} DNS response${response[2] ?? ''}` }
}

function unknownContent(body: string, endpoints: PacketEnds): Content {
  const ports = endpoints.source.port === null ? '' : ` ${portsOf(endpoints)}`
  return { message: OTHER, summary: sanitize(body.split(/[ ,]/, 1)[0]!, 20) + ports, isUnknown: true }
}

function firstClause(text: string): string {
  return sanitize(text.split(',', 1)[0]!, 40)
}

function numberOrNull(digits: string | undefined): number | null {
  return digits === undefined ? null : Number(digits)
}
