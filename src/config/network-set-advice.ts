// Advice that needs another value in the network config, with the command that sets it.
import { shellCommand } from '../base/shell-command.ts'

/** The command serves only etcd, and most places that give advice do not know the store. */
export function withNetworkSet(advice: string, ...assignments: string[]): string {
  return `${advice}; with etcd: ${shellCommand('flannelette', 'network', 'set', ...assignments)}`
}
