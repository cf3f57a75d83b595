// Waits until the daemon of this host runs a changed network config, so that a following `doctor` sees the host's new roles.

import type { Clock } from '../../base/clock.ts'
import { silentLog } from '../../base/log.ts'
import { poll } from '../../base/poll.ts'
import { isSameConfig } from '../../config/config-changes.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import { keepsSubnets } from '../../model/lease/stranded.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { hubCandidates } from '../../model/status/hub.ts'
import { askNodeView, type NodeView } from '../../tools/node/node-view.ts'

const APPLY_LIMIT_MS = 20_000

/** Never fails. Does not wait for a daemon that is stopped or has refused a change, and gives up after the time limit. */
export async function awaitChange(stateDirectory: string, rawConfig: string, clock: Clock): Promise<void> {
  const state = new StateDirectory(stateDirectory, silentLog)
  const config = parseNetworkConfig(rawConfig)
  let hasRun = false
  let isPersisted = false
  const isSettled = ({ status, alive }: NodeView): boolean => {
    hasRun ||= alive
    const persisted = state.readLease()
    if (!hasRun || persisted === null || !keepsSubnets(config, persisted.lease)) return true
    if (status?.conditions.some(({ code }) => code === 'change-failed')) return true
    // Only a status that was read after the daemon had persisted the config belongs to that config.
    const isApplied = isPersisted && alive && status !== null && knowsRoles(status)
    isPersisted = isSameConfig(persisted.config, rawConfig)
    return isApplied
  }
  await poll({ clock }, APPLY_LIMIT_MS, () => askNodeView(stateDirectory), isSettled)
}

/** A daemon learns the names of the nodes, and so its hub, shortly after its start. */
function knowsRoles({ state, wireguard, lease, peers }: DaemonStatus): boolean {
  if (state === 'starting' || lease === null) return false
  return wireguard?.hub === undefined || hubCandidates(wireguard.hub, [lease, ...peers]).length > 0
}
