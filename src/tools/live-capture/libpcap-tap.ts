// Captures in this process. tcpdump either holds packets back without a time limit, or writes each one by itself, which
// takes a fifth of a busy application's rate.
import { openPcapCapture } from '../../../dataplane/internal.ts'
import { run } from '../../host/command.ts'
import type { PacketTap, TapOptions } from './packet-tap.ts'

const BLOCK_TIMEOUT_MS = 50
const MAX_BRIDGES = 32
/** `tcp[…]` of pcap-filter(7) knows only IPv4. */
const TCP_WITHOUT_SYN = 'tcp[tcpflags] & tcp-syn = 0 or (ip6 and ip6[6] = 6 and ip6[53] & tcp-syn = 0)'

export async function openLibpcapTap(options: TapOptions): Promise<PacketTap> {
  const open = (filter: string) => openPcapCapture({ ...options, filter, blockTimeoutMs: BLOCK_TIMEOUT_MS })
  // Before version 1.10, libpcap does not know `ifindex`.
  const capture = await withoutBridgeCopies(options)
    .then(open)
    .catch(() => open(options.filter))
  return {
    // The kernel may let its timer expire twice, and a busy host runs it late.
    delayMs: 3 * BLOCK_TIMEOUT_MS,
    read: () => capture.read(),
    statistics: () => ({ timeMs: Date.now(), missed: capture.countDropped() }),
    close: () => capture.close(),
  }
}

/**
 * A bridge repeats what its ports show, which makes a third of all packets. Its copy of a SYN stays, because that may be
 * the only one with the address after DNAT.
 */
async function withoutBridgeCopies({ enter, filter }: TapOptions): Promise<string> {
  const links: { ifindex?: number }[] = JSON.parse(await run([...enter, 'ip', '-j', 'link', 'show', 'type', 'bridge']))
  const bridges = links
    .flatMap(({ ifindex }) => (ifindex === undefined ? [] : `ifindex ${ifindex}`))
    .slice(0, MAX_BRIDGES)
  return bridges.length === 0 ? filter : `not ((${bridges.join(' or ')}) and (${TCP_WITHOUT_SYN})) and (${filter})`
}
