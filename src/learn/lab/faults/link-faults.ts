// Rows of the fault table for the links between hosts. They act outside the daemons, so they are the same for every
// backend and dataplane.

import { durationMs } from '../../../base/duration.ts'
import { usageError } from '../../../base/errors.ts'
import { sh, step } from '../../../base/remedy.ts'
import { formatBitrate } from '../../../base/text.ts'
import type { LabHost } from '../lab-state.ts'
import type { FaultRows, FaultTarget } from './fault.ts'
import { type FaultChain, MARKS, portChain, portOf, protocolOf } from './rules.ts'

/** nft draws a whole number below a bound: percentages are multiples of 0.001 %. */
const PARTS_PER_PERCENT = 1000
const LONGEST_DELAY_MS = 2000
/** From the size that every IPv4 host accepts (RFC 791) to just below the MTU of the links, bytes. */
const MTU_RANGE = [576, 1499] as const
const IP_PACKETS = 'meta protocol { ip, ip6 }'

export const LINK_FAULTS: FaultRows<'loss' | 'duplicate' | 'delay' | 'jitter' | 'reorder' | 'rate' | 'mtu' | 'cut'> = {
  loss: {
    usage: '<percent>',
    about: 'drop a percentage of the packets between hosts',
    symptom: 'Pings are lost in both directions and TCP retransmits. No host counts a drop.',
    examples: [
      ['10', 'drop enough for ping to show it'],
      ['0.1', 'drop enough to slow TCP down'],
    ],
    layer: 'link',
    parse: ([percent = '']) => ({ kind: 'loss', percent: parsePercent(percent) }),
    describe: ({ percent }) => `${percent} % loss`,
    chains: ({ percent }, lab) => dropChains(lab, [], `${IP_PACKETS} ${chance(percent)}`),
  },
  duplicate: {
    usage: '<percent>',
    about: 'deliver a percentage of the packets between hosts twice',
    symptom: 'ping prints DUP!.',
    examples: [
      ['1', 'duplicate one packet in a hundred'],
      ['50', 'duplicate every second packet'],
    ],
    layer: 'link',
    parse: ([percent = '']) => ({ kind: 'duplicate', percent: parsePercent(percent) }),
    describe: ({ percent }) => `${percent} % duplication`,
    chains: ({ percent }, lab) =>
      lab.hosts.map((host) => {
        const port = portOf(lab, host)
        const copy = `counter meta mark set ${MARKS.duplicated} dup to "${port.device}"`
        const chain = portChain(port, 'egress', [`meta mark 0 ${IP_PACKETS} ${chance(percent)} ${copy}`])
        return { ...chain, counts: { where: `link to ${host.name}`, effect: 'duplicated' } }
      }),
  },
  delay: {
    usage: '<duration>',
    about: 'delay each packet between hosts',
    symptom: 'A round trip takes twice the delay.',
    examples: [
      ['20ms', 'add 40 ms to a round trip'],
      ['300ms', 'imitate a satellite link'],
    ],
    layer: 'link',
    parse: ([duration = '']) => ({ kind: 'delay', ms: parseDelay(duration) }),
    describe: ({ ms }) => `${ms} ms delay`,
    shape: ({ ms }) => ({ delayMs: ms }),
  },
  jitter: {
    usage: '<duration>',
    about: 'delay each packet between hosts by a random time up to a limit',
    symptom: 'Round trips vary. Packets keep their order.',
    examples: [
      ['10ms', 'add 0 to 10 ms in each direction'],
      ['200ms', 'imitate a congested link'],
    ],
    layer: 'link',
    parse: ([duration = '']) => ({ kind: 'jitter', ms: parseDelay(duration) }),
    describe: ({ ms }) => `${ms} ms jitter`,
    shape: ({ ms }) => ({ jitterMs: ms }),
  },
  reorder: {
    usage: '<percent>',
    about:
      'reorder a percentage of the packets between hosts; the rest are delayed by 10 ms, or by the delay fault if it is set',
    symptom: 'Packets that follow each other closely arrive out of order, as ping -i 0.002 shows.',
    examples: [
      ['25', 'let every fourth packet overtake'],
      ['1', 'provoke duplicate ACKs of TCP'],
    ],
    layer: 'link',
    parse: ([text = '']) => {
      const percent = parsePercent(text)
      if (percent < 100) return { kind: 'reorder', percent }
      throw usageError(
        'the fault "reorder" needs less than 100 %, because some packets must stay behind for the others to overtake',
        'Use a smaller percentage, such as 25.',
      )
    },
    describe: ({ percent }) => `${percent} % reordering`,
    shape: ({ percent }) => ({ reorderPercent: percent }),
  },
  rate: {
    usage: '<bitrate>',
    about: 'limit the bits per second that each host receives',
    symptom: 'Throughput stays below the rate. Under load round trips grow, and a full queue drops packets.',
    examples: [
      ['10M', 'limit each link to 10 Mbit/s'],
      ['500k', 'limit each link to 500 kbit/s'],
    ],
    layer: 'link',
    parse: ([rate = '']) => ({ kind: 'rate', bitsPerSecond: parseRate(rate) }),
    describe: ({ bitsPerSecond }) => `rate ${formatBitrate(bitsPerSecond)}`,
    shape: ({ bitsPerSecond }) => ({ bitsPerSecond }),
  },
  mtu: {
    usage: '<bytes> [host]',
    about: 'drop IP packets above a size without an ICMP error, on all links or on the link of one host',
    symptom: 'Small pings pass, large ones are lost, and TCP hangs after its handshake.',
    examples: [
      ['1400', 'give the underlay a smaller MTU than the hosts'],
      ['1300 host2', 'limit one switch port'],
    ],
    layer: 'link',
    parse: ([bytes = '', ...hosts]) => ({ kind: 'mtu', bytes: parseMtu(bytes), hosts }),
    describe: ({ bytes, hosts: [host] }) => `${host === undefined ? '' : `${host}: `}link MTU ${bytes}`,
    chains: ({ bytes, hosts }, lab) => dropChains(lab, hosts, `meta length > ${bytes}`),
  },
  cut: {
    usage: '<host> [other]',
    about: 'drop all packets to and from a host, or between two',
    symptom: 'Neither pods nor hosts answer. The links keep their carrier.',
    examples: [
      ['host3', 'isolate a host'],
      ['host1 host2', 'separate two hosts'],
    ],
    layer: 'link',
    parse: (hosts) => ({ kind: 'cut', hosts }),
    describe: ({ hosts: [host, other] }) => (other ? `no path between ${host} and ${other}` : `${host} cut off`),
    check: ({ hosts: [host, other] }) => {
      if (host !== other) return
      const remedy = 'Give two different hosts, or a single host to cut it off from all others.'
      throw usageError(`there is no path between ${host} and ${other} to cut`, remedy)
    },
    chains: ({ hosts }, lab) => dropChains(lab, hosts, ''),
  },
}

/** Drops matching frames at the far end of the sender's link: of all hosts, to and from one, or between two. */
function dropChains(lab: FaultTarget, names: readonly string[], match: string): FaultChain[] {
  const senders = names.length === 2 ? names.map((name) => lab.host(name)) : lab.hosts
  return senders.map((sender) => {
    const receiver = names.find((name) => name !== sender.name)
    const destinations = receiver === undefined ? [''] : destinationMatches(lab.host(receiver))
    const rules = destinations.map((destination) => `${destination} ${match} counter drop`)
    const counts = { where: `link from ${sender.name}`, effect: 'lost' } as const
    return { ...portChain(portOf(lab, sender), 'ingress', rules), counts }
  })
}

/** Frames for a host: in a tunnel, routed to its pods, or ARP. */
function destinationMatches({ underlayAddress, underlayIpv6, subnet, ipv6Subnet }: LabHost): string[] {
  const addresses = new Set([underlayAddress, underlayIpv6, subnet, ipv6Subnet].filter((ip) => ip !== null))
  const arp = protocolOf(underlayAddress) === 'ip' ? [`arp daddr ip ${underlayAddress}`] : []
  return [...[...addresses].map((address) => `${protocolOf(address)} daddr ${address}`), ...arp]
}

/** Compared by `<=`: nft refuses a bound that the generator cannot reach, which `<` would need for 100 %. */
function chance(percent: number): string {
  const parts = Math.max(1, Math.round(percent * PARTS_PER_PERCENT))
  return `numgen random mod ${100 * PARTS_PER_PERCENT} <= ${parts - 1}`
}

/** `0.5` or `0.5%`. @throws FlanneletteError `usage` */
export function parsePercent(text: string, ofWhat = 'packets'): number {
  const percent = Number(/^(\d+(?:\.\d+)?)%?$/.exec(text)?.[1])
  if (percent > 0 && percent * PARTS_PER_PERCENT < 1) {
    throw usageError(
      `${text} is too small a percentage for the lab's nftables rules`,
      `Use ${1 / PARTS_PER_PERCENT} % or more.`,
    )
  }
  if (percent > 0 && percent <= 100) return percent
  throw usageError(
    `"${text}" is not a percentage of ${ofWhat}`,
    'Give a number above 0 and up to 100, such as 1 or 0.5.',
  )
}

function parseDelay(text: string): number {
  const ms = durationMs(text) ?? 0
  if (ms >= 1 && ms <= LONGEST_DELAY_MS) return ms
  const remedy = 'Add a unit, for example 50ms. A number without a unit means seconds.'
  throw usageError(`"${text}" is not a duration from 1ms to ${LONGEST_DELAY_MS / 1000}s`, remedy)
}

/** `10M` as iperf3 writes it, or `10mbit` as tc does. */
function parseRate(text: string): number {
  const [, count, prefix = ''] = /^(\d+(?:\.\d+)?)([kmg]?)(?:bit(?:\/s)?)?$/.exec(text.toLowerCase()) ?? []
  const rate = Math.round(Number(count) * 1000 ** ['', 'k', 'm', 'g'].indexOf(prefix))
  if (rate >= 1e4 && rate <= 1e10) return rate
  throw usageError(`"${text}" is not a bit rate from 10k to 10G`, 'Give bits per second, such as 500k or 10M.')
}

function parseMtu(text: string): number {
  const [least, most] = MTU_RANGE
  if (/^\d+$/.test(text) && Number(text) >= least && Number(text) <= most) return Number(text)
  throw usageError(
    `"${text}" is not an MTU from ${least} to ${most}`,
    step('Give the MTU in bytes before the host, as in this example.', sh`flannelette lab fault mtu 1300 host2`),
  )
}
