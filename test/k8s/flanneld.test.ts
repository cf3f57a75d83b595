// flanneld and flannelette in one cluster, replacing each other on a node. flanneld must be in PATH.
import { readFileSync } from 'node:fs'
import { beforeEach, expect, test } from 'vitest'
import { isInstalled } from '../../src/host/command.ts'
import { execIn, ip, ownNamespace } from '../support/host/own-namespace.ts'
import { temporaryDirectory } from '../support/host/temporary-directory.ts'
import { type ClusterHost, ClusterNetwork, expectPing } from '../support/kubernetes/cluster-network.ts'
import { addPod } from '../support/kubernetes/cni-runtime.ts'
import { realServerUnderTest } from '../support/kubernetes/real-server.ts'
import { RunningDaemon } from '../support/lab/daemon-under-test.ts'

const server = realServerUnderTest()
beforeEach((context) => context.skip(!isInstalled('flanneld'), 'there is no flanneld in PATH'))

const IPV6 = { EnableIPv6: true, IPv6Network: 'fd00:10:244::/48' }

test.for([
  [{ Backend: { Type: 'vxlan' } }, []],
  [{ Backend: { Type: 'vxlan' } }, ['--dataplane=kernel']],
  [{ Backend: { Type: 'vxlan' }, ...IPV6 }, []],
  [{ Backend: { Type: 'host-gw' }, ...IPV6 }, []],
  [{ Backend: { Type: 'udp' } }, []],
  [{ Backend: undefined }, []],
] as const)(
  'with %j and %j a node changes to flannelette and back; its annotations stay byte for byte',
  async ([config, flags]) => {
    const isDual = 'EnableIPv6' in config
    // With nftables a flanneld before 0.29 does not need the module br_netfilter.
    const network = await ClusterNetwork.around(
      server(),
      JSON.stringify({ Network: '10.244.0.0/16', EnableNFTables: true, ...config }),
    )
    const startFlanneld = async (host: ClusterHost) => {
      const daemon = new RunningDaemon(host, [
        'env',
        `NODE_NAME=${host.name}`,
        'flanneld',
        '--ip-masq',
        ...network.flags(host),
      ])
      await expect.poll(() => daemon.output, { timeout: 60_000 }).toContain('Waiting for all goroutines to exit')
      return daemon
    }
    const joinWithPod = async (last: number) => {
      const host = await network.host(last, [`10.244.${last}.0/24`, ...(isDual ? [`fd00:10:244:${last}::/64`] : [])])
      // flanneld fails on a Node without any annotation.
      await server().annotate(host.name, { other: 'x' })
      if (isDual) ip('-n', host.namespace, 'address', 'add', `2001:db8::${last}/64`, 'dev', 'eth0', 'nodad')
      execIn(host.namespace, 'sysctl', 'net.ipv4.conf.default.rp_filter=1')
      const daemon = await startFlanneld(host)
      const directory = temporaryDirectory()
      const files = { subnetFile: host.subnetFile, dataDir: directory, ipam: { dataDir: directory } }
      const namespace = ownNamespace()
      await addPod({
        host,
        pod: namespace,
        config: { cniVersion: '0.3.1', name: 'cbr0', delegate: { isDefaultGateway: true }, ...files },
      })
      return { host, daemon, namespace }
    }
    const first = await joinWithPod(1)
    const second = await joinWithPod(2)
    const published = async () => {
      for (const address of ['10.244.1.2', ...(isDual ? ['fd00:10:244:1::2'] : [])]) await expectPing(second, address)
      await expectPing(first, '10.244.2.2')
      const { metadata, status } = await server().call('GET', 'nodes/node1')
      return [metadata.annotations, status.conditions[0].reason, readFileSync(first.host.subnetFile, 'utf8')]
    }
    const ofFlannel = await published()

    await first.daemon.end('SIGTERM')
    const ours = network.start(first.host, ['--ip-masq', ...flags])
    await ours.ready(1)
    // flanneld gives pods an MTU that its device for IPv6 does not have.
    const subnetFile =
      isDual && config.Backend?.Type === 'vxlan'
        ? ofFlannel[2].replace('FLANNEL_MTU=1450', 'FLANNEL_MTU=1430')
        : ofFlannel[2]
    expect(await published()).toEqual([ofFlannel[0], ofFlannel[1], subnetFile])

    await ours.end('SIGTERM')
    await startFlanneld(first.host)
    expect(await published()).toEqual(ofFlannel)
  },
)
