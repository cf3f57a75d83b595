// `flannelette run --supervise` as process 1 of containers that share the network and the state directory, as pods do.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { activityOf } from '../../../src/host/process.ts'
import { answered } from '../../support/lab/answered.ts'
import {
  CONFIG,
  daemonArguments,
  type Host,
  linkKindOf,
  RunningDaemon,
  readyDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'
import { pingedNode } from '../../support/scenarios/takeover.ts'

const PATIENTLY = { timeout: 120_000 }
const UNSHARE = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc']
/** As in a pod, the registry of instances is the container's own. */
const OWN_REGISTRY = 'mkdir -p /run/flannelette && mount -t tmpfs tmpfs /run/flannelette && exec "$@"'

const childrenOf = (pid: number) => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
const isZombie = (pid: number) => activityOf(pid)?.threadStates[0] === 'Z'

/** `nodeOptions` are options of Node.js for the supervisor, its daemons and their threads. */
function container(host: Host, name: string, flags: readonly string[] = [], nodeOptions: readonly string[] = []) {
  const readyFile = `${host.stateDirectory}-${name}.ready`
  const argv = daemonArguments(host, ['--supervise', `--ready-file=${readyFile}`, ...flags])
  const inside = ['sh', '-c', OWN_REGISTRY, 'sh', 'env', `POD_NAME=${name}`, ...argv.toSpliced(1, 0, ...nodeOptions)]
  const outer = new RunningDaemon(host, [...UNSHARE, ...inside])
  const supervisor = () => Number(childrenOf(outer.pid)[0])
  const children = () => childrenOf(supervisor()).map(Number)
  const count = (event: string) => outer.output.split(`"event":"${event}"`).length - 1
  return {
    outer,
    children,
    count,
    isReady: () => existsSync(readyFile),
    ready: () => expect.poll(() => existsSync(readyFile) || outer.output, PATIENTLY).toBe(true),
    signal: (signal: NodeJS.Signals) => {
      process.kill(supervisor(), signal)
      return outer.exited()
    },
    /** Causes a fault of the daemon, and waits for the next daemon. */
    async fault(cause: (daemon: number) => void) {
      const starts = count('ready')
      cause(children().find((pid) => !isZombie(pid))!)
      await expect.poll(() => count('ready'), PATIENTLY).toBe(starts + 1)
      await this.ready()
    },
  }
}

test('the old container idles, also after a restart, and has the node again only if the new one is stopped first', async () => {
  const { host, first, lost } = await pingedNode(['--on-exit=remove'])
  const old = container(host, 'old', ['--on-exit=remove'])
  await old.ready()
  expect(await first.exited()).toBe(0)
  const next = container(host, 'next')
  await next.ready()
  await old.outer.logged('supervisor-idle')
  expect([old.isReady(), old.children().every(isZombie)]).toEqual([false, true])
  expect(await old.signal('SIGTERM')).toBe(0)
  const restarted = container(host, 'old')
  await restarted.outer.logged('supervisor-idle')
  expect([restarted.isReady(), next.count('handing-over')]).toEqual([false, 0])
  expect(await lost()).toEqual([])

  await next.fault((daemon) => process.kill(daemon, 'SIGKILL'))
  expect(restarted.children()).toEqual([])
  expect(await next.signal('SIGTERM')).toBe(0)
  await restarted.ready()
  expect(restarted.count('supervisor-resumed')).toBe(1)
})

test('a daemon that is killed, is stopped or has a stuck worker is replaced, and zombies do not pile up', async () => {
  const [host, peer] = twoHosts()
  const { overlayAddress } = await readyDaemon(peer, 0)
  // The worker of a daemon blocks forever at its next report once a file with the daemon's pid exists.
  const stuck = `${host.stateDirectory}-stuck-`
  const hook = `import { existsSync } from 'node:fs'
    import { parentPort } from 'node:worker_threads'
    const post = parentPort?.postMessage.bind(parentPort)
    if (post) parentPort.postMessage = (report) => {
      if (existsSync('${stuck}' + process.pid)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0)
      post(report)
    }`
  const pod = container(host, 'pod', [], [`--import=data:text/javascript,${encodeURIComponent(hook)}`])
  await pod.ready()
  for (let round = 0; round < 6; round++) await pod.fault((daemon) => process.kill(daemon, 'SIGKILL'))
  await pod.fault((daemon) => process.kill(daemon, 'SIGSTOP'))
  await pod.fault(() => {
    writeFileSync(stuck + JSON.parse(readFileSync(`${host.stateDirectory}/status.json`, 'utf8')).pid, '')
  })
  expect(await answered(host.namespace, overlayAddress)).toBe(3)
  expect([pod.count('daemon-died'), pod.count('daemon-start-failed')]).toEqual([8, 0])
  expect(pod.outer.output.split('sent no heartbeat')).toHaveLength(3)
  // Programs that ended after the start of this daemon are removed before the start of the next one.
  const zombies = pod.children().filter(isZombie)
  expect(zombies.length).toBeLessThan(5)
})

test('settings that cannot be taken over are applied by a restart, and unusable ones change nothing', async () => {
  const { host, peer, first, lost } = await pingedNode()
  writeConfig(host.store, { ...CONFIG, Network: '10.244.0.0/99' })
  expect(await container(host, 'invalid').outer.exited()).toBe(2)
  writeConfig(host.store, CONFIG)
  const wrong = container(host, 'wrong', ['--workers=2', '--public-ip=10.244.0.1'])
  await expect.poll(() => wrong.count('daemon-start-failed'), PATIENTLY).toBeGreaterThan(1)
  expect([wrong.isReady(), await wrong.signal('SIGTERM'), await lost()]).toEqual([false, 0, []])

  const { overlayAddress } = first
  const workers = container(host, 'workers', ['--workers=2'])
  await workers.ready()
  expect([await first.exited(), workers.count('predecessor-stopped')]).toEqual([0, 1])
  expect(await answered(peer.namespace, overlayAddress)).toBe(3)
  const kernel = container(host, 'kernel', ['--workers=2', '--dataplane=kernel'])
  await kernel.ready()
  await workers.outer.logged('supervisor-idle')
  expect(linkKindOf(host).info_kind).toBe('vxlan')
})

test('a daemon of the backend extension, which cannot hand over, is stopped for its successor', async () => {
  const [host] = twoHosts()
  writeConfig(host.store, { ...CONFIG, Backend: { Type: 'extension' } })
  const first = await readyDaemon(host, 0)
  await container(host, 'next').ready()
  expect(await first.exited()).toBe(0)
})
