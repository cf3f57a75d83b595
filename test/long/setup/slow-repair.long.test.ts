// Repairs that the owner leaves unfinished, in the forms that the seeded test of an owner does not draw.
// @module-tag debian-etcd
import { expect, test } from 'vitest'
import { etcdFolder } from '../../support/etcd/etcd-versions.ts'
import { PATIENCE } from '../../support/host/member-steps.ts'
import { joinLineIn } from '../../support/host/setup-steps.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { outputOf } from '../../support/owner/lost-first-host.ts'
import { perform, threeNodes } from '../../support/owner/operations.ts'
import { checkDoctorPasses, checkNoSilentOutage, diagnose } from '../../support/owner/outages.ts'
import { type OwnedHost, VPN } from '../../support/owner/owned-host.ts'

test('after a promotion, the hosts that have not joined are reachable, and doctor names both stores', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const [first, second, third] = network.hosts as [OwnedHost, OwnedHost, OwnedHost]
  await checkDoctorPasses(network)
  await first.switchOff()
  expect(await second.boot('init --same-host')).not.toContain('reaches no other node')
  await checkNoSilentOutage(network)
  await network.checkPaths()
  const awaited = `host2 (${third.address}, ${third.subnet}) has not joined`
  await expect.poll(() => outputOf(second, 'status'), PATIENCE).toContain(awaited)
  expect(await outputOf(second, 'nodes')).toContain('not joined yet')

  await first.boot('init')
  await checkNoSilentOutage(network)
  for (const host of network.hosts) {
    const { exitCode, text } = await diagnose(host)
    expect(exitCode).toBe(1)
    for (const { address } of [first, second]) expect(text).toContain(`join ${address}:2479 --token TOKEN --same-host`)
  }

  // The owner declares them two networks.
  await first.command(`remove-node ${second.address} --yes`)
  for (const name of ['host0', 'host2']) await second.command(`remove-node ${name} --yes`)
  await checkDoctorPasses(network)
})

test('a lost first host gets its subnet back on new hardware, and a host that has left is not missed', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const [lost, second, third] = network.hosts as [OwnedHost, OwnedHost, OwnedHost]
  await lost.switchOff()
  await second.boot('init --same-host --yes')
  network.first = second
  for (const host of network.hosts) host.isMember = host === second
  await checkNoSilentOutage(network)
  await lost.installSystem()
  lost.address = `${VPN}20`
  await lost.setLink('up')
  const join = joinLineIn(await second.command('token'))
  for (const host of [lost, third]) await host.boot(`${join} --same-host`)
  await network.checkAll()

  const notes = '. /var/lib/flannelette-etcd/etcdctl.env; etcdctl get --prefix /flannelette/last-holders/'
  await expect.poll(() => second.machine.sh(notes), PATIENCE).toContain('host2')
  await third.command('leave --yes')
  third.isNode = false
  await third.boot('init --iface vpn0 --network 10.245.0.0/16')
  await checkDoctorPasses(network)
})

test('a host that is still awaited when the store is lost again keeps its name', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const [first, second, third] = network.hosts as [OwnedHost, OwnedHost, OwnedHost]
  await first.switchOff()
  await second.boot('init --same-host --yes')
  await third.boot(`${joinLineIn(await second.command('token'))} --same-host`)
  await expect.poll(() => third.knownMembers(), PATIENCE).toContain('host0')
  await second.switchOff()
  await third.boot('init --same-host --yes')
  await expect.poll(() => outputOf(third, 'status'), PATIENCE).toContain(`host0 (${first.address}, ${first.subnet})`)
  expect(await outputOf(third, 'status')).not.toContain('flannelette invite')
})

test('a node starts without the store, and is ready when the store returns', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const [first, second] = network.hosts as [OwnedHost, OwnedHost]
  await second.switchOff()
  await first.switchOff()
  await second.boot('join')
  expect(await second.reaches((await network.hosts[2]!.status())!.node!.overlayAddress)).toBe(true)
  await first.boot('init')
  await network.checkAll()
})

test('a first host that has lost its quorum names the second store', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const [first, member, promoted] = network.hosts as [OwnedHost, OwnedHost, OwnedHost]
  await perform({ kind: 'add-member', host: 1 }, network)
  await network.checkAll()
  promoted.setCutOff(true)
  await promoted.boot('init --same-host --yes')
  await checkNoSilentOutage(network)
  promoted.setCutOff(false)
  await member.boot(`${joinLineIn(await promoted.command('token'))} --same-host`)
  const advice = `join ${promoted.address}:2479 --token TOKEN --same-host`
  await expect.poll(async () => (await diagnose(first)).text, PATIENCE).toContain(advice)
})

test('at a terminal, a node that is cut off asks before it becomes the first host', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const host = network.hosts[1]!
  host.setCutOff(true)
  const promote = `PATH=${etcdFolder('3.4')}:$PATH ${flannelette('init', '--same-host').join(' ')}`
  const printed = await host.machine.sh(`echo n | script -qc '${promote}' /dev/null`)
  expect(printed).toMatch(/reaches no other node.*\[y\/N\].*nothing was changed/s)
  expect(host.hasStore).toBe(false)
  host.setCutOff(false)
  await network.checkAll()
})

test('status names what keeps a daemon from starting, and the remedy for a key of another store works', async () => {
  const network = await threeNodes('--network 10.244.0.0/16')
  const host = network.hosts[1]!
  await host.switchOff()
  await host.machine.sh('ip -4 address flush dev vpn0')
  expect(await outputOf(host, 'status')).toMatch(/does not run, and vpn0 .*10\.8\.0\.2/)
  await host.setLink('up')
  expect(await outputOf(host, 'status')).toContain('was stopped')

  // A kill between the writes of certificate and key leaves such a pair.
  const joins = new Map([
    [host, joinLineIn(await network.first.command('token'))],
    [network.first, 'init'],
  ])
  for (const [damaged, line] of joins) {
    await damaged.switchOff()
    await damaged.machine.sh('openssl genpkey -algorithm ed25519 -out /etc/flannelette/client.key')
    expect(await outputOf(damaged, 'status')).toMatch(/does not run, and .* is not the key of .* was interrupted/)
    for (const command of ['doctor', 'nodes']) expect(await outputOf(damaged, command)).not.toContain('unexpected')
    await damaged.boot(line)
  }
  await network.checkAll()
})
