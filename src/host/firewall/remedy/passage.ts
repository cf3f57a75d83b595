// The packets that a remedy lets through: those of the stopped flows, bound to their devices, and no others.
import type { IpFamily } from '../../../base/ip-family.ts'
import { namedFew } from '../../../base/text.ts'
import type { NeededPacket } from '../../packet.ts'
import { covers } from '../../routes/policy-rules.ts'
import { MULTICAST } from '../rules.ts'
import { admittedHosts } from './admitted-hosts.ts'

/** Packets in one direction. A field that is absent or empty allows every value. */
export interface Passage {
  readonly kind: NeededPacket['kind']
  readonly family: IpFamily
  readonly direction: NeededPacket['packet']['direction']
  readonly inputDevice: string | undefined
  readonly outputDevice: string | undefined
  /** Addresses or prefixes, text form. */
  readonly sources: readonly string[]
  readonly destinations: readonly string[]
  /** Present for a tunnel, the store, DNS, a Service and a relay. */
  readonly protocol?: NeededPacket['packet']['protocol']
  /** The destination port of that protocol, if it has ports. */
  readonly port?: number | undefined
  /** Present for a range of ports. */
  readonly lastPort?: number | undefined
  /** True for only the packets of connections that exist. */
  readonly isReply?: true
  /** True for only the connections whose destination this host has translated. */
  readonly isTranslated?: true
}

/** Returns the port or the range. iptables and ufw write a colon, nft and firewalld a hyphen. */
export function portRangeText({ port, lastPort }: Pick<Passage, 'port' | 'lastPort'>, separator: ':' | '-'): string {
  return lastPort === undefined ? String(port) : `${port}${separator}${lastPort}`
}

/** Returns the sentence of the step that opens the passage. */
export function allowingText(passage: Passage): string {
  return `Allow ${describePassage(passage)}.`
}

/** Says that a passage between pods has all ports: the operator may have closed most of them on purpose. */
export function describePassage(passage: Passage): string {
  const { kind, direction, inputDevice, outputDevice, protocol } = passage
  const route = `from ${inputDevice ?? 'any device'} to ${outputDevice ?? 'any device'}`
  if (kind === 'neighbours') return `IPv6 neighbour discovery on ${inputDevice ?? outputDevice}`
  const family = passage.family === 'ipv6' ? ', for IPv6' : ''
  if (kind === 'pods' || kind === 'local') return `all ports between pods, ${route}${family}`
  const way = direction === 'forward' ? route : `on ${inputDevice ?? outputDevice ?? 'any device'}`
  if (passage.isReply) return `the replies ${way}${family}`
  if (passage.isTranslated) return `the connections to published ports, ${route}${family}`
  if (protocol === undefined) return `${kind === 'multicast' ? 'multicast' : 'connections'} of pods ${route}${family}`
  const ports = passage.lastPort === undefined ? 'port' : 'ports'
  const what =
    protocol === 'ipip' ? 'IP protocol 4' : `${protocol.toUpperCase()} ${ports} ${portRangeText(passage, '-')}`
  if (direction === 'forward') return `${what} ${route}${family}`
  const isSent = direction === 'output'
  const hosts =
    namedFew(isSent ? passage.destinations : passage.sources, 3) ||
    `any ${passage.family === 'ipv6' ? 'IPv6 ' : ''}address`
  const device = isSent ? outputDevice : inputDevice
  return `${what} ${isSent ? 'to' : 'from'} ${hosts}${device === undefined ? '' : ` on ${device}`}`
}

/** Returns a text that is equal for flows that take the same passage. */
export function passageKey({ kind, packet }: NeededPacket): string {
  const { family, direction, inputDevice, outputDevice, protocol } = packet
  const devices = [direction !== 'output' && inputDevice, direction !== 'input' && outputDevice]
  const isForOnePort = kind === 'dns' || kind === 'names' || kind === 'service'
  const port = kind === 'store' && (packet.state === 'new' ? packet.destinationPort : 'reply')
  return [kind, family, direction, ...devices, port, isForOnePort && `${protocol} ${packet.state}`].join(' ')
}

export function passagesOf(flows: readonly NeededPacket[]): Passage[] {
  return [...new Set(flows.map(passageKey))].flatMap((key): Passage[] => {
    const same = flows.filter((flow) => passageKey(flow) === key)
    const { kind, network, lastPort, packet } = same[0]!
    const { family, direction } = packet
    const inputDevice = direction === 'output' ? undefined : packet.inputDevice
    const outputDevice = direction === 'input' ? undefined : packet.outputDevice
    const path = { kind, family, direction, inputDevice, outputDevice }
    const isReply = packet.state === 'established'
    const toPort = { protocol: packet.protocol, port: packet.destinationPort, lastPort }
    // A reply goes to any port of its client.
    const selector = isReply && kind !== 'tunnel' ? { isReply } : toPort
    if (kind === 'tunnel' || kind === 'store') {
      const isSent = direction === 'output'
      const address = same[0]!.underlayNetwork ?? (isSent ? packet.source : packet.destination)
      const own = address === undefined ? [] : [address]
      const others = admittedHosts(same)
      const ends = isSent ? { sources: own, destinations: others } : { sources: others, destinations: own }
      return [{ ...path, ...ends, ...selector }]
    }
    if (kind === 'neighbours') return [{ ...path, sources: [], destinations: [] }]
    const pods = network === undefined ? [] : [network]
    if (kind === 'pods' || kind === 'local') return [{ ...path, sources: pods, destinations: pods }]
    if (kind === 'multicast') {
      if (direction === 'forward') return [{ ...path, sources: pods, destinations: [MULTICAST[family]] }]
      return [{ ...path, sources: pods, destinations: pods, ...toPort }]
    }
    if (kind === 'published') {
      const ends = isReply ? { sources: pods, destinations: [] } : { sources: [], destinations: pods }
      return [{ ...path, ...ends, isTranslated: true }]
    }
    if (isReply && (kind === 'service' || kind === 'outside'))
      return [{ ...path, sources: [], destinations: pods, isReply }]
    if (kind === 'service') {
      // An endpoint that is a pod gets another address when it is replaced.
      const endpoints = same.map((flow) => flow.packet.destination!)
      const destinations = [...new Set(endpoints.map((address) => pods.find((all) => covers(all, address)) ?? address))]
      return [{ ...path, sources: pods, destinations, ...toPort }]
    }
    if (kind === 'dns' || kind === 'names') {
      const { source, destination } = packet
      const isSent = direction === 'output'
      const ends = isSent ? { sources: [source!], destinations: pods } : { sources: pods, destinations: [destination!] }
      return [{ ...path, ...ends, ...selector }]
    }
    const back = { ...path, inputDevice: outputDevice, outputDevice: inputDevice }
    return [
      { ...path, sources: pods, destinations: [] },
      { ...back, sources: [], destinations: pods, isReply: true },
    ]
  })
}

/** The hooks `input` and `output` see only packets of this host. A rule there needs no address of it, which may change. */
export function withoutOwnAddress(passage: Passage, hook: string): Passage {
  if (passage.kind !== 'tunnel' && passage.kind !== 'store') return passage
  if (hook === 'input') return { ...passage, destinations: [] }
  return hook === 'output' ? { ...passage, sources: [] } : passage
}
