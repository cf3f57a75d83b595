// A VXLAN device inside the pods, on hosts that are joined by veth. A kernel peer leaves the innermost checksum to a network card,
// and veth passes the packet on unchanged. A UDP socket does not tell the daemon that, so the peer must complete the checksum.
// @module-tag root
// @module-tag daemon
// @module-tag vxlan
// @module-tag ethtool
import { expect, test } from 'vitest'
import { IPV4, POD } from '../../support/differential/addresses.ts'
import { openNetwork } from '../../support/differential/compare.ts'
import { runConnections } from '../../support/differential/connections.ts'
import { ipBatch, setOffloads } from '../../support/differential/namespaces.ts'
import type { Network } from '../../support/differential/network.ts'

const LOAD = { connections: 1, requests: 1, requestBytes: 2_000_000, target: '172.16.0.2' }

function addTunnelBetweenPods({ client, server }: Network): void {
  for (const site of [client, server]) {
    const peer = site === client ? server : client
    ipBatch(site.pod, [
      `link add nested up type vxlan id 7 remote ${IPV4.overlay(peer.number, POD)} dstport 4789 dev eth0 udpcsum`,
      `address add 172.16.0.${site.number}/24 dev nested`,
    ])
  }
}

test.for(['kernel', 'userspace'] as const)('a tunnel of pods works between two %s dataplanes', async (dataplane) => {
  const network = await openNetwork({ link: 'veth', hosts: [] }, dataplane)
  addTunnelBetweenPods(network)
  expect(await runConnections(network, LOAD)).toMatchObject({ delivered: 1 })
})

test('a tunnel of pods works with a kernel peer once its VTEP has no checksum offload', async (context) => {
  const network = await openNetwork({ link: 'veth', hosts: ['kernel peer'] }, 'userspace')
  addTunnelBetweenPods(network)
  const withOffload = await runConnections(network, { ...LOAD, stallLimitMs: 2000 })
  context.skip(withOffload.delivered === 1, 'not applicable: on this kernel the tunnel also works with the offload')

  setOffloads(network.server.host, 'flannel.1', 'tx-checksum-ip-generic off')
  expect(await runConnections(network, LOAD)).toMatchObject({ delivered: 1 })
})
