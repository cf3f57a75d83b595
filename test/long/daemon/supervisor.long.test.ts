// The supervisor with daemons that hang, and with successors that cannot take over.
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { answered } from '../../support/lab/answered.ts'
import { CONFIG, linkKindOf, readyDaemon, twoHosts, writeConfig } from '../../support/lab/daemon-under-test.ts'
import { container, isZombie } from '../../support/lab/supervised-container.ts'
import { pingedNode } from '../../support/scenarios/takeover.ts'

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
  await expect.poll(() => wrong.count('daemon-start-failed')).toBeGreaterThan(1)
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
  const first = await readyDaemon(host, 0, ['--allow-extension'])
  // A successor without the flag leaves the node to the running daemon.
  expect(await container(host, 'refusing').outer.exited()).toBe(2)
  expect(first.status?.state).toBe('ready')
  await container(host, 'next', ['--allow-extension']).ready()
  expect(await first.exited()).toBe(0)
})
