// Keeps our rules in ufw or firewalld current. The daemon's sandbox cannot change their configuration, so a command does it
// once, and a service follows each later change of the node: its config, its address, its peers and its bridges.

import { readdirSync } from 'node:fs'
import { remedyText } from '../../base/remedy.ts'
import { readSubnetEnv } from '../../cni/delegate-config.ts'
import type { RunOptions } from '../../config/options.ts'
import { readChoices, type SetupChoices } from '../../model/state/setup-choices.ts'
import { isForwarding } from '../../model/status/status-line.ts'
import type { HostRoles } from '../../tools/doctor/needed-flows.ts'
import { askNodeView, type NodeView } from '../../tools/node/node-view.ts'
import { inBackground } from '../changes/record.ts'
import type { Report } from '../changes/report.ts'
import { FIREWALLD } from './firewalld.ts'
import { followNode, type RuleKeeper } from './follow-node.ts'
import type { ManagedFirewall } from './managed-firewall.ts'
import { UFW } from './ufw.ts'
import { readOwnRoles, readRoles, wantedPassages } from './wanted-passages.ts'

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
  await firewall.open(wantedPassages(roles), report, !knowsAllPeers(view))
  return roles
}

function knowsAllPeers({ status }: NodeView): boolean {
  return status !== null && isForwarding(status) && status.store.reachable
}

export async function removeRules(report: Report): Promise<void> {
  for (const firewall of FIREWALLS) await firewall.close(report)
}

/** Runs until the signal, or until the operator takes the firewall over. */
export function keepFirewall(node: NodeFiles, parts: Pick<RuleKeeper, 'clock' | 'log' | 'signal'>): Promise<void> {
  const { log } = parts
  const report: Report = { changed: log, note: (text) => log(remedyText(text)), warn: (text) => log(remedyText(text)) }
  return followNode({
    ...parts,
    exclusively: inBackground,
    readFirewall: () => chosenFirewall(readChoices()),
    readInputs: async () => inputsOf(await askNodeView(node.stateDirectory)),
    update: (firewall) => updateRules(firewall, node, report),
  })
}

/** Returns a text that changes with all that the rules depend on. It starts no program. */
function inputsOf(view: NodeView): string {
  const { alive, status, peers } = view
  const devices = readdirSync('/sys/class/net').filter((name) => !name.startsWith('veth'))
  const paths = peers.map(({ publicIp, publicIpv6, ways }) => [publicIp, publicIpv6, ways?.map(({ way }) => way)])
  return JSON.stringify([
    alive,
    knowsAllPeers(view),
    status?.node,
    status?.lease?.publicIp,
    status?.wireguard?.hub,
    paths,
    devices,
    readOwnRoles(view),
  ])
}
