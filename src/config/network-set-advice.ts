// Advice that needs another value in the network config, with the command that sets it.
import { shellCommand } from '../base/shell-command.ts'

/** The command serves only etcd, and most places that give advice do not know the store. */
export function withNetworkSet(advice: string, ...assignments: string[]): string {
  return `${advice}; with etcd: ${shellCommand('flannelette', 'network', 'set', ...assignments)}`
}

/** As {@link withNetworkSet}, but without the command on a node of flanneld, whose store it would not find. */
export function configAdvice(node: { readonly runsFlanneld?: boolean }, advice: string, assignment: string): string {
  return node.runsFlanneld ? advice : withNetworkSet(advice, assignment)
}
