// Hosts with a new disk, on new hardware or from a copy, in the forms that the seeded test of an owner does not draw.
// @module-tag debian-etcd
import { expect, test } from 'vitest'
import { ETCDCTL, PATIENCE } from '../../support/host/member-steps.ts'
import { bootOlderImage, confirmReplacement } from '../../support/owner/disk-operations.ts'
import { outputOf } from '../../support/owner/lost-first-host.ts'
import { initNetwork, perform } from '../../support/owner/operations.ts'
import { type OwnedHost, VPN } from '../../support/owner/owned-host.ts'
import { createNetwork } from '../../support/owner/owned-network.ts'

async function readdress(host: OwnedHost, last: number): Promise<void> {
  host.address = `${VPN}${last}`
  await host.setLink('up')
}

test('a subnet returns after leave and after a removal, but is taken from no host that runs', async () => {
  const network = await createNetwork()
  const { first, spare } = network
  const host = network.hosts[1]!
  await initNetwork(network)
  await perform({ kind: 'join', host: 1, at: 0 }, network)
  await network.checkAll()
  const joinLine = async () => `join ${first.address} --token ${await network.token()}`
  let join = await joinLine()
  await expect
    .poll(() => first.machine.sh(`${ETCDCTL} get --prefix /flannelette/last-holders/`), PATIENCE)
    .toContain('"host1"')

  await spare.machine.sh('sed -i s/host3/host1/ /etc/default/flannelette')
  await host.machine.sh('sysctl -qw net.ipv4.icmp_echo_ignore_all=1')
  expect(await outputOf(spare, `${join} --same-host`)).toMatch(`(${host.address}, ${host.subnet}) still runs`)
  await host.machine.sh('sysctl -qw net.ipv4.icmp_echo_ignore_all=0')

  await host.command('leave --yes')
  await host.boot(join)
  await network.checkAll()

  await host.switchOff()
  await first.command(`remove-node ${host.subnet!.replace('.0/', '.1/')} --yes`)
  expect(await network.leasedSubnets()).toEqual([first.subnet])
  network.endTokens()
  join = await joinLine()
  await host.installSystem()
  await readdress(host, 40)
  await confirmReplacement(host, await host.boot(join), join)
  expect(await host.command('join --same-host')).toContain('Nothing was changed')
  await network.checkAll()

  await bootOlderImage(first, network)
  await expect.poll(() => outputOf(host, 'doctor'), PATIENCE).toContain('the store has gone back')

  await perform({ kind: 'invite', host: 1, at: 0 }, network)
  await host.switchOff()
  await host.setLink('down')
  expect(await outputOf(spare, `${await joinLine()} --same-host`)).toContain('may not take over the subnet of guest')

  await host.setLink('up')
  await host.boot()
  await readdress(first, 41)
  await network.checkAll()
})

test.each(['', ' --invite-only'])('the first host of init%s keeps both subnets on a new disk', async (flag) => {
  const { first, files } = await createNetwork()
  await first.boot(`init --iface vpn0 --ipv6-network fd00:10:244::/48${flag}`)
  const { subnet, ipv6Subnet } = (await first.status())!.lease!
  await first.command(`backup ${files}/backup`)
  await first.switchOff()
  await first.installSystem()
  expect(await first.boot(`init --restore ${files}/backup --yes`)).toContain('took over the subnet of host0')
  expect((await first.status())!.lease).toMatchObject({ subnet, ipv6Subnet })
  expect(JSON.parse(await first.command('nodes --json')).nodes).toHaveLength(1)

  await first.switchOff()
  await first.installSystem()
  await readdress(first, 40)
  await confirmReplacement(first, await first.boot(`init --restore ${files}/backup --yes`))
  expect((await first.status())!.lease).toMatchObject({ subnet, ipv6Subnet })
})

test('a member moves to other hardware only on request, and is replaced after the loss of its disk', async () => {
  const network = await createNetwork()
  const { first, spare, files } = network
  const host = network.hosts[1]!
  await initNetwork(network)
  for (const number of [1, 2] as const) {
    await perform({ kind: 'join', host: number, at: 0 }, network)
    await perform({ kind: 'add-member', host: number }, network)
  }
  await network.checkAll()
  await host.switchOff()
  expect(await outputOf(first, `add-member ${host.address} ${files}/off`)).toContain('is already a member')
  await host.copyDisk(`${files}/image`)
  await spare.installSystem(`${files}/image`)
  const keeper = spare.machine.start('keep-store')
  await expect.poll(() => keeper.output.stderr, PATIENCE).toContain('which is another machine')
  await host.boot()
  await expect.poll(() => keeper.output.stderr, PATIENCE).toContain('which still runs')
  await keeper.interrupt()
  expect(await outputOf(spare, 'join --same-host')).toContain('which still runs')
  await spare.command('leave --member-only --yes')
  await network.checkAll()

  await host.switchOff()
  await host.copyDisk(`${files}/image`)
  await host.installSystem(`${files}/image`)
  await readdress(host, 40)
  await host.boot('join --same-host')
  await network.checkAll()

  await perform({ kind: 'fresh-disk', host: 1 }, network)
  await network.checkAll()

  const lostAddress = host.address
  await host.switchOff()
  await host.installSystem()
  await readdress(host, 41)
  const printed = await host.boot(`join ${first.address} --token ${await network.token()} --same-host`)
  expect(printed).toContain(`flannelette remove-node ${lostAddress} && flannelette add-member ${host.address} member`)
  await first.command(`remove-node ${lostAddress} --yes`)
  await perform({ kind: 'add-member', host: 1 }, network)
  await network.checkAll()

  await first.switchOff()
  for (const line of ['doctor', 'nodes', 'invite db1', 'remove-node host0 --yes', 'network set Backend.MTU=1400']) {
    await expect.poll(() => outputOf(host, line), PATIENCE).toContain('flannelette init --restore')
  }
})
