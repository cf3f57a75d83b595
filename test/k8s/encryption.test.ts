// A manifest without encryption is applied over a cluster in which flanneld has encrypted.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { keyOf } from '../support/host/wireguard-leases.ts'
import { ClusterNetwork } from '../support/kubernetes/cluster-network.ts'
import { realServerUnderTest } from '../support/kubernetes/real-server.ts'

const server = realServerUnderTest()

const OF_FLANNELD = {
  'flannel.alpha.coreos.com/kube-subnet-manager': 'true',
  'flannel.alpha.coreos.com/backend-type': 'wireguard',
  'flannel.alpha.coreos.com/backend-data': JSON.stringify({ PublicKey: keyOf(1), Port: 51820 }),
  'flannel.alpha.coreos.com/public-ip': '192.0.2.1',
}

test('the daemon leaves the lease alone and does not start, until the config gives up encryption', async () => {
  const config = { Network: '10.244.0.0/16', Backend: { Type: 'vxlan' } }
  const network = await ClusterNetwork.around(server(), JSON.stringify(config))
  const host = await network.host(1)
  await server().annotate(host.name, OF_FLANNELD)
  const refusing = network.start(host)
  expect(await refusing.exited()).toBe(2)
  expect(refusing.output).toContain('set EndEncryption to 1')
  expect((await server().call('GET', 'nodes/node1')).metadata.annotations).toEqual(OF_FLANNELD)

  writeFileSync(network.netConfigPath, JSON.stringify({ ...config, EndEncryption: 1 }))
  const daemon = network.start(host)
  await daemon.ready(0)
  expect(daemon.status?.lease?.backendType).toBe('vxlan')
})
