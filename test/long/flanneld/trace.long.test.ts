// `trace` beside the real flanneld, which must be in PATH.
import { expect, test } from 'vitest'
import { isInstalled } from '../../../src/host/command.ts'
import { PREFIX, Underlay } from '../../support/etcd/etcd-network.ts'
import { FlanneldHost, NO_FLANNELD } from '../../support/flanneld/flanneld-host.ts'
import { expectPing } from '../../support/kubernetes/cluster-network.ts'
import { expectPipelineShowsPing } from '../../support/trace/capture-pipeline.ts'

test.for([
  [{ Type: 'vxlan', Port: 4789 }, "'net 10.244.0.0/16 or udp port 4789 or icmp'"],
  [{ Type: 'host-gw' }, "'net 10.244.0.0/16 or icmp'"],
] as const)('with %j, trace prints a command that shows the packets', async ([Backend, filter], context) => {
  if (!isInstalled('flanneld')) context.skip(NO_FLANNELD)
  const underlay = new Underlay()
  const etcd = await underlay.etcd()
  etcd.ctl('put', `${PREFIX}/config`, JSON.stringify({ Network: '10.244.0.0/16', Backend }))
  const node = new FlanneldHost(underlay.host(1))
  for (const [index, host] of [node, new FlanneldHost(underlay.host(2))].entries()) {
    host.writeSubnetFile(index + 1)
    await host.start(['flanneld', '--iface=eth0', '--etcd-endpoints', etcd.url, `--subnet-file=${host.subnetFile}`])
    host.addPod(index + 1)
  }
  const ping = () => expectPing(node.pod, '10.244.2.2')
  await ping()

  const { exitCode, output } = await node.run('trace icmp')
  expect(exitCode).toBe(4)
  expect(output).toContain(`${filter} | flannelette explain --inner icmp`)
  await expectPipelineShowsPing(output, node.host.namespace, ping)
})
