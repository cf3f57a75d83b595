// `init`, `join` and `leave` once, on hosts without systemd and with a real etcd. The state of a host is compared as text.
// @module-tag root
// @module-tag daemon
// @module-tag etcd
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import {
  expectPing,
  joinLineIn,
  OPERATOR_OPTIONS,
  OPTIONS_FILE,
  statusOf,
  twoPrivateHosts,
} from '../../support/host/setup-steps.ts'

test('two commands make a network, and leave restores both hosts', { timeout: 400_000 }, async () => {
  const [first, second] = await twoPrivateHosts()
  // The first host uses flannel's usual network. The default route of the second does not lead to the first.
  await first.sh(`ip route add 10.244.7.0/24 via 192.0.2.2 table 7; sysctl -qw net.ipv4.conf.eth0.forwarding=1`)
  await second.sh(`${OPERATOR_OPTIONS}; sysctl -qw net.ipv4.conf.all.accept_redirects=0
    ip link add wan type veth peer name wan-peer; ip link set wan up; ip link set wan-peer up
    ip address add 198.51.100.2/24 dev wan; ip route add default via 198.51.100.1`)
  await expect.poll(() => second.sh('ip -brief link')).not.toMatch(/DOWN/)
  const before = [await first.state(), await second.state()]

  const init = await first.startNode('init')
  expect(init.output.stdout).toMatch(/10\.245\.1\.0\/24 of 10\.245\.0\.0\/16 \(vxlan\), at 192\.0\.2\.1\./)
  const line = joinLineIn(init.output.stdout)
  const join = await second.startNode(line)
  await expectPing(second, first)
  expect((await statusOf(second)).lease.publicIp).toBe('192.0.2.2')
  expect(await second.sh('grep IPMASQ /run/flannel/subnet.env; cat /etc/sysctl.d/*flannelette*')).toMatch(/true.*= 1/s)
  const natRules = await second.sh('nft list ruleset; iptables-save -t nat')
  expect(natRules).toMatch(/masquerade/i)
  expect(natRules, 'masquerading keeps the source port').not.toContain('random')

  const password = /PASSWORD='(\w+)'/.exec(await second.sh(`cat ${OPTIONS_FILE}`))![1]!
  const secrets = `${OPTIONS_FILE} /etc/flannelette/setup.json /etc/flannelette/*.key`
  expect(await second.sh(`stat -c %a ${secrets}`)).toBe('600\n'.repeat(3))
  expect(readFileSync(`/proc/${join.pid}/cmdline`, 'latin1')).not.toContain('FLT3')
  expect(await second.sh('ps -eww -o args')).not.toContain(password)
  expect(join.output.stderr + init.output.stderr).not.toMatch(new RegExp(`FLT3|${password}`))

  const left = await second.command('leave --yes')
  expect(left).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('released the lease') })
  expect((await join.ended).exitCode, join.output.stderr).toBe(0)
  await expect.poll(async () => (await statusOf(first)).peers).toEqual([])
  expect(await first.command('leave --yes --delete-store')).toMatchObject({ exitCode: 0 })
  expect((await init.ended).exitCode, init.output.stderr).toBe(0)
  expect([await first.state(), await second.state()]).toEqual(before)
})
