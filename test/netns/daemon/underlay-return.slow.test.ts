// The underlay interface is deleted, as when its driver is reloaded, and made again under its name. The kernel deletes its
// VTEP with it; both dataplanes recover by themselves.
// @module-tag daemon
// @module-tag vxlan
import { expect, test } from 'vitest'
import { ip } from '../../support/host/own-namespace.ts'
import { untilAnswered } from '../../support/lab/answered.ts'
import { type RunningDaemon, startDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

/** The overlay must be back within 5 s; the limit is three times that. */
const LIMIT_MS = 3 * 5000

test('after the underlay interface was recreated the overlay works again, with the kernel and the userspace dataplane', async () => {
  const [first, second] = twoHosts()
  const one = startDaemon(first, ['--dataplane', 'kernel'])
  const two = startDaemon(second)
  await Promise.all([one.ready(1), two.ready(1)])
  ip('-n', first.namespace, 'link', 'delete', 'eth0')
  const stateOf = ({ status }: RunningDaemon) => [status?.state, status?.peers.length, status?.pendingPeers]
  await expect.poll(() => stateOf(one), { timeout: LIMIT_MS, interval: 50 }).toEqual(['degraded', 1, 1])
  ip('-n', first.namespace, 'link', 'add', 'eth0', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', second.namespace)
  for (const { namespace, address } of [first, second]) {
    ip('-n', namespace, 'address', 'add', `${address}/24`, 'dev', 'eth0')
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
  }
  await untilAnswered(first.namespace, two.overlayAddress, LIMIT_MS)
  const back = ['ready', 1, 0]
  await expect.poll(() => [stateOf(one), stateOf(two)], { timeout: LIMIT_MS }).toEqual([back, back])
  expect(one.warnings.filter((line) => line.includes('"device-lost"')).length).toBeLessThanOrEqual(1)
})
