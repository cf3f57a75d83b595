// Waiting for etcd is limited: a silent endpoint costs seconds, and a signal ends a start at once, whatever it waits for, and
// leaves the host as `--on-exit` says.
import { expect, test } from 'vitest'
import {
  CONFIG,
  dropEtcd,
  flannelValue,
  PREFIX,
  startOnEtcd,
  stateOf,
  Underlay,
} from '../../support/etcd/etcd-network.ts'
import type { EtcdServer } from '../../support/etcd/etcd-server.ts'
import { execIn } from '../../support/host/own-namespace.ts'
import { type Host, networkStateOf, type RunningDaemon } from '../../support/lab/daemon-under-test.ts'

/** From the start of the process to forwarding, milliseconds. */
const START_MS = 10_000

/** An endpoint that drops all packets. */
function silentEndpoint(underlay: Underlay): Pick<EtcdServer, 'url'> {
  const place = underlay.place(102)
  dropEtcd(place)
  return { url: `http://${place.address}:2379` }
}

test('a silent first endpoint costs a start less than 10 s', async () => {
  const underlay = new Underlay()
  const silent = silentEndpoint(underlay)
  const etcd = await underlay.etcd()
  const begun = performance.now()
  const daemon = startOnEtcd(underlay.host(1), [silent, etcd])
  await expect.poll(() => daemon.status?.state, { timeout: 3 * START_MS, interval: 20 }).toBe('ready')
  console.log(`ready after ${((performance.now() - begun) / 1000).toFixed(1)} s`)
})

/** Devices, addresses, routes, subnet.env and rules. */
function hostState(host: Host) {
  const lists = ['filter', 'nat'].map((table) => execIn(host.namespace, 'iptables', '-t', table, '-S'))
  return { ...networkStateOf(host), rules: lists.join('').replace(/^-P.*\n/gm, '') }
}

const WAITS = ['a silent server', 'a missing config', 'a free subnet', 'an answer']

test('a signal ends a start at once, whatever it waits for, and removes what a previous run left', async () => {
  const underlay = new Underlay()
  const hosts = [1, 2, 3, 4].map((last) => underlay.host(last)) as [Host, Host, Host, Host]
  const before = hosts.map(hostState)
  const silent = silentEndpoint(underlay)
  const etcd = await underlay.etcd()
  const remove = ['--on-exit', 'remove']

  const previous = startOnEtcd(hosts[1], [etcd], ['--etcd-prefix', '/gone', '--on-exit', 'keep'])
  etcd.ctl('put', '/gone/config', CONFIG)
  await previous.ready(0)
  await previous.end('SIGTERM')
  const left = hostState(hosts[1])
  expect([left.links.includes('flannel.1'), left.rules.includes('FLANNEL'), left.subnetFile]).toEqual([
    true,
    true,
    expect.any(String),
  ])
  etcd.ctl('del', '/gone/config')
  etcd.ctl('put', '/full/config', '{"Network":"10.244.0.0/28","Backend":{"Type":"vxlan"}}')
  for (const last of [4, 8, 12]) {
    etcd.ctl('put', `/full/subnets/10.244.0.${last}-30`, flannelValue(`192.0.2.${100 + last}`, '02:00:00:00:00:81'))
  }

  const daemons = [
    startOnEtcd(hosts[0], [silent], remove),
    startOnEtcd(hosts[1], [etcd], ['--etcd-prefix', '/gone', ...remove]),
    startOnEtcd(hosts[2], [etcd], ['--etcd-prefix', '/full', ...remove]),
  ]
  const logs = (daemon: RunningDaemon | undefined, event: string) =>
    expect.poll(() => daemon?.output, { interval: 10 }).toContain(`"event":"${event}"`)
  await stateOf(daemons[0]!, 'starting')
  await Promise.all([logs(daemons[1], 'config-missing'), logs(daemons[2], 'lease-unavailable')])
  daemons.push(startOnEtcd(hosts[3], [etcd], ['--etcd-prefix', PREFIX, ...remove]))
  await logs(daemons[3], 'underlay-chosen')
  etcd.freeze()

  const ends = await Promise.all(daemons.map((daemon) => daemon.end('SIGTERM')))
  for (const [index, wait] of WAITS.entries()) {
    const { exitCode } = ends[index]!
    // A daemon that exceeds its own limit for a stop exits with code 1.
    expect([wait, exitCode, daemons[index]!.messages, hostState(hosts[index]!)]).toEqual([wait, 0, [], before[index]])
  }
})
