// Every check of `flannelette doctor`.
import type { Check, Facts } from '../facts.ts'
import { GROUPS, type Group, type ReportedFinding } from '../finding.ts'
import { DAEMON_CHECKS } from './daemon.ts'
import { HOST_CHECKS } from './host.ts'
import { LEASE_CHECKS } from './lease.ts'
import { OVERLAY_CHECKS } from './overlay.ts'
import { PEER_CHECKS } from './peers.ts'
import { POD_CHECKS } from './pods.ts'
import { SYSTEM_CHECKS } from './system.ts'
import { UNDERLAY_CHECKS } from './underlay.ts'

export const CHECKS: Readonly<Record<Group, readonly Check[]>> = {
  system: SYSTEM_CHECKS,
  daemon: DAEMON_CHECKS,
  lease: LEASE_CHECKS,
  underlay: UNDERLAY_CHECKS,
  overlay: OVERLAY_CHECKS,
  host: HOST_CHECKS,
  pods: POD_CHECKS,
  peers: PEER_CHECKS,
}

/** All findings, group by group; with `preflight` only those about what a start needs from the host. */
export function examine(facts: Facts, { preflight = false } = {}): ReportedFinding[] {
  const hasTunnel = facts.view.status?.node?.device !== ''
  return GROUPS.flatMap((group) =>
    CHECKS[group]
      .filter((check) => !preflight || check.preflight)
      .filter(({ needsTunnel }) => hasTunnel || needsTunnel === undefined)
      .flatMap(({ id, judge }) =>
        judge(facts).map((finding) => ({
          check: id,
          group,
          ...finding,
          docs: `docs/troubleshooting/doctor.md#doctor-${id}`,
        })),
      ),
  )
}
