// Checks of the engine's counters: dropped packets and wrong checksums, with the remedy for each reason.

import type { DropReason } from '../../../../dataplane/index.ts'
import { placeholder, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { pluralize } from '../../../base/text.ts'
import { type DropCount, dropCounts } from '../../../model/status/drop-counts.ts'
import { staleMacRemedy } from '../../node/faults/peers.ts'
import { type Finding, note, ok, unreadable, warning } from '../../node/finding.ts'
import { type Facts, PATH_CHECKS } from '../facts.ts'

function listDrops(counts: readonly DropCount[]): string {
  const counted = counts.filter(({ packets }) => packets > 0)
  return counted.map(({ reason, packets }) => `${packets} ${reason}`).join(', ')
}

export function drops({ view, laterCounters }: Facts): Finding[] {
  if (!view.alive) return []
  const before = dropCounts(view.status?.counters ?? {})
  if (before.length === 0) return [unreadable('dropped packets: the daemon does not count them now')]
  // Every host sends some multicast, and transfers beside requests are slowed down by drops: they indicate no fault.
  const isRelevant = ({ reason }: DropCount) => reason !== 'link-local-or-multicast' && reason !== 'standing-queue'
  const latest = laterCounters === null ? before : dropCounts(laterCounters)
  const now = latest.filter(isRelevant)
  const known = new Map(before.map(({ direction, reason, packets }) => [`${direction} ${reason}`, packets]))
  const grown = now.flatMap(({ direction, reason, packets }): Finding[] => {
    const more = packets - (known.get(`${direction} ${reason}`) ?? 0)
    const message = `packets are being dropped: ${direction} ${reason}, ${more} in the last second, ${packets} in all`
    return more > 0
      ? [{ ...warning(message, dropRemedy(reason)), causes: DROP_CAUSES[reason as DropReason] ?? [] }]
      : []
  })
  if (grown.length > 0) return grown
  const total = now.reduce((sum, { packets }) => sum + packets, 0)
  if (total === 0) {
    const normal = listDrops(latest)
    return [ok(normal === '' ? 'no packets were dropped' : `only normal drops, which are no fault (${normal})`)]
  }
  const earlier = `${total} packets were dropped earlier (${listDrops(now)})`
  if (laterCounters === null) return [unreadable(`${earlier}, the counters could not be read again`)]
  return [note(`${earlier}, none just now`)]
}

/** The engine delivers a packet with a wrong TCP or UDP checksum, so no drop counter has it. */
export function checksums({ view: { alive, status }, laterCounters }: Facts): Finding[] {
  const counter = 'inbound.checksum.bad'
  const before = status?.counters[counter] ?? 0
  const now = laterCounters?.[counter] ?? before
  if (!alive || now === 0) return []
  const message = `${pluralize(now, 'packet')} arrived with a wrong TCP or UDP checksum, which pods discard`
  const device = status?.node?.device ?? placeholder('DEVICE')
  const remedy = steps(
    step('Watch the traffic to find the node that sends these packets.', sh`flannelette trace`),
    step("Turn off the sender's checksum offload.", sh`ethtool -K ${device} tx-checksum-ip-generic off`, 'that node'),
  )
  return [now > before ? warning(message, remedy) : note(`${message}; none just now`, remedy)]
}

/** The checks whose errors explain dropped packets. */
const DROP_CAUSES: Readonly<Partial<Record<DropReason, readonly string[]>>> = {
  'tx-unreachable': PATH_CHECKS,
  'tx-error': PATH_CHECKS,
  'no-route': ['bridge-address'],
  'too-big': ['mtu'],
  'tx-too-big': ['mtu', 'large-packets', 'peer-matrix'],
}

const SEE_OFFENDERS =
  'The source of these packets does not match any lease. A separate finding of doctor names their senders.'

/** Remedies for dropped packets, for the reasons whose cause lies outside the daemon. */
const DROP_REMEDIES: Readonly<Partial<Record<DropReason, Remedy>>> = {
  'no-route': step(
    'Pods send to a subnet that no node holds. List the existing subnets.',
    sh`flannelette status -o wide`,
  ),
  'too-big': step(
    "Pods have a larger MTU than the overlay. Compare a pod's MTU with FLANNEL_MTU in subnet.env.",
    sh`ip link show`,
    'the pod',
  ),
  'tx-unreachable': step('The underlay has no route to a peer. Find that peer.', sh`flannelette doctor --peers`),
  'tx-queue-full': steps(
    'Pods send faster than the link can carry, or packets are waiting for hosts that are down.',
    'If the daemon runs in a user namespace, raise the sysctl net.core.wmem_max on the host to at least 4194304, save it in /etc/sysctl.d, and restart the daemon.',
  ),
  'card-full': steps(
    'Pods send UDP faster than the network card can carry. Lower their rate.',
    step('If the card should be faster, look for a rate limit in its qdisc.', sh`tc -s qdisc`),
  ),
  'tx-nobufs': steps(
    step('The underlay interface is too slow for the pods, or drops frames. Check its queue.', sh`tc -s qdisc`),
    step('Check its drop counters.', sh`ip -s link`),
  ),
  'tx-too-big': steps(
    step(
      'The path to a peer carries smaller packets than the underlay MTU. Find that peer.',
      sh`flannelette doctor --peers`,
    ),
    step('Measure the largest size that passes.', sh`flannelette ping ${placeholder('NODE')}`),
  ),
  'tun-queue-full':
    'Pods send more than this host can forward. See docs/troubleshooting/dataplane.md#low-throughput for tuning.',
  'rx-queue-full':
    'This host receives more than it can forward. See docs/troubleshooting/dataplane.md#low-throughput for tuning.',
  'vni-unknown': 'Another overlay uses this port. Compare Backend.VNI and Backend.Port on all nodes.',
  'vxlan-no-vni': step(
    'Datagrams that are not VXLAN arrive at the tunnel port. Find their sender.',
    sh`tcpdump -ni any udp port ${placeholder('PORT')}`,
  ),
  'inner-destination-mac': steps(
    step('Find the sender.', sh`flannelette trace --last-drops`),
    staleMacRemedy('this node'),
  ),
  'inner-destination-foreign':
    'Peers send packets for a subnet that this node does not hold. Look for an old lease, or for two nodes with the same public address.',
  'unknown-peer': SEE_OFFENDERS,
  'inner-source-spoofed': SEE_OFFENDERS,
  'bad-checksum': "The path or an offload damages packets. Turn off tx-udp-segmentation on the sender's interface.",
}

/** @param reason as in the counters */
export function dropRemedy(reason: string): Remedy {
  return steps(
    DROP_REMEDIES[reason as DropReason],
    `See docs/troubleshooting/dataplane.md#${reason} for an explanation.`,
  )
}
