// Ten thousand leases in etcd. Prints the time of a start and of a change, and the memory of the daemon.
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import type { EtcdConnection } from '../../src/daemon/store/etcd/connection.ts'
import { flannelValue, PREFIX, startOnEtcd, Underlay } from '../support/etcd/etcd-network.ts'
import type { RunningDaemon } from '../support/lab/daemon-under-test.ts'

const NODES = 10_000
const LARGE_NETWORK = '{"Network":"10.0.0.0/8","SubnetLen":24,"Backend":{"Type":"vxlan"}}'
const CHANGES = 41
const START_LIMIT_MS = 60_000

const publicIpOf = (node: number) => `172.16.${node >> 8}.${node & 255}`
const keyOf = (node: number) => `${PREFIX}/subnets/10.${100 + (node >> 8)}.${node & 255}.0-24`
const macOf = (node: number) => `02:00:00:00:${hex(node >> 8)}:${hex(node & 255)}`
const hex = (octet: number) => octet.toString(16).padStart(2, '0')

async function fill(calls: EtcdConnection): Promise<void> {
  const nowhere = { from: '/nowhere', to: null }
  for (let first = 0; first < NODES; first += 100) {
    const puts = Array.from({ length: 100 }, (_, index) => {
      const node = first + index
      return { key: keyOf(node), value: flannelValue(publicIpOf(node), macOf(node)), leaseId: null }
    })
    await calls.commit({ when: [], puts, readOtherwise: nowhere })
  }
}

/** Resolves with the milliseconds until the daemon forwards by its next table. */
async function nextTable(daemon: RunningDaemon, change: () => Promise<unknown>): Promise<number> {
  const count = () => daemon.output.split('"peers-replaced"').length
  const before = count()
  const start = performance.now()
  await Promise.all([change(), vi.waitUntil(() => count() > before, { timeout: 60_000, interval: 1 })])
  return performance.now() - start
}

function rssMegabytes(pid: number): number {
  return Number(/VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]) / 1024
}

test('a daemon follows 10,000 leases, and each change of one', async () => {
  const underlay = new Underlay()
  const host = underlay.host(1)
  const etcd = await underlay.etcd()
  etcd.ctl('put', `${PREFIX}/config`, LARGE_NETWORK)
  const calls = underlay.connect(etcd)
  await fill(calls)
  const start = performance.now()
  const daemon = startOnEtcd(host, [etcd])
  await expect.poll(() => daemon.status?.peers.length, { timeout: START_LIMIT_MS, interval: 20 }).toBe(NODES)
  const startMs = performance.now() - start
  const times: number[] = []
  for (let change = 0; change < CHANGES; change++) {
    await pause(200)
    const put = { key: keyOf(change), value: flannelValue(publicIpOf(change), macOf(change + 1)), leaseId: null }
    times.push(
      await nextTable(daemon, () => calls.commit({ when: [], puts: [put], readOtherwise: { from: '/', to: null } })),
    )
  }
  times.sort((a, b) => a - b)
  const medianMs = times[CHANGES >> 1]!
  const rss = rssMegabytes(daemon.pid)
  console.log(
    `10,000 leases: start ${startMs.toFixed(0)} ms, change median ${medianMs.toFixed(0)} ms ` +
      `(least ${times[0]!.toFixed(0)}, most ${times.at(-1)!.toFixed(0)}), resident ${rss.toFixed(0)} MB`,
  )
  const macs = () => daemon.status?.peers.map(({ vtepMac }) => vtepMac)
  await expect.poll(macs).not.toContain(macOf(0))
  expect(macs()).toHaveLength(NODES)
})
