// `init`, `join` and `leave` on hosts without systemd: stops, refusals, failures, and an etcd of the operator.

import { expect, test } from 'vitest'
import { isInstalled } from '../../../src/host/command.ts'
import { printedSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { EtcdServer } from '../../support/etcd/etcd-server.ts'
import {
  expectPing,
  expectRefusal,
  joinLineIn,
  OPERATOR_OPTIONS,
  OPTIONS_FILE,
  statusOf,
  twoPrivateHosts,
} from '../../support/host/setup-steps.ts'

const UNDONE = 'all changes are undone'

test('an encrypted network outlives a stop, its first host, and leave without a store', async (context) => {
  if (!isInstalled('wireguard-go')) context.skip('wireguard-go is not installed')
  const [first, second] = await twoPrivateHosts()
  const before = [await first.state(), await second.state()]
  const init = await first.startNode('init --backend wireguard --network 10.9.0.0/16 --store-port 4000')
  const line = joinLineIn(init.output.stdout)
  const join = await second.startNode(line)
  await expectPing(second, first)
  const { subnet } = (await statusOf(second)).lease

  expect((await first.command('leave --yes --force')).stderr).toContain('kept the store')
  expect((await join.interrupt()).exitCode).toBe(0)
  await second.startNode('join')
  expect((await statusOf(second)).lease.subnet).toBe(subnet)

  const again = await first.startNode('init')
  expect(joinLineIn(again.output.stdout)).toBe(line)
  await expectPing(first, second)
  await again.interrupt()

  const left = await second.command('leave --yes')
  expect(left).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('stays until remove-node frees it') })
  await first.command('leave --yes --force')
  await first.command('leave --yes --delete-store')
  expect([await first.state(), await second.state()]).toEqual(before)
})

test('a refusal, a failure and Ctrl-C leave the host as it was', async () => {
  const [host] = await twoPrivateHosts()
  await expectRefusal(host, 'init', /apt-get install etcd-server/, ['PATH=/usr/sbin'])
  await expectRefusal(host, 'init --network 192.0.0.0/16', /pod network 192\.0\.0\.0\/16/)
  await expectRefusal(host, 'join', /needs the address/)

  await host.sh(`echo FLANNELETTE_OPTS=--etcd-endpoints=http://192.0.2.2:2379 >${OPTIONS_FILE}`)
  await expectRefusal(host, 'init', /already configures a store, with --etcd-endpoints/)
  await host.sh(`echo FLANNELETTE_OPTS=--iface=eth0 >${OPTIONS_FILE}`)
  await expectRefusal(host, 'init --iface lo', /sets a different value for --iface/)

  // Only the daemon finds out that it cannot write this file.
  await host.sh(`echo FLANNELETTE_DOCKER_OPTS_FILE=/proc/options >${OPTIONS_FILE}`)
  await expectRefusal(host, 'init', new RegExp(`started the daemon.*${UNDONE}.*the daemon has failed`, 's'))
  await host.sh(OPERATOR_OPTIONS)
  await expectRefusal(host, 'init --timeout 1ms', /is not ready after/)

  const before = await host.state()
  for (const step of ['created the store', 'started the daemon']) {
    const init = host.start('init')
    await expect.poll(() => init.output.stderr, { interval: 5, timeout: 60_000 }).toContain(step)
    expect(await init.interrupt()).toMatchObject({ exitCode: 130, stderr: expect.stringContaining(UNDONE) })
    expect(await host.state()).toBe(before)
  }

  const killed = host.start('init')
  await expect.poll(() => killed.output.stderr, { interval: 5, timeout: 60_000 }).toContain('wrote the options')
  process.kill(killed.pid, 'SIGKILL')
  await killed.ended
  expect(await host.command('leave --yes --delete-store')).toMatchObject({ exitCode: 0 })
  await expect.poll(() => host.state()).toBe(before)
})

test('init refuses a host with flanneld, a busy port, or several interfaces', async () => {
  const [host] = await twoPrivateHosts()
  const beside = async (program: string, message: RegExp, isUp: string) => {
    const pid = await host.sh(`${program} >/dev/null 2>&1 & echo $!`)
    try {
      await expect.poll(() => host.sh(isUp)).not.toBe('')
      await expectRefusal(host, 'init', message)
    } finally {
      process.kill(Number(pid))
    }
    await expect.poll(() => host.sh(isUp)).toBe('')
  }
  await host.sh('ln -s /bin/sleep /run/flanneld')
  await beside('/run/flanneld 100', /flanneld runs on this host/, 'ps -eo args | grep "^/run/flanneld" || true')
  await beside(`${process.execPath} -e "net.createServer().listen(2479)"`, /TCP port 2479.*--store-port/s, 'ss -Hltn')

  const holdUdp = `${process.execPath} -e "dgram.createSocket('udp4').bind(8472)"`
  await beside(holdUdp, /--ignore-check port-owner.*8472/s, 'ss -Hlun')

  await host.sh(`ip link add lan type veth peer name lan-peer; ip link set lan up
    ip link set lan-peer up; ip address add 198.51.100.2/24 dev lan`)
  await expect.poll(() => host.sh('ip -brief link')).not.toMatch(/DOWN/)
  await expectRefusal(host, 'init', /interfaces with --iface: eth0 .*lan/)
})

test("init enters a network of flannel that has no Backend and covers docker0, and says how to move Docker's range", async () => {
  const [host, other] = await twoPrivateHosts()
  const etcd = await EtcdServer.inTest({ namespace: other.namespace, address: '192.0.2.2', clientPort: 2379 })
  const config = { Network: '172.0.0.0/8', SubnetMax: '172.15.0.0' }
  etcd.ctl('put', '/coreos.com/network/config', JSON.stringify(config))
  etcd.ctl('put', '/coreos.com/network/subnets/172.0.9.0-24', '{"PublicIP":"192.0.2.2"}')
  await host.sh('ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0')
  await host.sh('ip route add default via 192.0.2.2')
  await expectRefusal(host, 'init --etcd-endpoints http://192.0.2.2:2379 --backend vxlan', /exists with udp/)
  const { output } = await host.startNode('init --etcd-endpoints http://192.0.2.2:2379 --backend udp')
  expect(output.stderr).toContain('"bip"')
  expect(output.stdout + output.stderr).not.toMatch(/degraded|link delete/)
  expect(await statusOf(host)).toMatchObject({ state: 'ready', node: { backend: 'udp' } })
})

test('init --etcd-endpoints starts a network in an existing etcd, and enters it on the next host', async () => {
  const [first, second] = await twoPrivateHosts()
  const etcd = await EtcdServer.inTest({ namespace: second.namespace, address: '192.0.2.2', clientPort: 2379 })
  const before = await first.state()
  await expectRefusal(first, 'init --etcd-endpoints http://192.0.2.2:2399', /192\.0\.2\.2:2399/)
  const init = await first.startNode('init --etcd-endpoints http://192.0.2.2:2379 --backend udp')
  await runSteps(printedSteps(init.output.stdout), (line) => second.startNode(line.replace('flannelette ', '')))
  await expectPing(first, second)
  expect(await first.command('leave --yes')).toMatchObject({ exitCode: 0 })
  await init.ended
  expect(await first.state()).toBe(before)
  const key = (await statusOf(second)).lease.subnet.replace('/', '-')
  const keys = etcd.ctl('get', '--prefix', '--keys-only', '/coreos.com/network').match(/(?<=network\/)\S+/g)
  expect(keys).toEqual(['config', `names/${key}`, `subnets/${key}`])
})
