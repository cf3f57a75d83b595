// Daemons on a real etcd: they reach each other and a plain kernel VTEP, write leases in flannel's form, and forward after a
// start without etcd. More faults are in test/long/store/etcd-faults.long.test.ts.
// @module-tag daemon
// @module-tag vxlan
// @module-tag etcd
// @module-tag socket-buffers
import { expect, test } from 'vitest'
import {
  flannelValue,
  KERNEL_OVERLAY,
  leaseOf,
  networkOnEtcd,
  PREFIX,
  startOnEtcd,
  stateOf,
  Underlay,
} from '../../support/etcd/etcd-network.ts'
import { answered } from '../../support/lab/answered.ts'

test('leases are those of flannel to the byte, also after invalid bytes on their key; a plain kernel VTEP is reached, also after a start without etcd', async () => {
  const { first, second, third, etcd, one, two } = await networkOnEtcd(new Underlay())
  for (const daemon of [one, two]) {
    const { key, value } = leaseOf(daemon)
    expect(etcd.value(`${PREFIX}/subnets/${key}`)).toBe(value)
  }
  expect(leaseOf(one).value).toBe(flannelValue('192.0.2.1', one.status!.node!.mac))
  expect(await answered(first.namespace, two.overlayAddress)).toBe(3)
  expect(await answered(second.namespace, KERNEL_OVERLAY)).toBe(3)
  expect(await answered(third.namespace, one.overlayAddress)).toBe(3)
  expect(one.warnings).toEqual([])

  const { key, value } = leaseOf(two)
  etcd.ctl('put', `${PREFIX}/subnets/${key}`, 'rubbish')
  const stored = () => etcd.value(`${PREFIX}/subnets/${key}`)
  await expect.poll(stored).toBe(value)
  const logged = () => two.warnings.filter((line) => line.includes('"lease-overwritten"'))
  await expect.poll(logged).toHaveLength(1)
  expect(await answered(first.namespace, two.overlayAddress)).toBe(3)

  const before = one.status!
  await etcd.end('SIGTERM')
  await one.end('SIGTERM')
  const again = startOnEtcd(first, [etcd])
  await stateOf(again, 'degraded')
  expect(again.status?.node).toEqual(before.node)
  expect(await answered(first.namespace, two.overlayAddress)).toBe(3)
  expect(await answered(first.namespace, KERNEL_OVERLAY)).toBe(3)
  etcd.run()
  await etcd.ready()
  await stateOf(again, 'ready')
  expect(again.status?.lease?.subnet).toBe(before.lease?.subnet)
})
