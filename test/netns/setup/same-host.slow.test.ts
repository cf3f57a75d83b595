// `--same-host` takes no subnet from a host that runs, and replaces no store that runs. A node takes no other store without that flag.
// A new store admits hosts in the same way as the lost one.
// @module-tag root
// @module-tag daemon
// @module-tag etcd

import { createServer } from 'node:net'
import { expect, test } from 'vitest'
import { STORE_DIRECTORY } from '../../../src/setup/etcd/layout.ts'
import { inNetwork } from '../../support/host/namespace-socket.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { expectPing, expectRefusal, joinLineIn, statusOf, twoPrivateHosts } from '../../support/host/setup-steps.ts'

test('a subnet stays with its running host, also when the store is lost', { timeout: 400_000 }, async () => {
  // Both hosts have the name of this machine.
  const [first, second] = await twoPrivateHosts()
  const init = await first.startNode('init')
  const line = joinLineIn(init.output.stdout)
  await first.sh('sysctl -qw net.ipv4.icmp_echo_ignore_all=1')
  await expectRefusal(second, `${line} --same-host`, /\(192.0.2.1, .*\) is the first host/)
  await first.sh('sysctl -qw net.ipv4.icmp_echo_ignore_all=0')

  await second.startNode(line)
  const { subnet } = (await statusOf(second)).lease
  await expectRefusal(second, 'init --same-host', /still responds at 192.0.2.1/)
  await first.command('leave --yes --force --delete-store')
  // A busy etcd closes a connection whose handshake has taken too long.
  const busyStore = inNetwork(first.namespace, () => createServer((socket) => socket.destroy()).listen(2479))
  await expectRefusal(second, 'init --same-host', /still responds at 192.0.2.1/).finally(() => busyStore.close())

  // eth0 stands for a VPN, and the new store is outside of it.
  ip('-n', first.namespace, 'link', 'add', 'eth1', 'type', 'veth', 'peer', 'name', 'eth1', 'netns', second.namespace)
  await first.sh('ip address add 198.51.100.1/24 dev eth1; ip link set eth1 up')
  await second.sh('ip address add 198.51.100.2/24 dev eth1; ip link set eth1 up')
  await expect.poll(() => first.sh('ip link show eth1')).toContain('state UP')
  const newInit = await first.startNode('init --iface eth1 --network 10.244.0.0/15')
  const newLine = joinLineIn(newInit.output.stdout)
  expect((await second.command(newLine)).stderr).toContain('has joined another network')
  expect((await second.command(`${newLine} --same-host`)).stderr).toContain('the network runs over eth0')
  const { output } = await second.startNode(`${newLine} --same-host --iface eth1`)
  expect(output.stderr, 'the advice comes before a step can fail').toMatch(/a different config.*ca\.pem/s)
  expect((await statusOf(second)).lease.subnet).toBe(subnet)
  await expectPing(second, first)

  await newInit.interrupt()
  await second.startNode('init --same-host --yes')
  expect(await statusOf(second)).toMatchObject({
    setupRole: 'first',
    lease: { subnet, publicIp: '198.51.100.2' },
    node: { network: '10.244.0.0/15' },
    peers: [{ publicIp: '198.51.100.1' }],
  })
})

test('a network of invited hosts gets no token for any host when its store is lost', { timeout: 400_000 }, async () => {
  const [first, second] = await twoPrivateHosts()
  const init = await first.startNode('init --invite-only')
  const { address, token } = JSON.parse((await first.command('invite db1 --json')).stdout)
  await second.startNode(`join ${address} --token ${token}`)
  await expectPing(second, first)
  await init.interrupt()

  await first.sh('sysctl -qw net.ipv4.icmp_echo_ignore_all=1')
  await expectRefusal(second, 'init --same-host', /reaches no other node, and there is no terminal.*--yes/s)
  const { output } = await second.startNode('init --same-host --yes')
  expect(output.stdout).not.toContain('--token')
  expect(output.stdout).toContain('Run this here for each new host')
  const users = await second.sh(`. ${STORE_DIRECTORY}/etcdctl.env && etcdctl --command-timeout 20s user list`)
  expect(users).toContain('db1')
  expect(users).not.toContain('token-')
  expect((await second.command('nodes')).stdout).toMatch(/^\W*db1 /m)
})
