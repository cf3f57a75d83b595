// Advice that needs another value in the network config, with the command that sets it.
import { type Remedy, steps } from '../base/remedy.ts'
import { shellCommand } from '../base/shell-command.ts'

/** The command serves only etcd, and most places that give advice do not know the store. */
export function withNetworkSet(remedy: Remedy, ...assignments: string[]): Remedy {
  return steps(remedy, `with etcd: ${shellCommand('flannelette', 'network', 'set', ...assignments)}`)
}

/** As {@link withNetworkSet}, but without the command on a node of flanneld, whose store it would not find. */
export function configRemedy(node: { readonly runsFlanneld?: boolean }, remedy: Remedy, assignment: string): Remedy {
  return node.runsFlanneld ? remedy : withNetworkSet(remedy, assignment)
}
