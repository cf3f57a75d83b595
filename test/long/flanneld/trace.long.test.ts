// `trace` on a node of flanneld: an imitated one, and the real program, which must be in PATH.

import { expect, test } from 'vitest'
import { shellCommand } from '../../../src/base/shell-command.ts'
import { attempt, isInstalled } from '../../../src/host/command.ts'
import { PREFIX, Underlay } from '../../support/etcd/etcd-network.ts'
import { FlanneldHost, NO_FLANNELD } from '../../support/flanneld/flanneld-host.ts'
import { imitatedNode } from '../../support/flanneld/imitated-node.ts'
import { expectPing } from '../../support/kubernetes/cluster-network.ts'
import { expectRemedyShowsPing, typeCapture } from '../../support/trace/typed-capture.ts'

test.for([{ Type: 'vxlan', Port: 4789 }, { Type: 'host-gw' }])(
  'with %j, trace prints a command that shows the connections',
  async (Backend, context) => {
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

    const { exitCode, stderr } = await node.run('trace icmp')
    expect(exitCode).toBe(4)
    await expectRemedyShowsPing(stderr, node.host.namespace, ping, node.commandLine())
  },
)

test('--connections takes the name of a pod, and finds the rule for which its curl hangs', async () => {
  const { node } = await imitatedNode()
  node.runPod('shop', 'web2')
  node.shell('iptables -A FORWARD -p tcp --dport 80 -j DROP')
  const command = shellCommand(...node.commandLine('trace', '--connections', 'host', 'web2'))
  const curl = () => attempt(['curl', '--noproxy', '*', '-m3', '10.244.2.2'], node.pod)
  const { output } = await typeCapture(command, node.host.namespace, curl, {
    start: 'tracing the',
    result: 'no response',
  })
  expect(output).toMatch(/shop\/web2:\d+ .* 10\.244\.2\.2:80: no response.*Cause on this node: .*FORWARD rule 1/s)
})

test('--connections names the real next hop when the route to a peer is lost', async () => {
  const { node } = await imitatedNode()
  node.shell('ip route delete 10.244.2.0/24; ip route add default via 192.0.2.254')
  node.shell('ip neighbour add 192.0.2.254 lladdr 02:00:00:00:00:99 dev eth0')
  const command = shellCommand(...node.commandLine('trace', '--connections'))
  const curl = () => attempt(['curl', '--noproxy', '*', '-m3', '10.244.2.2'], node.pod)
  const { output } = await typeCapture(command, node.host.namespace, curl, {
    start: 'tracing the',
    result: 'no response',
  })
  const text = output.replace(/\s+/g, ' ')
  expect(text).toMatch(
    /by eth0 for the next hop 192\.0\.2\.254\. Cause on this node: the route to 10\.244\.2\.0\/24 .*is missing/,
  )
  expect(text).not.toContain('other node')
})
