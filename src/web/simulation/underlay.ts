// The network between simulated hosts: which datagrams arrive, when, how often, and with which bytes.
import { formatIpv4, IPV4_OVERHEAD_BYTES } from '../../../dataplane/index.ts'
import { overheadBytes } from '../../config/mtu.ts'
import type { Decision } from '../../tools/why/course.ts'
import type { Texts } from '../texts/languages.ts'
import type { HostState } from './cluster-state.ts'
import type { Draw } from './random.ts'
import { HEALTHY_LINK, type LinkSettings, type Send } from './scenario.ts'
import type { TunnelDatagram } from './simulated-host.ts'

/** The reason for which a packet is discarded outside an engine. */
export interface Discard extends Pick<Decision, 'where' | 'step'> {
  explain(words: Texts['simulation']['discards']): Pick<Decision, 'text' | 'remedy'>
}

const TCP_ACK_BYTES = 40
const DELAY_US = 100
const MOST_REORDER_US = 2000

/** Returns what stops every such packet on its way to an address of the underlay; `null` if only chance does. */
export function packetObstacle(
  from: HostState,
  to: HostState | undefined,
  address: number,
  bytes: number,
): Discard | null {
  if (to === undefined) {
    return { where: 'link', step: 'neighbour', explain: (words) => words.noHost(formatIpv4(address)) }
  }
  const { mtuBytes } = from.links.get(to.name)!
  if (bytes <= mtuBytes) return null
  const innerBytes = mtuBytes - overheadBytes(from.encapsulation, false)
  return { where: 'link', step: 'size', explain: (words) => words.linkMtu(bytes, mtuBytes, innerBytes) }
}

/** Returns what stops every such datagram of a tunnel; `null` if only chance does. */
export function underlayObstacle(from: HostState, to: HostState | undefined, datagram: TunnelDatagram): Discard | null {
  const obstacle = packetObstacle(from, to, datagram.address, IPV4_OVERHEAD_BYTES.udp + datagram.bytes.length)
  if (obstacle !== null || to === undefined) return obstacle
  const { isBlocked } = from.links.get(to.name)!
  const { port } = datagram
  const listening = to.settings.port
  if (isBlocked)
    return { where: 'link', step: 'firewall', explain: (words) => words.firewall(port, from.name, to.name) }
  if (port === listening) return null
  return { where: to.name, step: 'socket', explain: (words) => words.otherPort(port, to.name, listening) }
}

/** Returns none, one or two copies of a datagram. */
export function arrivingCopies(
  link: LinkSettings,
  sent: Uint8Array,
  draw: Draw,
): { bytes: Uint8Array; delayUs: number }[] {
  const happens = (percent: number) => draw(100) < percent
  if (happens(link.lossPercent)) return []
  return Array.from({ length: happens(link.duplicatePercent) ? 2 : 1 }, () => {
    const bytes = sent.slice()
    if (happens(link.corruptPercent)) bytes[draw(bytes.length)]! ^= 1 << draw(8)
    return { bytes, delayUs: DELAY_US + (happens(link.reorderPercent) ? DELAY_US + draw(MOST_REORDER_US) : 0) }
  })
}

/**
 * Returns whether one exchange outside the tunnel completes. It counts as one packet in each direction, which meets the
 * MTU, the loss and the corruption of its link, but not the firewall for the tunnel's port.
 */
export function answersDirectly(from: HostState, to: HostState, send: Send, draw: Draw): boolean {
  if (from === to) return true
  const crosses = ({ mtuBytes, lossPercent, corruptPercent }: LinkSettings, bytes: number) =>
    bytes <= mtuBytes && draw(100) >= lossPercent && draw(100) >= corruptPercent
  const fragmentBytes = Math.min(send.sizeBytes, HEALTHY_LINK.mtuBytes)
  return (
    crosses(from.links.get(to.name)!, send.mayFragment ? fragmentBytes : send.sizeBytes) &&
    crosses(to.links.get(from.name)!, send.protocol === 'tcp' ? TCP_ACK_BYTES : fragmentBytes)
  )
}
