// A daemon that was suspended while its subnet may have gone to another node: it reads its lease before it sends, and sends
// again when it knows it, or has waited long enough.

import { spawnSync } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { MAX_PAUSE_MS, STALL_MS } from '../../../dataplane/worker/stall-detector.ts'
import {
  flannelValue,
  KERNEL_OVERLAY,
  leaseOf,
  networkOnEtcd,
  type Place,
  PREFIX,
  Underlay,
} from '../../support/etcd/etcd-network.ts'
import { Capture } from '../../support/lab/capture.ts'
import type { RunningDaemon } from '../../support/lab/daemon-under-test.ts'

/** Suspends the daemon for longer than any turn takes. */
async function suspend(daemon: RunningDaemon, meanwhile: () => void): Promise<void> {
  process.kill(daemon.pid, 'SIGSTOP')
  meanwhile()
  await pause(STALL_MS + 1000)
}

/** Puts a packet into the queue of the TUN. Nothing is sent before: a worker finishes a turn that it has begun. */
function pingOnce({ namespace }: Place): void {
  const ping = spawnSync('ip', ['netns', 'exec', namespace, 'ping', '-c', '1', '-W', '0.1', KERNEL_OVERLAY])
  expect(String(ping.stdout)).toContain('1 packets transmitted')
}

/** Captures frames of the tunnel that leave a place. */
const sentBy = ({ namespace }: Place) => Capture.start({ namespace, direction: 'out', filter: 'udp dst port 8472' })

const resume = (daemon: RunningDaemon) => {
  process.kill(daemon.pid, 'SIGCONT')
  return performance.now()
}

async function firstFrame(capture: Capture, sinceMs: number, limitMs: number): Promise<number> {
  await expect.poll(() => capture.frames().length, { timeout: limitMs, interval: 10 }).toBeGreaterThan(0)
  return performance.now() - sinceMs
}

test('a daemon that was suspended reads its lease before it sends', async () => {
  const { first, second, etcd, one, two } = await networkOnEtcd(new Underlay())

  const key = `${PREFIX}/subnets/${leaseOf(one).key}`
  await suspend(one, () => {
    pingOnce(first)
    etcd.ctl('put', key, flannelValue('192.0.2.66', '02:00:00:00:00:66'))
  })
  const lost = await sentBy(first)
  resume(one)
  expect(await one.exited()).toBe(1)
  expect(await lost.stop()).toEqual([])

  await suspend(two, () => pingOnce(second))
  const held = await sentBy(second)
  const soonMs = await firstFrame(held, resume(two), MAX_PAUSE_MS)
  expect(two.output).toContain('"event":"woke-up"')
  await held.stop()

  await suspend(two, () => {
    pingOnce(second)
    etcd.freeze()
  })
  const withoutStore = await sentBy(second)
  const lateMs = await firstFrame(withoutStore, resume(two), 3 * MAX_PAUSE_MS)
  console.log(
    `first frame after ${soonMs.toFixed(0)} ms; with a store that does not answer after ${lateMs.toFixed(0)} ms`,
  )
  expect(lateMs).toBeGreaterThan(1000)
})
