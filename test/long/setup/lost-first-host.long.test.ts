// The loss of the first disk, in the forms that the seeded test of an owner does not draw.
// @module-tag debian-etcd

import { expect, test } from 'vitest'
import { printedSteps, runSteps } from '../../support/commands/remedy-steps.ts'
import { PATIENCE } from '../../support/host/member-steps.ts'
import { joinLineIn } from '../../support/host/setup-steps.ts'
import { keyOf } from '../../support/host/wireguard-leases.ts'
import { outputOf, replaceStore, restoreBesideMembers, restoreOnMember } from '../../support/owner/lost-first-host.ts'
import { initNetwork, perform, threeNodes } from '../../support/owner/operations.ts'
import { createNetwork } from '../../support/owner/owned-network.ts'

test('a node trusts no new store by itself, and reaches the peers that have not joined yet', async () => {
  const network = await threeNodes('--subnet 10.244.200.0/24')
  const { first } = network
  const second = network.hosts[1]!
  const third = network.hosts[2]!
  await first.switchOff()
  await first.installSystem()
  first.etcdVersion = '3.5'
  expect(await first.boot('init --iface vpn0 --subnet 10.244.201.0/24')).toContain('flannelette backup FILE')
  const join = joinLineIn(await first.command('token'))
  for (const line of ['status', 'doctor', 'nodes', `join ${first.address}`, join]) {
    await expect.poll(() => outputOf(second, line), PATIENCE).toContain('--token TOKEN --same-host')
  }
  expect(await network.leasedSubnets()).toEqual(['10.244.201.0/24'])

  expect(await second.boot(`${join} --same-host`)).toContain(`flannelette init --same-host --subnet ${first.subnet}`)
  expect(await second.reaches((await third.status())!.node!.overlayAddress)).toBe(true)
  expect(await second.command(`${join} --same-host`)).toContain('Nothing was changed')
  expect(await outputOf(first, `init --subnet ${second.subnet}`)).toContain('has that subnet')
  expect(await outputOf(first, `init --subnet ${third.subnet}`)).toContain('still runs')
  expect(await outputOf(first, 'init --subnet 10.9.0.0/24')).toContain('is not a subnet of this network')
  await first.boot('init --same-host')

  await third.switchOff()
  await third.boot()
  await third.boot(`${join} --same-host`)
  await network.checkAll()
})

test('the printed advice brings back the VPN, both pod networks, encryption and a PSK', async () => {
  const network = await threeNodes('--network 10.244.0.0/15 --ipv6-network fd00:10:244::/48 --subnet 10.245.7.0/24')
  await perform({ kind: 'set', assignment: `Backend.Type=wireguard Backend.MTU=1400 Backend.PSK=${keyOf(1)}` }, network)
  await perform({ kind: 'invite', host: 2, at: 0 }, network)
  await network.checkAll()
  const ipv6Subnets = () => Promise.all(network.nodes.map(async (host) => (await host.status())?.lease?.ipv6Subnet))
  const before = await ipv6Subnets()
  await replaceStore({ moves: true, takesSubnet: false, forgetsFlags: true }, network)
  await network.checkAll()
  expect(await ipv6Subnets()).toEqual(before)
  for (const host of network.nodes) {
    expect(host.config()).toContain('"PSK"')
    expect(host.log).not.toContain(keyOf(1))
  }
})

test('doctor names two stores after a restore that has missed the members, and its remedy leaves one', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const { first } = network
  const members = network.hosts.slice(1)
  await perform({ kind: 'backup' }, network)
  for (const host of [1, 2] as const) await perform({ kind: 'add-member', host }, network)
  await network.checkAll()
  expect(await outputOf(first, 'doctor')).not.toContain('two stores')
  await first.switchOff()
  await first.installSystem()
  await first.machine.sh('iptables -I OUTPUT -o vpn0 -p tcp -j REJECT')
  expect(await first.boot(`init --restore ${network.backups[0]} --yes`)).toContain('a second store')
  await first.machine.sh('iptables -D OUTPUT -o vpn0 -p tcp -j REJECT')
  for (const host of network.hosts) {
    await expect.poll(() => outputOf(host, 'doctor'), PATIENCE).toContain('two stores run in this network')
  }
  // doctor cannot tell this from a first host that has come back, where the restored store has the newer data.
  expect(await outputOf(first, 'doctor')).toMatch(/#if-the-lost-first-host-comes-back.*--delete-store/s)
  await first.command('leave --force --delete-store --yes')
  await restoreOnMember(members[0]!, network)
  await network.checkAll()
})

test('a restore finds the members although the backup knows no node', async () => {
  const network = await createNetwork()
  await initNetwork(network)
  await perform({ kind: 'backup' }, network)
  for (const host of [1, 2] as const) {
    await perform({ kind: 'join', host, at: 0 }, network)
    await perform({ kind: 'add-member', host }, network)
  }
  await network.checkAll()
  await restoreBesideMembers(network)
  await network.checkAll()
})

test('the advice leads from a mistaken `init` to the restore', async () => {
  const network = await createNetwork()
  const { first } = network
  await initNetwork(network)
  await perform({ kind: 'backup' }, network)
  const ca = first.read('/etc/flannelette/ca.pem')
  const restore = `init --restore ${network.backups[0]} --yes`
  for (const keepsStore of [false, true]) {
    await first.switchOff()
    await first.installSystem()
    await first.boot('init')
    if (keepsStore) await first.command('leave --yes')
    const refusal = await first.tryToBoot(restore)
    await runSteps(printedSteps(refusal), (line) =>
      keepsStore ? first.machine.sh(line) : first.command(`${line.replace('flannelette ', '')} --yes`),
    )
    await first.boot(restore)
    expect(first.read('/etc/flannelette/ca.pem')).toBe(ca)
  }
})

test('a promotion that fails leaves a node of the old store, and one that succeeds replaces a leaked CA', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const { first } = network
  const second = network.hosts[1]!
  await perform({ kind: 'set', assignment: `Backend.Type=wireguard Backend.PSK=${keyOf(1)}` }, network)
  await network.checkAll()
  await first.stopMember()
  const files = () => second.machine.sh('cat /etc/flannelette/* /etc/default/flannelette; ls /var/lib')
  const before = await files()
  expect(await second.tryToBoot('init --same-host --backend vxlan')).toContain('exists with wireguard')
  const interrupted = second.machine.start('init --same-host --yes')
  await expect.poll(() => interrupted.output.stderr, { ...PATIENCE, interval: 2 }).toContain('ca.pem')
  expect((await interrupted.interrupt()).stderr).toContain('all changes are undone')
  expect(await files()).toBe(before)

  await second.boot('init --same-host --yes')
  const join = joinLineIn(await second.command('token'))
  for (const host of [first, network.hosts[2]!]) await host.boot(`${join} --same-host`)
  network.first = second
  network.endTokens()
  for (const host of network.hosts) host.isMember = host === second
  await network.checkAll()
  for (const host of network.hosts) {
    expect(before).not.toContain(host.read('/etc/flannelette/ca.pem'))
    expect(host.config()).toContain(keyOf(1))
  }
})
