// The findings about batches of UDP datagrams: paths that lose them, and the offloads that they use.
import { sh, step } from '../../../base/remedy.ts'
import { namedFew } from '../../../base/text.ts'
import { lostBatchesMessage, lostBatchesRemedy } from '../../../model/status/conditions/batches.ts'
import type { DaemonStatus } from '../../../model/status/daemon-status.ts'
import { conditionWarning, type Finding, note, shownNote, warning } from '../../node/finding.ts'
import { conditionsWith, type Facts } from '../facts.ts'
import type { PeerReport } from '../ping/peer-survey.ts'

/**
 * The daemon knows only the peers to which it has sent much, so its conditions do not replace doctor's own probes. Beside those,
 * they say what the daemon does about the fault.
 */
export function lostBatches({ view, survey }: Facts): Finding[] {
  const known = conditionsWith({ view }, 'batches-lost')
  const addresses = survey?.reports.flatMap(addressesLosingBatches) ?? []
  if (survey === null || addresses.length === 0) return known.map(conditionWarning)
  const probed = warning(lostBatchesMessage(namedFew(addresses)), lostBatchesRemedy(survey.local))
  return [probed, ...known.map(({ message }) => shownNote(message))]
}

/** A peer with two tunnels has an address for each, and a card may lose the batches of only one family. */
function addressesLosingBatches({ row, steps }: PeerReport): string[] {
  const lost = steps.filter(({ batches }) => batches === 'lost')
  return lost.map(({ name }) => (name === 'sizes' ? row : (row.ipv6Tunnel ?? row)).publicIp)
}

/** @param offloads those of the underlay interface `name`, as `ethtool -k` lists them */
export function batchOffloads(
  { features, counters }: DaemonStatus,
  name: string,
  offloads: Readonly<Record<string, boolean>>,
): Finding[] {
  const isRefused = (counters['downgrade.udp-gso'] ?? 0) > 0
  if (isRefused && offloads['tx-checksumming'] === false) {
    const message = `${name} has checksum offload (tx-checksumming) off, which GSO batches need before Linux 6.11`
    return [note(message, step('If the card has this offload, turn it on.', sh`ethtool -K ${name} tx on`))]
  }
  if (features['udp-gso']?.on === false || offloads['tx-udp-segmentation'] !== false) return []
  return [note(`${name} has tx-udp-segmentation off: the kernel segments GSO batches in software`)]
}
