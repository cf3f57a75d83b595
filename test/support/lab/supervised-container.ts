// `flannelette run --supervise` as process 1 of a container. Containers share the network and the state directory, as pods do.
import { existsSync, readFileSync } from 'node:fs'
import { expect } from 'vitest'
import { activityOf } from '../../../src/host/process.ts'
import { daemonArguments, type Host, RunningDaemon, withEmptyRegistry } from './daemon-under-test.ts'

const UNSHARE = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc']

const childrenOf = (pid: number) => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
export const isZombie = (pid: number) => activityOf(pid)?.threadStates[0] === 'Z'

/** `nodeOptions` are options of Node.js for the supervisor, its daemons and their threads. */
export function container(
  host: Host,
  name: string,
  flags: readonly string[] = [],
  nodeOptions: readonly string[] = [],
) {
  const readyFile = `${host.stateDirectory}-${name}.ready`
  const argv = daemonArguments(host, ['--supervise', `--ready-file=${readyFile}`, ...flags])
  // As in a pod, the registry of instances is the container's own.
  const inside = withEmptyRegistry(['env', `POD_NAME=${name}`, ...argv.toSpliced(1, 0, ...nodeOptions)])
  const outer = new RunningDaemon(host, [...UNSHARE, ...inside])
  const supervisor = () => Number(childrenOf(outer.pid)[0])
  const children = () => childrenOf(supervisor()).map(Number)
  const count = (event: string) => outer.output.split(`"event":"${event}"`).length - 1
  return {
    outer,
    children,
    count,
    isReady: () => existsSync(readyFile),
    ready: () => expect.poll(() => existsSync(readyFile) || outer.output).toBe(true),
    signal: async (signal: NodeJS.Signals) => {
      process.kill(supervisor(), signal)
      return await outer.exited()
    },
    /** Causes a fault of the daemon, and waits for the next daemon. */
    async fault(cause: (daemon: number) => void) {
      const starts = count('ready')
      cause(children().find((pid) => !isZombie(pid))!)
      await expect.poll(() => count('ready')).toBe(starts + 1)
      await this.ready()
    },
  }
}
