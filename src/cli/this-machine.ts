// Reads what runs on this machine, for the decision of subject.ts. `status` needs only the first two answers, so the code of the
// others is loaded on demand.

import { currentLabHost, currentNamespace, type LabContext, labNames } from '../learn/lab/lab-state.ts'
import { listInstances, type SelectedDaemon, selectDaemon } from '../model/instances/registry.ts'

/** `stopped`: it has left its status or its leases. */
export type DaemonState = 'running' | 'stopped' | 'absent'

export interface Machine {
  labHost(): LabContext | null
  /** @throws FlanneletteError `usage` if several daemons run, and none is the usual one */
  selectDaemon(): Promise<SelectedDaemon>
  daemonState(stateDirectory: string): Promise<DaemonState>
  /** Resolves with `flanneld` or `k3s`, if one of them runs flannel here. */
  flannelProgram(): Promise<string | undefined>
  labNames(): readonly string[]
  /** Resolves with the lab in whose host, pod or switch this process runs. */
  enclosingLab(): Promise<string | undefined>
  /** Resolves with the lab that the commands of `lab` choose. @throws FlanneletteError `usage` if several remain */
  impliedLab(): Promise<string>
}

export const THIS_MACHINE: Machine = {
  labHost: currentLabHost,
  selectDaemon,
  labNames,
  async daemonState(stateDirectory) {
    if ((await listInstances()).length > 0) return 'running'
    const { askNodeView } = await import('../tools/node/node-view.ts')
    const { alive, status, statusProblem, peers } = await askNodeView(stateDirectory)
    if (alive) return 'running'
    return status !== null || statusProblem !== null || peers.length > 0 ? 'stopped' : 'absent'
  },
  async flannelProgram() {
    const { flannelProgram } = await import('./flanneld.ts')
    return flannelProgram()
  },
  async enclosingLab() {
    const namespace = currentNamespace()
    if (namespace === null) return undefined
    const { belongsToLab } = await import('../learn/lab/plan.ts')
    return labNames().find((name) => belongsToLab(namespace, name))
  },
  async impliedLab() {
    const { impliedLab, listLabs } = await import('../learn/lab/lifecycle.ts')
    return impliedLab(listLabs(), currentNamespace(), '--lab')
  },
}
