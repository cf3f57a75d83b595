// Status, doctor and ping say what is known about a peer, and do not take their own probes for lost packets.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { dropCounts } from '../../../src/model/status/drop-counts.ts'
import { execIn } from '../../support/host/own-namespace.ts'
import { answered } from '../../support/lab/answered.ts'
import {
  flannelette,
  type Host,
  type RunningDaemon,
  readyDaemon,
  runDaemons,
  twoHosts,
} from '../../support/lab/daemon-under-test.ts'

const POLL = { timeout: 30_000 }

const commandOn = (host: Host, ...words: string[]) =>
  attempt(flannelette(...words, '--state-dir', host.stateDirectory), { namespace: host.namespace, timeoutMs: 60_000 })

const dropsOf = ({ status }: RunningDaemon) =>
  dropCounts(status!.counters).filter(
    ({ packets, reason }) => packets > 0 && !['link-local-or-multicast', 'standing-queue'].includes(reason),
  )

test('a peer that receives nothing is not active, although its requests arrive', async () => {
  const [a, b] = twoHosts()
  const [here, other] = (await runDaemons([a, b])) as [RunningDaemon, RunningDaemon]
  execIn(b.namespace, 'nft', 'add table ip block; add chain ip block in { type filter hook input priority 0; }')
  execIn(b.namespace, 'nft', 'add rule ip block in udp dport 8472 drop')
  const state = async () => {
    await Promise.all([
      answered(a.namespace, other.overlayAddress, 2, 300),
      answered(b.namespace, here.overlayAddress, 2, 300),
    ])
    const peer = here.status!.peers[0]!
    return peer.traffic!.receivedPackets >= 6 ? peer.state : null
  }
  await expect.poll(state, POLL).toBe('receiving')
  expect((await commandOn(a, 'status')).stdout).toContain('- receiving')
  execIn(b.namespace, 'nft', 'delete table ip block')
  await expect.poll(state, POLL).toBe('active')
})

test('the probes of ping and doctor are counted as probes on both nodes, and none as a drop', async () => {
  const [a, b] = twoHosts()
  const [here, other] = (await runDaemons([a, b], ['--outer-df', 'set'])) as [RunningDaemon, RunningDaemon]
  execIn(a.namespace, 'ip', 'route', 'add', b.address, 'dev', 'eth0', 'mtu', '1400')
  await commandOn(a, 'ping', b.address)
  await commandOn(a, 'doctor', '--peers')
  await expect.poll(() => other.status?.counters['inbound.probes'], POLL).toBe(2)
  await expect.poll(() => here.status?.counters['outbound.probes'], POLL).toBeGreaterThan(0)
  expect([dropsOf(here), dropsOf(other)]).toEqual([[], []])
  expect((await commandOn(b, 'status')).stdout).toMatch(/\d+ probes of ping, doctor or keepalives ended here/)
}, 120_000)

test('a keepalive that cannot leave is a probe, and a ping of the host is a drop', async () => {
  const [a, b] = twoHosts()
  execIn(a.namespace, 'ip', 'route', 'add', 'unreachable', b.address)
  const [here, other] = (await runDaemons([a, b], ['--peer-keepalive', '5s'])) as [RunningDaemon, RunningDaemon]
  await expect.poll(() => here.status?.counters['outbound.probes'], POLL).toBeGreaterThan(0)
  expect(dropsOf(here)).toEqual([])
  await answered(a.namespace, other.overlayAddress, 1, 100)
  await expect.poll(() => dropsOf(here), POLL).toMatchObject([{ reason: 'tx-unreachable', packets: 1 }])
}, 90_000)

test('status, ping and doctor name both VNIs and the settings of Windows', async () => {
  const [a, b] = twoHosts()
  const here = await readyDaemon(a, 0)
  const [own] = readdirSync(`${a.store}/subnets`).filter((name) => !name.startsWith('.'))
  const lease = readFileSync(`${a.store}/subnets/${own}`, 'utf8')
  const subnet = own!.startsWith('10.244.7.') ? '10.244.8.0' : '10.244.7.0'
  const ofWindows = lease
    .replace(a.address, b.address)
    .replace(/"VNI":1/, '"VNI":4096')
    .replace(here.status!.lease!.vtepMac!, '0e:2a:00:00:00:07')
  writeFileSync(`${a.store}/subnets/${subnet}-24`, ofWindows)
  await here.ready(1)
  for (const words of [['status'], ['ping', b.address], ['doctor']]) {
    const text = (await commandOn(a, ...words)).stdout.replace(/\s+/g, ' ')
    expect(text).toContain('has VNI 4096, and this node has VNI 1')
    expect(text).toContain('"VNI": 4096, "Port": 4789')
  }
}, 120_000)
