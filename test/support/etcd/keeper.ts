// The keeper of a member, inside the process of the test.
import { onTestFinished } from 'vitest'
import { systemTools } from '../../../src/cli/setup/system-tools.ts'
import type { EtcdOptions } from '../../../src/config/etcd-options.ts'
import { keepMember } from '../../../src/setup/members/keeper.ts'

/** Call inside a test. @param nodeEtcd the options of the host's node, which only a further member needs */
export function startKeeper(directory: string, restartEtcd: () => Promise<void>, nodeEtcd: () => EtcdOptions) {
  const logged: string[] = []
  const ending = new AbortController()
  const ended = keepMember({
    ...systemTools(),
    directory,
    wantedAddress: async (present) => present,
    addressState: () => '',
    nodeEtcd,
    exclusively: (work) => work(),
    restartEtcd,
    log: (sentence) => logged.push(sentence),
    signal: ending.signal,
  })
  const stop = (): Promise<void> => {
    ending.abort()
    return ended
  }
  onTestFinished(stop)
  return { logged, stop }
}
