// The packets that a remedy lets through: those of the stopped flows, bound to their devices, and no others.
import { formatPrefix, parseIpPrefix } from '../../../../dataplane/index.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import type { NeededPacket } from '../../packet.ts'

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
  /** Present for a tunnel, the store and DNS. */
  readonly protocol?: NeededPacket['packet']['protocol']
  /** The destination port of that protocol, if it has ports. */
  readonly port?: number | undefined
  /** True for only the packets of connections that exist. */
  readonly isReply?: true
}

/** Most peers that a command lists; more are covered by prefixes. */
const MOST_LISTED = 16

/** Returns a text that is equal for flows that take the same passage. */
export function passageKey({ kind, packet }: NeededPacket): string {
  const { family, direction, inputDevice, outputDevice, protocol } = packet
  const devices = [direction !== 'output' && inputDevice, direction !== 'input' && outputDevice]
  return [kind, family, direction, ...devices, kind === 'dns' && protocol].join(' ')
}

export function passagesOf(flows: readonly NeededPacket[]): Passage[] {
  return [...new Set(flows.map(passageKey))].flatMap((key): Passage[] => {
    const same = flows.filter((flow) => passageKey(flow) === key)
    const { kind, network, packet } = same[0]!
    const { family, direction } = packet
    const inputDevice = direction === 'output' ? undefined : packet.inputDevice
    const outputDevice = direction === 'input' ? undefined : packet.outputDevice
    const path = { kind, family, direction, inputDevice, outputDevice }
    if (kind === 'tunnel' || kind === 'store') {
      const addresses = (end: 'source' | 'destination') =>
        covering(same.flatMap((flow) => flow.packet[end] ?? flow.underlayNetwork ?? []))
      return [
        {
          ...path,
          sources: addresses('source'),
          destinations: addresses('destination'),
          protocol: packet.protocol,
          port: packet.destinationPort,
        },
      ]
    }
    if (kind === 'neighbours') return [{ ...path, sources: [], destinations: [] }]
    const pods = network === undefined ? [] : [network]
    if (kind === 'pods') return [{ ...path, sources: pods, destinations: pods }]
    if (kind === 'dns') {
      const { destination, protocol, destinationPort: port } = packet
      return [{ ...path, sources: pods, destinations: [destination!], protocol, port }]
    }
    const back = { ...path, inputDevice: outputDevice, outputDevice: inputDevice }
    return [
      { ...path, sources: pods, destinations: [] },
      { ...back, sources: [], destinations: pods, isReply: true },
    ]
  })
}

/** Returns the addresses, or the longest prefixes of which a command can list all that contain them. */
function covering(addresses: readonly string[]): string[] {
  let listed = [...new Set(addresses)]
  for (let length = addresses[0]?.includes(':') ? 127 : 31; listed.length > MOST_LISTED; length--) {
    listed = [...new Set(addresses.map((address) => formatPrefix(parseIpPrefix(`${address}/${length}`)!)))]
  }
  return listed
}
