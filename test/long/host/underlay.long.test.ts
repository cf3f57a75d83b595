// Daemons on hosts whose underlay is unusual or changes: another interface, virtual IPs, an address on lo, a small MTU.
import { readFileSync, rmSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { batch } from '../../../src/host/ip.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { untilAnswered } from '../../support/lab/answered.ts'
import {
  CONFIG,
  flannelette,
  type Host,
  leasesIn,
  readyDaemon,
  runDaemons,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'

/** A change must be followed within 5 s; the limit is three times that. */
const LIMIT = { timeout: 3 * 5000 }
const DUAL = { ...CONFIG, EnableIPv6: true, IPv6Network: 'fd00:10:244::/48' }
const KERNEL = ['--dataplane', 'kernel']

const on = ({ namespace }: Host, ...commands: string[]) => batch('ip', commands, { namespace })
const addressesOn = (device: string, host = 1) => [
  `address replace 192.0.2.${host}/24 dev ${device}`,
  `address replace 2001:db8::${host}/64 dev ${device} nodad`,
]

test.each([
  ['userspace', DUAL, []],
  ['kernel', DUAL, KERNEL],
  ['host-gw', { ...CONFIG, Backend: { Type: 'host-gw' } }, []],
])('%s: a node follows its address to a new name and into a bridge', async (name, config, flags) => {
  const [host, peer] = twoHosts()
  writeConfig(host.store, config)
  await Promise.all([on(host, ...addressesOn('eth0')), on(peer, ...addressesOn('eth0', 2))])
  const [daemon, other] = await runDaemons([host, peer], flags)
  const { subnet, ipv6Subnet } = other!.status!.lease!
  const targets = [subnet, ipv6Subnet].flatMap((one) => one?.split('/')[0] ?? [])
  if (name === 'host-gw') await on(peer, `address add ${targets[0]}/32 dev lo`)
  const steps = {
    wan0: ['link set eth0 down', 'link set eth0 name wan0'],
    br0: ['link add br0 type bridge', 'link set wan0 master br0', 'address flush dev wan0'],
  }
  for (const [device, commands] of Object.entries(steps)) {
    await on(host, ...commands, `link set ${device} up`, ...addressesOn(device))
    const start = performance.now()
    await expect
      .poll(() => daemon!.status, LIMIT)
      .toMatchObject({ state: 'ready', node: { underlayInterface: device } })
    for (const target of targets) await untilAnswered(host.namespace, target, LIMIT.timeout)
    console.log(`${name}: followed to ${device} after ${Math.round(performance.now() - start)} ms`)
  }
  expect(daemon!.output).not.toContain('another program')
})

test('a restart keeps address and subnet beside better addresses, also with subnet.env alone', async () => {
  const [host] = twoHosts()
  await (await readyDaemon(host, 0)).end('SIGTERM')
  const leases = leasesIn(host.store)
  await on(host, 'address change 192.0.2.1/24 dev eth0 valid_lft 3600 preferred_lft 0')
  await on(host, 'address add 192.0.2.100/32 dev eth0', 'address add 198.51.100.1/24 dev eth0')
  for (const _ of ['with the state directory', 'without it']) {
    const daemon = startDaemon(host)
    await expect.poll(() => daemon.status?.state, { timeout: 60_000 }).toBe('ready')
    expect([daemon.status?.lease?.publicIp, leasesIn(host.store)]).toEqual([host.address, leases])
    await daemon.end('SIGTERM')
    expect(daemon.output).toContain("192.0.2.100/32 is not the address of this node's lease")
    rmSync(host.stateDirectory, { recursive: true })
  }
})

describe.each([
  ['userspace', []],
  ['kernel', KERNEL],
])('%s', (_, flags) => {
  test('addresses on lo carry the tunnel, with the MTU of the uplink', async () => {
    const [host, peer] = twoHosts()
    await on(host, 'address add 203.0.113.1/32 dev lo', `route add 203.0.113.2 via ${peer.address}`)
    await on(peer, 'address add 203.0.113.2/32 dev lo', `route add default via ${host.address}`)
    const [daemon, other] = await runDaemons([host, peer], [...flags, '--iface', 'lo'])
    expect(daemon!.status).toMatchObject({ node: { mtu: 1450 }, lease: { publicIp: '203.0.113.1' } })
    await untilAnswered(host.namespace, other!.overlayAddress, LIMIT.timeout)
    await on(host, 'link set eth0 mtu 1400')
    await expect.poll(() => daemon!.status, LIMIT).toMatchObject({ state: 'ready', node: { mtu: 1350 } })
  })

  test('an address on lo may reach a peer by any uplink', async () => {
    const [host, peer] = twoHosts()
    await on(host, `link add eth1 up type veth peer name eth1 netns ${peer.namespace}`)
    await on(peer, 'link set eth1 up', 'address add 198.51.100.2/24 dev eth1', 'address add 203.0.113.2/32 dev lo')
    await on(peer, 'route add default via 198.51.100.1')
    await on(host, 'address add 198.51.100.1/24 dev eth1', 'address add 203.0.113.1/32 dev lo')
    await on(host, `route add default via ${peer.address}`, 'route add 203.0.113.2 via 198.51.100.2')
    const where = { namespace: host.namespace }
    await run(['sysctl', '-w', 'net.ipv4.conf.all.rp_filter=1', 'net.ipv4.conf.eth0.rp_filter=1'], where)
    const [daemon, other] = await runDaemons([host, peer], [...flags, '--iface', 'lo'])
    await untilAnswered(host.namespace, other!.overlayAddress, LIMIT.timeout)
    const argv = flannelette('doctor', '--state-dir', host.stateDirectory, '-o', 'json')
    const findings = async () => (await attempt(argv, { ...where, timeoutMs: 60_000 })).stdout
    await expect.poll(() => daemon!.status?.peers, LIMIT).toHaveLength(1)
    expect.soft(await findings()).not.toMatch(/rp_filter discards|, not to eth/)
    await on(host, `route replace 203.0.113.2 nexthop via ${peer.address} nexthop via 198.51.100.2`)
    expect.soft(await findings()).not.toMatch(/rp_filter discards|, not to eth/)
    await run(['sysctl', '-w', 'net.ipv4.conf.all.rp_filter=0', 'net.ipv4.conf.eth0.rp_filter=0'], where)
    // A lookup that is bound to eth0 would not see this rule.
    await on(
      host,
      'rule add priority 99 oif eth0 lookup main',
      'rule add priority 100 dport 8472 to 203.0.113.2 prohibit',
    )
    expect.soft(await findings()).toContain('is discarded by rule')
    await expect.poll(() => daemon!.output, LIMIT).toContain('is discarded by rule')
  })

  test('an overlay works at the smallest MTU, and has no link-local address after it grew', async () => {
    const [host, peer] = twoHosts()
    await on(host, 'link set eth0 mtu 626')
    const [daemon, other] = await runDaemons([host, peer], flags)
    const expectWorking = async (mtu: number) => {
      await expect.poll(() => readFileSync(host.subnetFile, 'utf8'), LIMIT).toContain(`FLANNEL_MTU=${mtu}\n`)
      await untilAnswered(host.namespace, other!.overlayAddress, LIMIT.timeout)
      await expect.poll(() => daemon!.status?.state, LIMIT).toBe('ready')
    }
    await expectWorking(576)
    await on(host, 'link set eth0 mtu 1500')
    await expectWorking(1450)
    expect(ip('-n', host.namespace, 'address', 'show', 'flannel.1')).not.toContain('fe80')
    await on(host, 'link set eth0 mtu 1329')
    await expectWorking(1279)
    await on(host, 'link delete flannel.1')
    await expectWorking(1279)
  })
})

test('config check --host finds the previous lease as a start does', async () => {
  const [host] = twoHosts()
  await (await readyDaemon(host, 0)).end('SIGTERM')
  await on(host, 'address change 192.0.2.1/24 dev eth0 preferred_lft 0', 'address add 198.51.100.1/24 dev eth0')
  const choice = async (store: string, subnetFile: string) => {
    const variables = [`FLANNELETTE_STORE=file:${store}`, `FLANNELETTE_SUBNET_FILE=${subnetFile}`]
    const flags = ['--iface', 'eth0', '--state-dir', host.stateDirectory, '-o', 'json']
    const argv = ['env', ...variables, ...flannelette('config', 'check', '--host', `${host.store}/config`, ...flags)]
    return JSON.parse((await attempt(argv, { namespace: host.namespace })).stdout).host.publicIp
  }
  expect(await choice(host.store, '/absent')).toBe(host.address)
  expect.soft(await choice('/another-store', '/absent')).toBe('198.51.100.1')
  rmSync(host.stateDirectory, { recursive: true })
  expect(await choice(host.store, host.subnetFile)).toBe(host.address)
})

test('config check --host prints the choice of a start, and refuses what a start refuses', async () => {
  const [host] = twoHosts()
  const argv = flannelette('config', 'check', '--host', `${host.store}/config`, '--state-dir', host.stateDirectory)
  const check = (...more: string[]) =>
    attempt([...argv, '--iface-regex', '^eth', ...more], { namespace: host.namespace })
  expect(await check()).toMatchObject({
    exitCode: 0,
    stdout: expect.stringMatching(/^chosen by +--iface-regex \^eth$/m),
  })
  await on(host, 'address add 10.0.0.1/8 dev eth0')
  const message = 'the pod network 10.244.0.0/16 lies inside the underlay 10.0.0.0/8 dev eth0'
  const { exitCode, stdout } = await check('-o', 'json')
  expect([exitCode, JSON.parse(stdout)]).toMatchObject([2, { valid: false, host: { error: { message } } }])
  const daemon = startDaemon(host)
  await expect.poll(() => daemon.messages, { timeout: 60_000 }).toEqual([expect.stringContaining(message)])
  expect(await daemon.exited()).toBe(1)
})
