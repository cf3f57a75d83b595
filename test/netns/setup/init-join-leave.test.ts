// `init`, `join` and `leave` once, on hosts without systemd and with a real etcd. The state of a host is compared as text.
// @module-tag root
// @module-tag daemon
// @module-tag etcd
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { formatToken, parseToken } from '../../../src/setup/logins/token.ts'
import {
  expectPing,
  expectRefusal,
  joinLineIn,
  OPERATOR_OPTIONS,
  OPTIONS_FILE,
  statusOf,
  twoPrivateHosts,
} from '../../support/host/setup-steps.ts'

test('two commands make a network, can be repeated, and leave restores both hosts', { timeout: 400_000 }, async () => {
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
  const token = line.split(' ').at(-1)!
  const otherPin = formatToken({ ...parseToken(token), pin: '1'.repeat(64) })
  await expectRefusal(second, line.replace(token, otherPin), /does not have the CA that the token pins/)
  const join = await second.startNode(line)
  await expectPing(second, first)
  expect((await statusOf(second)).lease.publicIp).toBe('192.0.2.2')
  expect(await second.sh('grep IPMASQ /run/flannel/subnet.env; cat /etc/sysctl.d/*flannelette*')).toMatch(/true.*= 1/s)
  const natRules = await second.sh('nft list ruleset; iptables-save -t nat')
  expect(natRules).toMatch(/masquerade/i)
  expect(natRules, 'masquerading keeps the source port').not.toContain('random')
  expect((await second.command('doctor --preflight --environment-file /etc/default/flannelette')).exitCode).toBe(0)

  const password = /PASSWORD='(\w+)'/.exec(await second.sh(`cat ${OPTIONS_FILE}`))![1]!
  const secrets = `${OPTIONS_FILE} /etc/flannelette/setup.json /etc/flannelette/*.key`
  expect(await second.sh(`stat -c %a ${secrets}`)).toBe('600\n'.repeat(3))
  expect(readFileSync(`/proc/${join.pid}/cmdline`, 'latin1')).not.toContain('FLT3')
  expect(await second.sh('ps -eww -o args')).not.toContain(password)
  expect(join.output.stderr + init.output.stderr).not.toMatch(new RegExp(`FLT3|${password}`))

  // A host of an earlier release lacks this option, and a repetition must not add it.
  await second.sh(`sed -i /FULLY_RANDOM/d ${OPTIONS_FILE}`)
  const setupFiles = 'find /etc /var/lib/flannelette-etcd -name data -prune -o -type f -exec md5sum {} + | sort -k2'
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
  await expectRefusal(first, line, /is already the first node/)
  await expectRefusal(second, 'init', /has already joined/)
  await expectRefusal(first, 'leave --yes', /runs the store of 1 other node .*192\.0\.2\.2/)
  await expectRefusal(second, 'leave', /no terminal.*--yes/)

  const left = await second.command('leave --yes')
  expect(left).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('released the lease') })
  expect((await join.ended).exitCode, join.output.stderr).toBe(0)
  await expect.poll(async () => (await statusOf(first)).peers).toEqual([])
  expect((await first.command('leave --yes')).stderr).toContain('kept the store')
  expect((await init.ended).exitCode, init.output.stderr).toBe(0)
  const initAgain = await first.startNode('init')
  expect(joinLineIn(initAgain.output.stdout)).toBe(line)
  expect(await first.command('leave --yes --delete-store')).toMatchObject({ exitCode: 0 })
  expect((await initAgain.ended).exitCode, initAgain.output.stderr).toBe(0)
  expect([await first.state(), await second.state()]).toEqual(before)
  expect(JSON.parse((await first.command('leave --json')).stdout).outcome).toBe('nothing-to-do')
})
