// A node that starts with another public address keeps its lease, and a clone of it does not take that lease.
import { expect, test } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { CONFIG, ETH0, started, stopped } from '../../../support/host/agent-host.ts'
import { following } from '../../../support/host/following-host.ts'

const OTHER = parseIpv4('203.0.113.7')!
const BEHIND_NAT = { publicAddresses: [OTHER] }
const on = (hostAddresses: number[]): Partial<AgentOptions> => ({
  selectUnderlay: async () => ({ ...ETH0, addresses: [OTHER], hostAddresses }),
})

test.each([
  ['--public-ip behind NAT', CONFIG, BEHIND_NAT],
  ['another interface of the host', CONFIG, on([...ETH0.addresses, OTHER])],
  ['--public-ip and a backend without a MAC', CONFIG.replace('vxlan', 'udp'), BEHIND_NAT],
])('with %s it keeps subnet and MAC, and has no old lease as a peer', async (_, config, changes) => {
  const { host, first } = await stopped({}, config)
  const { subnet, vtepMac } = first.status().lease!
  const { status } = await started(host, changes)
  expect(status()).toMatchObject({ state: 'ready', lease: { subnet, vtepMac, publicIp: '203.0.113.7' }, peers: [] })
})

test('a clone, which has the state but not the address, gets another subnet and MAC', async () => {
  const { host, first } = await stopped()
  const { subnet, vtepMac } = first.status().lease!
  const { lease, peers } = (await started(host, on([OTHER]))).status()
  expect(peers).toMatchObject([{ subnet, vtepMac, publicIp: '192.0.2.1' }])
  expect([lease?.subnet === subnet, lease?.vtepMac === vtepMac]).toEqual([false, false])
})

test('a host with the same private address behind another NAT, which has another MAC, leaves the lease alone', async () => {
  const { host, first } = await stopped()
  const { subnet } = first.status().lease!
  new StateDirectory(`${host.directory}/state`, host.log).writeMac(0x0200_0000_0099, 'ipv4')
  expect((await started(host, BEHIND_NAT)).status().peers).toMatchObject([{ subnet, publicIp: '192.0.2.1' }])
})

test.each([
  ['drops', [], '192.0.2.1'],
  ['changes', [parseIpv4('203.0.113.8')!], '203.0.113.8'],
])('a node behind NAT that %s --public-ip keeps subnet and MAC', async (_, publicAddresses, publicIp) => {
  const { host, first } = await stopped(BEHIND_NAT)
  const { subnet, vtepMac } = first.status().lease!
  const { status } = await started(host, { publicAddresses })
  expect(status()).toMatchObject({ state: 'ready', lease: { subnet, vtepMac, publicIp }, peers: [] })
})

test('a clone of a node behind NAT, which has another private address, leaves its lease alone', async () => {
  const { host, first } = await stopped(BEHIND_NAT)
  const selectUnderlay = async () => ({ ...ETH0, addresses: [parseIpv4('192.0.2.50')!] as const })
  const { peers } = (await started(host, { selectUnderlay })).status()
  expect(peers).toMatchObject([{ subnet: first.status().lease!.subnet, publicIp: '203.0.113.7' }])
})

test('a copy of the state of a node behind NAT leaves alone a lease that the node has written since', async () => {
  const { host, first } = await stopped(BEHIND_NAT)
  await host.shared.open().renew(host.shared.leases()[0]!)
  const { peers } = (await started(host)).status()
  expect(peers).toMatchObject([{ subnet: first.status().lease!.subnet, publicIp: '203.0.113.7' }])
})

test('a node that has moved, and restarts during an outage, does not take its earlier lease for a rival', async () => {
  const host = await following()
  host.readdress('203.0.113.7')
  await host.clock.advance(10_000)
  await host.agent.stop('keep')
  host.shared.setOutage('switched off')
  const { status } = await started(host, on([OTHER]))
  expect(status()).toMatchObject({ lease: { publicIp: '203.0.113.7' }, leftOut: [], conflicts: [] })
})
