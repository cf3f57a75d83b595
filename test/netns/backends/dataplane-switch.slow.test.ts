// A node that changes between the kernel and the userspace dataplane with a restart, or chooses by `auto`: it stays the
// same node to its peers and pods, and nothing of the other dataplane is left.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { execIn, ip } from '../../support/host/own-namespace.ts'
import { pingArguments, pingsIn, untilAnswered } from '../../support/lab/answered.ts'
import {
  CONFIG,
  daemonArguments,
  type Host,
  linkKindOf,
  networkStateOf,
  RunningDaemon,
  readyDaemon,
  secondDaemonOn,
  startDaemon,
  twoHosts,
  writeConfig,
} from '../../support/lab/daemon-under-test.ts'

const PINGS = 3
const REACHED_MS = 30_000

const identityOf = (host: Host, { status }: RunningDaemon) => ({
  subnet: status?.lease?.subnet,
  mac: status?.node?.mac,
  file: readFileSync(host.subnetFile, 'utf8'),
})

test('a node changes its dataplane with a restart, and keeps lease, MAC and subnet.env', async () => {
  const [host, other] = twoHosts()
  const peer = startDaemon(other, ['--dataplane', 'kernel'])
  let daemon = startDaemon(host)
  await Promise.all([peer.ready(1), daemon.ready(1)])
  await untilAnswered(other.namespace, daemon.overlayAddress, REACHED_MS)
  const before = identityOf(host, daemon)
  for (const [option, dataplane, kind, warning] of [
    ['auto', 'kernel', 'vxlan', 'created flannel.1 again, it did not fit'],
    ['userspace', 'userspace', 'tun', 'replaced the kernel VTEP flannel.1 by a TUN'],
  ] as const) {
    expect((await daemon.end('SIGTERM')).exitCode).toBe(0)
    daemon = await readyDaemon(host, 1, ['--dataplane', option])
    expect(identityOf(host, daemon)).toEqual(before)
    const dataplaneWhy = option === 'auto' ? 'auto: this kernel has vxlan devices' : null
    expect(daemon.status).toMatchObject({ dataplane, dataplaneWhy })
    expect(linkKindOf(host)).toMatchObject({ info_kind: kind })
    expect(daemon.warnings).toEqual([expect.stringContaining(warning)])
    await untilAnswered(other.namespace, daemon.overlayAddress, REACHED_MS)
  }
  expect(networkStateOf(host).routes).toEqual([
    expect.stringContaining('10.244.0.0/16 dev flannel.1 proto 142'),
    'unreachable 10.244.0.0/16 proto 142 metric 4000000',
    expect.stringContaining('192.0.2.0/24 dev eth0'),
  ])
})

test('a daemon that cannot start leaves a device of the other dataplane alone', async () => {
  const [host] = twoHosts()
  const first = await readyDaemon(host, 0, ['--dataplane', 'kernel'])
  await first.end('SIGTERM')
  const before = networkStateOf(host)
  writeConfig(host.store, { ...CONFIG, Backend: { ...CONFIG.Backend, GBP: true } })
  const refused = startDaemon(host)
  expect(await refused.exited()).toBe(2)
  expect(refused.messages.join()).toContain('Backend.GBP is true, and only the kernel sees the marks of packets')
  expect(networkStateOf(host)).toEqual(before)
})

test('a daemon does not take the device of a running one, even if it cannot see that daemon', async () => {
  const [host] = twoHosts()
  await readyDaemon(host, 0)
  const command = daemonArguments(secondDaemonOn(host), ['--dataplane', 'kernel'])
  const isolated = ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs tmpfs /run/flannelette && exec "$@"', 'isolated']
  for (const [argv, message] of [
    [command, 'flannel.1 is used by another daemon on this host'],
    [[...isolated, ...command], 'flannel.1 is held by another process'],
  ] as const) {
    const second = new RunningDaemon(host, argv)
    expect(await second.exited()).toBe(1)
    expect(second.messages.join()).toContain(message)
    expect(linkKindOf(host)).toMatchObject({ info_kind: 'tun' })
  }
})

test('with GBP in the config packet marks cross between nodes, and with Learning the kernel learns', async () => {
  const [host, other] = twoHosts()
  writeConfig(host.store, { ...CONFIG, Backend: { ...CONFIG.Backend, GBP: true, Learning: true } })
  const daemons = [startDaemon(host, ['--dataplane', 'kernel']), startDaemon(other, ['--dataplane', 'auto'])]
  await Promise.all(daemons.map((daemon) => daemon.ready(1)))
  expect(linkKindOf(other)).toMatchObject({ info_data: { gbp: true, learning: true, udp_csum: true } })
  const iptables = (args: string) => execIn(other.namespace, 'iptables', ...args.split(' '))
  iptables('-A INPUT -i flannel.1 -m mark --mark 0x234 -p icmp')
  const ping = pingArguments(daemons[1]!.overlayAddress, PINGS, ['-m', '564'])
  const { stdout } = await attempt(ping, { namespace: host.namespace, timeoutMs: 60_000 })
  const { sent, lost } = pingsIn(stdout, PINGS)
  expect(lost).toEqual([])
  await expect.poll(() => iptables('-L INPUT -v -n -x')).toMatch(new RegExp(`^ +${sent} .*mark match 0x234`, 'm'))
})

test('an MTU that does not fit the underlay is lowered by the kernel, at every start', async () => {
  const [host] = twoHosts()
  writeConfig(host.store, { ...CONFIG, Backend: { ...CONFIG.Backend, MTU: 1600 } })
  for (let start = 0; start < 2; start++) {
    const daemon = await readyDaemon(host, 0, ['--dataplane', 'kernel'])
    expect(ip('-n', host.namespace, 'link', 'show', 'flannel.1')).toContain(' mtu 1450 ')
    expect(daemon.warnings).toEqual([expect.stringContaining('Backend.MTU 1600 is larger than the interface')])
    await daemon.end('SIGTERM')
  }
})
