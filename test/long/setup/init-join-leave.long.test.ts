// `init`, `join` and `leave` on hosts without systemd, with a real etcd. The state of a host is compared as text.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { isInstalled } from '../../../src/host/command.ts'
import { EtcdServer } from '../../support/etcd/etcd-server.ts'
import { ip, joinedNamespaces } from '../../support/host/own-namespace.ts'
import { PrivateHost } from '../../support/host/private-host.ts'

const OPTIONS_FILE = '/etc/default/flannelette'
/** Latin-1, and a last line without a line feed. */
const OPERATOR_OPTIONS = `printf '# f\\374r uns\\nFLANNELETTE_OPTS="--source-ports 4"' >${OPTIONS_FILE}`
const AS_IT_WAS = 'this host is as it was'

/** 192.0.2.1 and 192.0.2.2, without a default route. */
async function twoHosts(): Promise<[PrivateHost, PrivateHost]> {
  const [first, second] = joinedNamespaces()
  for (const name of [first, second])
    await expect.poll(() => ip('-n', name, 'link', 'show', 'eth0')).toContain('state UP')
  return [await PrivateHost.inNamespace(first), await PrivateHost.inNamespace(second)]
}

function joinLineIn(stdout: string): string {
  return /^ +flannelette (join \S+ --token \S+)$/m.exec(stdout)![1]!
}

async function statusOf(host: PrivateHost) {
  return JSON.parse((await host.command('status --json')).stdout).status
}

async function expectPing(from: PrivateHost, to: PrivateHost): Promise<void> {
  await from.sh(`ping -c1 -w20 ${(await statusOf(to)).node.overlayAddress}`)
}

async function expectRefusal(host: PrivateHost, line: string, message: RegExp, variables?: string[]): Promise<void> {
  const before = await host.state()
  const { exitCode, stderr } = await host.command(line, variables)
  expect(stderr).toMatch(message)
  expect(exitCode).not.toBe(0)
  expect(await host.state()).toBe(before)
}

test('two commands make a network, can be repeated, and leave restores both hosts', async () => {
  const [first, second] = await twoHosts()
  // The first host uses flannel's usual network. The default route of the second does not lead to the first.
  await first.sh(`ip route add 10.244.7.0/24 via 192.0.2.2 table 7; sysctl -qw net.ipv4.conf.eth0.forwarding=1`)
  await second.sh(`${OPERATOR_OPTIONS}; sysctl -qw net.ipv4.conf.all.accept_redirects=0
    ip link add wan type veth peer name wan-peer; ip link set wan up; ip link set wan-peer up
    ip address add 198.51.100.2/24 dev wan; ip route add default via 198.51.100.1`)
  await expect.poll(() => second.sh('ip -brief link')).not.toMatch(/DOWN/)
  const before = [await first.state(), await second.state()]

  const init = await first.startNode('init')
  expect(init.output.stdout).toMatch(/of 10\.245\.0\.0\/16 \(vxlan\), at 192\.0\.2\.1\./)
  const line = joinLineIn(init.output.stdout)
  const join = await second.startNode(line)
  await expectPing(second, first)
  expect((await statusOf(second)).lease.publicIp).toBe('192.0.2.2')
  expect(await second.sh('grep IPMASQ /run/flannel/subnet.env; cat /etc/sysctl.d/*flannelette*')).toMatch(/true.*= 1/s)
  expect((await second.command('doctor --preflight --environment-file /etc/default/flannelette')).exitCode).toBe(0)

  const password = /PASSWORD='(\w+)'/.exec(await second.sh(`cat ${OPTIONS_FILE}`))![1]!
  const secrets = `${OPTIONS_FILE} /etc/flannelette/*.json /etc/flannelette/*.key`
  expect(await second.sh(`stat -c %a ${secrets}`)).toBe('600\n'.repeat(3))
  expect(readFileSync(`/proc/${join.pid}/cmdline`, 'latin1')).not.toContain('FLT1')
  expect(await second.sh('ps -eww -o args')).not.toContain(password)
  expect(join.output.stderr + init.output.stderr).not.toMatch(new RegExp(`FLT1|${password}`))

  const setupFiles = 'find /etc /var/lib/flannelette-etcd -name data -prune -o -type f -exec md5sum {} + || true'
  for (const [host, again] of [
    [first, 'init'],
    [second, line],
  ] as const) {
    const files = await host.sh(setupFiles)
    const { exitCode, stdout } = await host.command(again)
    expect({ exitCode, stdout }).toEqual({ exitCode: 0, stdout: expect.stringContaining('Nothing was changed') })
    expect(await host.sh(setupFiles)).toBe(files)
  }
  expect(JSON.parse((await first.command('init --json')).stdout)).toMatchObject({
    network: '10.245.0.0/16',
    changes: [],
    join: { command: `flannelette ${line}` },
  })
  await expectRefusal(first, 'init --backend udp', /exists with vxlan, not --backend udp/)
  await expectRefusal(first, line, /is the first node of a network already/)
  await expectRefusal(second, 'init', /has joined a network already/)
  await expectRefusal(first, 'leave --yes', /runs the store of 1 other node .*192\.0\.2\.2/)
  await expectRefusal(second, 'leave', /no terminal; use --yes/)

  const left = await second.command('leave --yes')
  expect(left).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('released the lease') })
  expect((await join.ended).exitCode).toBe(0)
  await expect.poll(async () => (await statusOf(first)).peers).toEqual([])
  expect(await first.command('leave --yes --delete-store')).toMatchObject({ exitCode: 0 })
  expect((await init.ended).exitCode).toBe(0)
  expect([await first.state(), await second.state()]).toEqual(before)
  expect(JSON.parse((await first.command('leave --json')).stdout).outcome).toBe('nothing-to-do')
})

test('an encrypted network outlives a stop, its first host, and leave without a store', async (context) => {
  if (!isInstalled('wireguard-go')) context.skip('wireguard-go is not installed')
  const [first, second] = await twoHosts()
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
  expect(left).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('stays until it expires') })
  await first.command('leave --yes --force')
  await first.command('leave --yes --delete-store')
  expect([await first.state(), await second.state()]).toEqual(before)
})

test('a refusal, a failure and Ctrl-C leave the host as it was', async () => {
  const [host] = await twoHosts()
  await expectRefusal(host, 'init', /apt-get install etcd-server/, ['PATH=/usr/sbin'])
  await expectRefusal(host, 'init --network 192.0.0.0/16', /pod network 192\.0\.0\.0\/16/)
  await expectRefusal(host, 'join', /needs the address/)

  await host.sh(`echo FLANNELETTE_OPTS=--etcd-endpoints=http://192.0.2.2:2379 >${OPTIONS_FILE}`)
  await expectRefusal(host, 'init', /configures a store already, by --etcd-endpoints/)
  await host.sh(`echo FLANNELETTE_OPTS=--iface=eth0 >${OPTIONS_FILE}`)
  await expectRefusal(host, 'init --iface lo', /sets another value for --iface/)

  // Only the daemon finds out that it cannot write this file.
  await host.sh(`echo FLANNELETTE_DOCKER_OPTS_FILE=/proc/options >${OPTIONS_FILE}`)
  await expectRefusal(host, 'init', new RegExp(`started the daemon.*${AS_IT_WAS}.*the daemon has failed`, 's'))
  await host.sh(OPERATOR_OPTIONS)
  await expectRefusal(host, 'init --timeout 1ms', /is not ready after/)

  const before = await host.state()
  for (const step of ['created the store', 'started the daemon']) {
    const init = host.start('init')
    await expect.poll(() => init.output.stderr, { interval: 5, timeout: 60_000 }).toContain(step)
    expect(await init.interrupt()).toMatchObject({ exitCode: 130, stderr: expect.stringContaining(AS_IT_WAS) })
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
  const [host] = await twoHosts()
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
  await beside(`${process.execPath} -e "net.createServer().listen(2479)"`, /TCP port 2479.*--store-port/, 'ss -Hltn')

  const holdUdp = `${process.execPath} -e "dgram.createSocket('udp4').bind(8472)"`
  await beside(holdUdp, /--ignore-check port-owner.*8472/s, 'ss -Hlun')

  await host.sh(`ip link add lan type veth peer name lan-peer; ip link set lan up
    ip link set lan-peer up; ip address add 198.51.100.2/24 dev lan`)
  await expect.poll(() => host.sh('ip -brief link')).not.toMatch(/DOWN/)
  await expectRefusal(host, 'init', /choose one with --iface: eth0 .*lan/)
})

test('init --etcd-endpoints starts a network in an existing etcd, and enters it on the next host', async () => {
  const [first, second] = await twoHosts()
  const etcd = await EtcdServer.inTest({ namespace: second.namespace, address: '192.0.2.2', clientPort: 2379 })
  const before = await first.state()
  await expectRefusal(first, 'init --etcd-endpoints http://192.0.2.2:2399', /192\.0\.2\.2:2399/)
  const init = await first.startNode('init --etcd-endpoints http://192.0.2.2:2379 --backend udp')
  await second.startNode(/^ +flannelette (init .*)$/m.exec(init.output.stdout)![1]!)
  await expectPing(first, second)
  expect(await first.command('leave --yes')).toMatchObject({ exitCode: 0 })
  await init.ended
  expect(await first.state()).toBe(before)
  // The config, and lease and name of the second host.
  expect(etcd.ctl('get', '--prefix', '--keys-only', '/coreos.com/network').match(/^\S+/gm)).toHaveLength(3)
})
