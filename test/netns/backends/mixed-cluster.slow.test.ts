// Three nodes with IPv4 and IPv6, each with another dataplane: all pods reach each other by both families, and a node
// changes its dataplane and remains the same node.
// @module-tag daemon
// @module-tag vxlan
import { expect, test } from 'vitest'
import { IP_FAMILIES } from '../../../src/base/ip-family.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import type { DaemonStatus } from '../../../src/model/status/daemon-status.ts'
import { type Host, linkKindOf, readyDaemon } from '../../support/lab/daemon-under-test.ts'
import {
  expectPodsReachEachOther,
  killDaemon,
  labUnderTest,
  setStrictReversePathFilter,
  statusOf,
  subnetFileOf,
} from '../../support/lab/lab-under-test.ts'

const lab = labUnderTest({ name: 'mixed', hosts: 3, pods: 1, kernel: ['host1'], auto: ['host3'], family: 'dual' })

async function expectAllReached(): Promise<void> {
  for (const family of IP_FAMILIES) await expectPodsReachEachOther(lab(), 5, family)
}

test('pods of a kernel node, a userspace node and one with auto reach each other, also with strict filters', async () => {
  const dataplanes = ['host1', 'host2', 'host3'].map((name) => {
    const { dataplane, dataplaneWhy } = statusOf(lab(), name)
    return [dataplane, dataplaneWhy]
  })
  expect(dataplanes).toEqual([
    ['kernel', null],
    ['userspace', null],
    ['kernel', 'auto: this kernel has vxlan devices'],
  ])
  for (const { name } of lab().hosts) await setStrictReversePathFilter(lab(), name)
  await expectAllReached()
})

test('a node with a device for each family changes both to the other dataplane and back', async () => {
  const { stateDirectory, subnetFile, store } = hostFiles('mixed', 'host1')
  const namespace = lab().namespace('host1')
  const host: Host = { namespace, address: '192.168.56.11', store, stateDirectory, subnetFile }
  const kinds = () => ['flannel.1', 'flannel-v6.1'].map((name) => linkKindOf(host, name).info_kind)
  const identityOf = ({ lease, node }: DaemonStatus) => ({
    subnets: [lease?.subnet, lease?.ipv6Subnet],
    macs: [node?.mac, node?.ipv6Device?.mac],
    subnetFile: subnetFileOf(lab(), 'host1'),
  })
  const before = identityOf(statusOf(lab(), 'host1'))
  expect(kinds()).toEqual(['vxlan', 'vxlan'])
  await killDaemon(lab(), 'host1')
  for (const [dataplane, kind] of [
    ['userspace', 'tun'],
    ['auto', 'vxlan'],
  ] as const) {
    const daemon = await readyDaemon(host, 2, ['--dataplane', dataplane])
    expect(kinds()).toEqual([kind, kind])
    expect(identityOf(daemon.status!)).toEqual(before)
    await expectAllReached()
    await daemon.end('SIGTERM')
  }
})
