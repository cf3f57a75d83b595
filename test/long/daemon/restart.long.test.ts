// A daemon that is started again forwards before its store has answered, and then follows what the store says.
import { expect, test } from 'vitest'
import { startOnEtcd, Underlay } from '../../support/etcd/etcd-network.ts'
import { answered } from '../../support/lab/answered.ts'
import { CONFIG, readyDaemon, runDaemons, twoHosts, writeConfig } from '../../support/lab/daemon-under-test.ts'

test('after a crash pods are reached again while etcd is frozen', async () => {
  const underlay = new Underlay()
  const first = underlay.host(1)
  const second = underlay.host(2)
  const etcd = await underlay.etcd()
  // The first set of leases is on the disk when a daemon is ready, so the peer starts first.
  const peer = startOnEtcd(second, [etcd])
  await peer.ready(0)
  const crashed = startOnEtcd(first, [etcd])
  await Promise.all([crashed.ready(1), peer.ready(1)])
  const { overlayAddress } = crashed
  etcd.freeze()
  await crashed.end('SIGKILL')

  const begun = performance.now()
  const restarted = startOnEtcd(first, [etcd])
  await restarted.logged('forwarding-resumed')
  console.log(`forwarding after ${Math.round(performance.now() - begun)} ms`)
  expect(restarted.output.split('forwarding-resumed')[0]).not.toMatch(/degraded-start|lease-acquired/)
  expect(await answered(second.namespace, overlayAddress)).toBe(3)
  etcd.thaw()
  await restarted.ready(1)
  expect(restarted.output.match(/"dataplane-started"/g)).toHaveLength(1)
})

test('a restart takes a changed port, although it has begun to forward with the old one', async () => {
  const [first, second] = twoHosts()
  for (const daemon of await runDaemons([first, second])) await daemon.end('SIGTERM')
  writeConfig(first.store, { ...CONFIG, Backend: { ...CONFIG.Backend, Port: 4789 } })
  const [one, two] = await Promise.all([readyDaemon(first, 1), readyDaemon(second, 1)])
  expect(one.output).toMatch(/forwarding-resumed.*early-forwarding-ended.*dataplane-started/s)
  expect([one.status?.node?.port, one.warnings]).toEqual([4789, []])
  expect(await answered(first.namespace, two.overlayAddress)).toBe(3)
})
