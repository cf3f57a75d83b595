// The servers of the page with real daemons: that of the demo, of `lab web`, and of `--web-listen`.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, statSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import type { ClusterSnapshot, HostTables } from '../../../src/tools/web/cluster.ts'
import type { RecentJourneys } from '../../../src/tools/web/source.ts'
import { flannelette, readyDaemon, startDaemon } from '../../support/lab/daemon-under-test.ts'
import { downAtEnd, NO_KEEPALIVES } from '../../support/lab/lab-under-test.ts'
import { replace } from '../../support/scenarios/takeover.ts'
import { browserUnderTest, expectAccessible, showView } from '../../support/web/browser.ts'
import { nodeWithPage, WEB_FLAG } from '../../support/web/node-page.ts'
import { answerOf, servingCommand, servingProgram, watch } from '../../support/web/served-page.ts'

const open = browserUnderTest()
const SOON = { timeout: 30_000 }

const journeysIn = (values: RecentJourneys[]) => values.flatMap(({ journeys }) => journeys)

test('the demo and lab web print URLs that show the lab, also after the crash of a daemon', async () => {
  downAtEnd('webdemo')
  const demo = await servingCommand('lab', 'demo', '--name', 'webdemo')
  expect(await (await fetch(demo.url)).text()).toContain('app.js')
  const { url, interrupt } = await servingCommand('lab', 'web', '--name', 'webdemo')
  const lab = Lab.enter('webdemo')
  const cluster = await watch<ClusterSnapshot>(`${url}cluster`)
  await expect
    .poll(() => cluster.values.at(-1)?.hosts.filter(({ traffic }) => traffic?.sentBytes), SOON)
    .toHaveLength(3)
  const { subnet, mac, publicIp } = cluster.values.at(-1)!.leases[2]!
  for (const host of ['host1', 'host2']) {
    const { routes, neighbours, fdb } = (await answerOf(`${url}tables?host=${host}`)) as HostTables
    expect(routes).toContainEqual({ subnet, via: '10.244.3.0', device: 'flannel.1' })
    expect(neighbours).toContainEqual({ address: '10.244.3.0', mac })
    expect(fdb).toContainEqual({ mac, destination: publicIp })
  }
  expect(await answerOf(`${url}tables?host=../x`)).toContain('one of these: host1')
  expect(await answerOf(`${url}why?from=pod1.1&to=pod3.1&protocol=icmp&sizeBytes=84`)).toMatchObject({ verdict: 'yes' })
  expect(await answerOf(`${url}why?from=pod1.1&to=pod3.1&protocol=icmp&sizeBytes=x`)).toContain('65535')

  const { values } = await watch<RecentJourneys>(`${url}journeys?filter=icmp and src host pod1.1`)
  const pathsOfPing = async () => {
    await lab.ping('pod1.1', 'pod3.1')
    return journeysIn(values).map(({ traces }) => traces.map(({ node }) => node.name).join())
  }
  await expect.poll(pathsOfPing, SOON).toContain('host1,host3')
  await lab.fault({ kind: 'crash', host: 'host3' })
  const crashed = { hosts: [{}, {}, { state: 'stopped' }], faults: [{ hosts: ['host3'] }] }
  await expect.poll(() => cluster.values.at(-1), SOON).toMatchObject(crashed)
  await lab.heal()
  values.length = 0
  await expect.poll(pathsOfPing, SOON).toContain('host1,host3')

  const hostWith = (kind: string) => cluster.values.at(-1)!.hosts.find(({ dataplane }) => dataplane === kind)!
  expect(['userspace', 'kernel'].map((kind) => hostWith(kind).settings['source check'])).toEqual(['strict', 'off'])
  const { name, pods } = hostWith('kernel')
  await lab.exec(name, ['ip', 'route', 'add', 'unreachable', publicIp])
  await lab.ping(pods[0]!.name, 'pod3.1', { waitMs: 100 })
  await expect.poll(() => hostWith('kernel').traffic?.drops.kernel, SOON).toBeGreaterThan(0)
  expect([await interrupt(), await demo.interrupt()]).toEqual([0, 0])
})

test('a filter that waits for a silent name server does not stall other viewers', async () => {
  downAtEnd('webdns')
  await run(flannelette('lab', 'up', '--name', 'webdns', '--hosts', '2'), { timeoutMs: 60_000 })
  const nameServer = createSocket('udp4').bind(53, '127.0.0.1')
  onTestFinished(() => void nameServer.close())
  // With an empty resolv.conf, the resolver asks loopback.
  const script = 'mount --bind /dev/null /etc/resolv.conf && RES_OPTIONS=timeout:30 exec "$@"'
  const command = flannelette('lab', 'web', '--name', 'webdns')
  const { url } = await servingProgram(['unshare', '--mount', 'sh', '-c', script, 'sh', ...command])
  await Promise.all([once(nameServer, 'message'), watch(`${url}journeys?filter=host typo.example`)])
  expect((await fetch(url, { signal: AbortSignal.timeout(20_000) })).status).toBe(200)
})

test('a daemon shows its node to the holder of its URL, which survives a takeover but no restart', async () => {
  const { host, daemon, peer, url, urlFile } = await nodeWithPage([], [], [NO_KEEPALIVES])
  expect(statSync(urlFile).mode & 0o777).toBe(0o600)
  expect(daemon.output).not.toContain(new URL(url).pathname)
  expect((await fetch(new URL('/cluster', url))).status).toBe(403)
  const cluster = await watch<ClusterSnapshot>(`${url}cluster`)
  await expect.poll(() => cluster.values.at(-1)?.hosts.map(({ state }) => state), SOON).toEqual(['ready', 'unknown'])
  // The flood of pings below leaves in batches, and the daemon's probes for lost batches would add replies.
  const next = await replace(daemon, startDaemon(host, ['--take-over', WEB_FLAG, NO_KEEPALIVES]))
  await cluster.ended
  await next.ready(1)

  expect(await answerOf(`${url}tables?host=192.0.2.1`)).toMatchObject({ fdb: [{ destination: '192.0.2.2' }] })
  const question = `from=${next.overlayAddress}&to=${peer.overlayAddress}&protocol=icmp&sizeBytes=84`
  expect(await answerOf(`${url}why?${question}`)).toMatchObject({ verdict: 'not-here' })
  const named = await watch(`${url}journeys?filter=host example.org`)
  await expect.poll(() => named.problems.join(), SOON).toContain('cannot use this filter')
  const { values, problems } = await watch<RecentJourneys>(`${url}journeys?filter=icmp`)
  const ping = (...flags: string[]) => attempt(['ping', ...flags, peer.overlayAddress], { namespace: host.namespace })
  await expect.poll(() => values, SOON).toHaveLength(1)
  await ping('-c1')
  await expect.poll(() => journeysIn(values).map(({ verdict }) => verdict), SOON).toEqual(['sent', 'delivered'])
  await ping('-fqc300')
  const packets = () => values.reduce((sum, { journeys, omitted }) => sum + journeys.length + omitted, 0)
  await expect.poll(packets, SOON).toBe(602)
  // The kernel counts the replies: ping waits for its last ones only twice as long as for the slowest before.
  const replies = async () => {
    const counters = await run(['nstat', '-asz', 'IcmpInEchoReps'], { namespace: host.namespace })
    return Number(/IcmpInEchoReps +(\d+)/.exec(counters)![1])
  }
  await expect.poll(replies, SOON).toBe(301)
  await ping('-fqc5000', '-l20')
  await expect.poll(replies, SOON).toBe(5301)
  // On a slow machine the flood stays within the budget.
  await expect.poll(() => problems.join().includes('the list has gaps') || packets() === 10_602, SOON).toBe(true)

  expect((await next.end('SIGTERM')).exitCode).toBe(0)
  expect(existsSync(urlFile)).toBe(false)
  await readyDaemon(host, 1, [WEB_FLAG])
  expect((await fetch(url)).status).toBe(403)
})

test('a healthy daemon without pods opens Why without an obstacle, and counts inner bytes in both directions', async () => {
  const { host, peer, url } = await nodeWithPage()
  const { values } = await watch<ClusterSnapshot>(`${url}cluster`)
  await attempt(['ping', '-c1', peer.overlayAddress], { namespace: host.namespace })
  await expect.poll(() => values.at(-1)?.hosts[0]?.traffic, SOON).toMatchObject({ sentBytes: 84, receivedBytes: 84 })
  // The page comes second, because the counters include the probes of its doctor.
  const page = await open(`${url}#view=why`)
  await expect.poll(() => page.getByRole('status').textContent(), SOON).toMatch(/^NOT HERE/)
  await showView(page, 'Topology')
  await expectAccessible(page)
})
