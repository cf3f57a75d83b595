// Keeps our rules in ufw or firewalld current. The daemon's sandbox cannot change their configuration, so a command does it
// once, and a service follows each later change of the node: its config, its address, its peers and its bridges.

import type { Watch } from '../../base/reconciler.ts'
import { remedyText } from '../../base/remedy.ts'
import { readSubnetEnv } from '../../cni/delegate-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { isInstalled } from '../../host/command.ts'
import { StandbyUnits } from '../../host/firewall/standby.ts'
import { monitorProgram } from '../../host/route-monitor.ts'
import {
  FIREWALL_REQUEST_FILE,
  requestFirewallUpdate,
  takeFirewallRequest,
  watchFirewallRequests,
} from '../../model/state/firewall-request.ts'
import { readChoices, type SetupChoices } from '../../model/state/setup-choices.ts'
import { knowsAllPeers } from '../../model/status/status-line.ts'
import type { HostRoles } from '../../tools/doctor/needed-flows.ts'
import { askNodeView } from '../../tools/node/node-view.ts'
import { inBackground, SetupRecord } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import { FIREWALL_SERVICE } from '../services/service.ts'
import { FIREWALLD } from './firewalld.ts'
import { followNode, type RuleKeeper } from './follow-node.ts'
import type { ManagedFirewall } from './managed-firewall.ts'
import { UFW } from './ufw.ts'
import { readRoles, wantedPassages } from './wanted-passages.ts'

const FIREWALLS = [UFW, FIREWALLD]

type NodeFiles = Pick<RunOptions, 'stateDirectory' | 'subnetFile'>

export async function findActiveFirewall(): Promise<ManagedFirewall | null> {
  for (const firewall of FIREWALLS) if (await firewall.isActive()) return firewall
  return null
}

export function chosenFirewall(choices: SetupChoices | null): ManagedFirewall | null {
  return FIREWALLS.find(({ name }) => name === choices?.firewall) ?? null
}

/**
 * The caller holds the lock of the setup. Resolves with the roles of the host; `null` if the daemon has no node.
 * @param memberPort the port of a member that this host is about to start
 */
export async function updateRules(
  firewall: ManagedFirewall,
  { stateDirectory, subnetFile }: NodeFiles,
  report: Report,
  memberPort?: number,
): Promise<HostRoles | null> {
  const view = await askNodeView(stateDirectory)
  if (!view.alive || view.status?.node == null) return null
  const roles = await readRoles(view, readSubnetEnv(subnetFile).ipMasq, memberPort)
  await firewall.open(wantedPassages(roles), report, !knowsAllPeers(view.status))
  return roles
}

export async function removeRules(report: Report): Promise<void> {
  for (const firewall of FIREWALLS) await firewall.close(report)
}

/** Without systemd it runs until the signal, or until the operator takes the firewall over. */
export async function keepFirewall(node: NodeFiles, parts: Pick<RuleKeeper, 'clock' | 'log' | 'signal'>) {
  const { log } = parts
  const report: Report = { changed: log, note: (text) => log(remedyText(text)), warn: (text) => log(remedyText(text)) }
  const isUnit = SetupRecord.read()?.kind.manager === 'systemd'
  const units = new StandbyUnits(FIREWALL_SERVICE, FIREWALL_REQUEST_FILE)
  const readFirewall = () => chosenFirewall(readChoices())
  let monitoring: Watch | undefined
  await followNode({
    ...parts,
    exclusively: inBackground,
    readFirewall,
    watch: watchFirewallRequests,
    takeRequest: takeFirewallRequest,
    async update(firewall) {
      const roles = await updateRules(firewall, node, report)
      // The status was then that of the file, which may be old.
      if (roles?.view.answers === false) throw new Error('the daemon does not respond')
    },
    async standBy(firewall) {
      const monitor = firewall.monitor && isInstalled(firewall.monitor[0]) ? firewall.monitor : undefined
      if (isUnit) await units.start(monitor)
      else if (monitor !== undefined) monitoring ??= monitorProgram(monitor, requestFirewallUpdate)
      return isUnit
    },
  })
  monitoring?.stop()
  if (isUnit && readFirewall() === null) await units.stop()
}
