// The findings about batches of UDP datagrams: paths that lose them, and the offloads that they use.
import { sh, step } from '../../../base/remedy.ts'
import { namedFew } from '../../../base/text.ts'
import { lostBatchesMessage, lostBatchesRemedy } from '../../../model/status/conditions/batches.ts'
import type { DaemonStatus } from '../../../model/status/daemon-status.ts'
import { conditionWarning, type Finding, note, warning } from '../../node/finding.ts'
import { conditionsWith, type Facts } from '../facts.ts'

/** The daemon's condition comes first, because it also says what the daemon does about the fault. */
export function lostBatches({ view, survey }: Facts): Finding[] {
  const known = conditionsWith({ view }, 'batches-lost')
  if (known.length > 0 || survey === null) return known.map(conditionWarning)
  const peers = survey.reports.filter(({ steps }) => steps.some(({ batches }) => batches === 'lost'))
  if (peers.length === 0) return []
  const message = lostBatchesMessage(namedFew(peers.map(({ row }) => row.publicIp)))
  return [warning(message, lostBatchesRemedy(survey.local))]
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
