// Labs of state version 1, which has two layouts. The second one, of version 0.2.0, equals version 2. In the first one, of
// version 0.1.0, the daemons use the lab's store without a link per host, and all link faults share the nftables tables
// `faults`. A lab is migrated by the first command that changes it; commands that only read serve it as it is.
import { lstatSync } from 'node:fs'
import { systemFileText } from '../base/text-input.ts'
import { loadRuleset, replaceTable } from '../host/firewall/nftables.ts'
import type { FaultTarget } from './faults/fault.ts'
import { affectsStore, injectFault } from './faults/table.ts'
import { hostFiles, LAB_STATE_VERSION, type LabHost, type LabState, labFiles, linkStore } from './lab-state.ts'

/** In the second layout only a store fault or an exercise removes the link of a host. */
export function hasFirstLayout({ version, name, hosts, faults, exercise }: LabState): boolean {
  if (version !== 1 || exercise !== undefined || faults.some(affectsStore)) return false
  return hosts.some((host) => lstatSync(hostFiles(name, host.name).store, { throwIfNoEntry: false }) === undefined)
}

/**
 * Returns the state to save. Faults stay in effect, and daemons keep running. The links are made last, so that an
 * interrupted migration is repeated.
 * @throws FlanneletteError `host-command`
 */
export async function migrateLab(state: LabState, lab: FaultTarget): Promise<LabState> {
  if (hasFirstLayout(state)) {
    const linkFaults = state.faults.filter(({ kind }) => kind !== 'crash')
    for (const [index, fault] of linkFaults.entries()) await injectFault(lab, fault, linkFaults.slice(0, index))
    const { switchNamespace, hosts } = state
    const removal = replaceTable('netdev', 'faults', '') + (switchNamespace ? replaceTable('bridge', 'faults', '') : '')
    const namespaces = switchNamespace === null ? hosts.map(({ namespace }) => namespace) : [switchNamespace]
    if (linkFaults.length > 0) for (const namespace of namespaces) await loadRuleset(removal, { namespace })
    for (const host of hosts) linkStore(state.name, host.name)
  }
  return { ...state, version: LAB_STATE_VERSION }
}

/** Returns whether a daemon runs as the first layout started it. A store fault cannot reach such a daemon. */
export function usesSharedStore(lab: string, { daemon }: LabHost): boolean {
  const commandLine = systemFileText(`/proc/${daemon?.pid}/cmdline`)
  return commandLine.includes(`\0file:${labFiles(lab).store}\0`)
}
