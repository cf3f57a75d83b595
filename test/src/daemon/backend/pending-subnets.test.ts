// What every backend reports as pending: the subnets that packets are not sent to, each with its reason. The userspace
// engine, which needs a device, is tested in test/netns/daemon/device-loss.slow.test.ts.
import { beforeEach, describe, expect, test } from 'vitest'
import type { Backend } from '../../../../src/daemon/backend/backend.ts'
import { DirectRouting } from '../../../../src/daemon/backend/direct-routing.ts'
import { HostGateway } from '../../../../src/daemon/backend/host-gw.ts'
import { KernelVtep } from '../../../../src/daemon/backend/kernel/kernel-vtep.ts'
import type { LocalNode } from '../../../../src/daemon/backend/node.ts'
import { PerTunnel } from '../../../../src/daemon/backend/per-tunnel.ts'
import type { Lease } from '../../../../src/model/lease/lease.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import { countPending } from '../../../../src/model/status/peer-paths.ts'
import { ip6 } from '../../../support/engine/packets.ts'
import { pendingIn } from '../../../support/host/fake-backend.ts'
import { fakeKernel, HOST3 } from '../../../support/host/fake-kernel.ts'
import { IPV4_NETWORK, IPV6_NETWORK, localNodeWith } from '../../../support/host/local-vtep.ts'
import { dualLease, peerLease, withSubnets } from '../../../support/host/peer-lease.ts'

const HOST2 = peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02', 'fd00:10:244:2::/64')
const IPV6_DEVICE = { deviceName: 'flannel-v6.1', underlayAddress: ip6('2001:db8::1'), mtuBytes: 1430 }
const UNDERLAY_GONE = condition('underlay-gone', '192.0.2.1', { interface: 'eth0', address: '192.0.2.1' })
const NO_SPACE = condition('peer-refused-by-kernel', '10.244.2.0/24', { cause: 'No buffer space available' })
const NO_NEIGHBOUR = condition('neighbour-missing', '10.244.2.0/24', {
  gateway: '192.0.2.2',
  device: 'eth0',
  cause: 'Nexthop has invalid gateway.',
})

const IPV4 = ['10.244.2.0/24', '10.244.3.0/24']
const OVER_IPV4 = ['10.244.2.0/24', 'fd00:10:244:2::/64', '10.244.3.0/24']

let kernel: ReturnType<typeof fakeKernel>
beforeEach(() => {
  kernel = fakeKernel()
})

/** Starts a backend, which has nothing pending before that. */
async function started(backend: Backend, local: LocalNode, peers: readonly Lease[] = [HOST2, HOST3]) {
  const pending = () => pendingIn(backend.report().paths)
  expect(pending()).toEqual({})
  await backend.start(local)
  await backend.setPeers(peers, 'test')
  return { backend, peers, pending, count: () => countPending(peers, backend.report().paths) }
}

const kernelVtep = () => started(new PerTunnel([new KernelVtep(kernel)]), localNodeWith())
const hostGateway = () => started(new HostGateway(kernel), localNodeWith({ networks: [IPV4_NETWORK] }))

/** HOST2 is behind a router and takes the tunnel. */
function directRouting() {
  kernel.table.hops.set('192.0.2.2', { gateway: '192.0.2.254' })
  const backend = new PerTunnel([new DirectRouting(new KernelVtep(kernel), kernel)])
  return started(backend, { ...localNodeWith(), directRouting: true })
}

function twoTunnels() {
  const local = localNodeWith({ networks: [IPV4_NETWORK] }, { ...IPV6_DEVICE, networks: [IPV6_NETWORK] })
  return started(new PerTunnel([new KernelVtep(kernel), new KernelVtep(kernel)]), local, [dualLease(2), dualLease(3)])
}

/** The kernel refuses every route to the IPv4 subnet of HOST2. */
function refuseHost2() {
  kernel.tables.refuses = (command) => command.startsWith('route') && command.includes('10.244.2.0')
  kernel.table.hops.set('192.0.2.2', { gateway: '192.0.2.254' })
}

describe.each([
  ['the kernel’s VTEP', kernelVtep, OVER_IPV4, NO_SPACE],
  ['host-gw', hostGateway, IPV4, NO_NEIGHBOUR],
  ['direct routing', directRouting, OVER_IPV4, NO_SPACE],
  ['two tunnels', twoTunnels, IPV4, NO_SPACE],
])('with %s', (_, start, carried, refusal) => {
  test('a subnet that the host refuses is pending with the reason of the host, and its peer is counted', async () => {
    refuseHost2()
    const { pending, count } = await start()
    expect([pending(), count()]).toEqual([{ '10.244.2.0/24': refusal }, 1])
  })

  test('all subnets are pending while the underlay address is missing, and none before or after', async () => {
    const { backend, pending, count } = await start()
    expect([pending(), backend.report().conditions]).toEqual([{}, []])
    kernel.lost.add('192.0.2.1')
    expect(Object.entries(pending())).toEqual(carried.map((subnet) => [subnet, UNDERLAY_GONE]))
    expect([count(), backend.report().conditions]).toEqual([2, [UNDERLAY_GONE]])
    kernel.lost.clear()
    expect(pending()).toEqual({})
  })
})

test('a peer that is reached directly does not need the device', async () => {
  const { backend, pending } = await directRouting()
  kernel.lost.add('10.244.1.0')
  expect(Object.keys(pending())).toEqual(['10.244.2.0/24', 'fd00:10:244:2::/64'])
  expect(backend.report().conditions).toEqual([condition('device-incomplete', 'flannel.1', {})])
})

test('peers that are pending in different tunnels are counted each, and a peer that is pending in both once', async () => {
  refuseHost2()
  const { backend, peers, pending, count } = await twoTunnels()
  await backend.setPeers([dualLease(2), withSubnets(dualLease(3), '10.244.3.0/24')], 'test')
  kernel.lost.add('2001:db8::1')
  expect([Object.keys(pending()), count()]).toEqual([['10.244.2.0/24', 'fd00:10:244:2::/64'], 1])
  await backend.setPeers(peers, 'test')
  expect([Object.keys(pending()).length, count()]).toEqual([3, 2])
})
