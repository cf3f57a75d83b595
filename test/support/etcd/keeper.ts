// The keeper of a member, inside the process of the test, or as its child.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { onTestFinished } from 'vitest'
import { systemTools } from '../../../src/cli/setup/system-tools.ts'
import type { EtcdOptions } from '../../../src/config/etcd-options.ts'
import { inNamespace } from '../../../src/host/command.ts'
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

/** The same for a member in a namespace. */
export function startKeeperIn(namespace: string, directory: string, nodeEtcd: EtcdOptions) {
  const script = new URL('keeper-main.mjs', import.meta.url).pathname
  const [program, ...words] = inNamespace(namespace, [process.execPath, script, directory, JSON.stringify(nodeEtcd)])
  const child = spawn(program!, words, { stdio: 'ignore' })
  const ended = once(child, 'close')
  const stop = async (): Promise<void> => {
    child.kill()
    await ended
  }
  onTestFinished(stop)
  return { stop }
}
