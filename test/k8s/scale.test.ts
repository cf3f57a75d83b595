// Daemons with a thousand Nodes, a wrong clock, a silent connection, and a server that is down for a minute.
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { WATCH_SILENCE_MS } from '../../src/daemon/store/kubernetes/node-api.ts'
import { stateOf } from '../support/etcd/etcd-network.ts'
import { withClock } from '../support/host/fake-clock.ts'
import { ClusterNetwork } from '../support/kubernetes/cluster-network.ts'
import { flannelNode, largeNode } from '../support/kubernetes/objects.ts'
import { realServerUnderTest } from '../support/kubernetes/real-server.ts'
import { flannelette, RunningDaemon } from '../support/lab/daemon-under-test.ts'
import { peersOf, within } from '../support/scenarios/kubernetes.ts'

const server = realServerUnderTest()

test('a daemon follows 1,000 large Nodes, and each new one', async () => {
  const network = await ClusterNetwork.around(server(), '{"Network":"10.0.0.0/8","Backend":{"Type":"vxlan"}}')
  await Promise.all(
    [0, 1, 2, 3].map((part) =>
      server().create(...Array.from({ length: 250 }, (_, index) => largeNode(1 + 250 * part + index))),
    ),
  )
  const host = await network.host(1)
  const begunMs = performance.now()
  const daemon = network.start(host)
  await daemon.logged('ready')
  const startMs = performance.now() - begunMs
  await daemon.ready(1000)
  const changesMs: number[] = []
  for (let index = 1001; index <= 1005; index++) {
    const sentMs = performance.now()
    await server().create(largeNode(index))
    await expect
      .poll(() => daemon.output.includes(`forwarding to ${index} peers`), { timeout: 30_000, interval: 2 })
      .toBe(true)
    changesMs.push(performance.now() - sentMs)
  }
  const peakMiB = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${daemon.pid}/status`, 'latin1'))![1]) >> 10
  console.log(
    `1,000 Nodes: start ${startMs.toFixed(0)} ms, change ${changesMs.sort((a, b) => a - b)[2]!.toFixed(0)} ms, peak ${peakMiB} MiB`,
  )
})

test('a clock that is a day ahead changes nothing; one before the certificate is named', async () => {
  const network = await ClusterNetwork.around(server())
  const startAt = async (last: number, offset: string) => {
    const host = await network.host(last)
    const variables = [`NODE_NAME=${host.name}`, ...withClock(offset)]
    return new RunningDaemon(host, [
      'env',
      ...variables,
      ...flannelette('run', ...network.flags(host), `--state-dir=${host.stateDirectory}`),
    ])
  }
  const ahead = await startAt(1, '+1d')
  await network.start(await network.host(2)).ready(1)
  await ahead.ready(1)
  expect(Date.parse(ahead.status!.since) - Date.now()).toBeGreaterThan(23 * 3600_000)
  const behind = await startAt(3, '-1d')
  await behind.logged('store-awaited')
  expect(behind.output).toMatch(/not valid yet.*clock/)
})

test('a connection that falls silent is replaced within its deadline', async () => {
  const network = await ClusterNetwork.around(server())
  const daemon = network.start(await network.host(1))
  await daemon.ready(0)
  await pause(1000)
  network.silence()
  const begunMs = performance.now()
  await server().create(flannelNode(2))
  await expect.poll(() => peersOf(daemon), within(WATCH_SILENCE_MS)).toEqual(['node2'])
  console.log(`silent stream: replaced after ${((performance.now() - begunMs) / 1000).toFixed(1)} s`)
})

test('a server that is down for a minute gets at most 12 requests of a running daemon, and of a starting one', async () => {
  const running = await ClusterNetwork.around(server())
  const starting = await ClusterNetwork.around(server())
  const host = await starting.host(2)
  const one = running.start(await running.host(1))
  await one.ready(0)
  await pause(1000)
  await server().stop()
  running.connections = 0
  const two = starting.start(host)
  await pause(60_000)
  const requests = [running.connections, starting.connections]
  await server().start()
  const begunMs = performance.now()
  for (const daemon of [one, two]) await stateOf(daemon, 'ready', 8000)
  console.log(
    `outage: ${requests.join(' and ')} requests, ready after ${((performance.now() - begunMs) / 1000).toFixed(1)} s`,
  )
  expect(Math.max(...requests)).toBeLessThanOrEqual(12)
})
