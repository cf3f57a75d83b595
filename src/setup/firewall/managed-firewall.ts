// What flannelette needs of a program that manages the firewall. The program's own configuration shows which rules are ours,
// so no record can disagree with it.

import type { Passage } from '../../host/firewall/remedy/passage.ts'
import type { Report } from '../changes/report.ts'

export interface ManagedFirewall {
  readonly name: 'ufw' | 'firewalld'
  /** Prints the changes of the program's configuration, if our rules depend on it. */
  readonly monitor?: readonly [string, ...string[]]
  isActive(): Promise<boolean>
  /** Adds the missing rules, for now and for each boot. Then removes our other rules, unless `keepsOthers`. */
  open(passages: readonly Passage[], report: Report, keepsOthers: boolean): Promise<void>
  /** Removes all our rules, also while the firewall is not active. */
  close(report: Report): Promise<void>
}
