// The raw driver on a link that is slower than its pod: it runs on the main thread, which has other work too.

import { setTimeout as pause } from 'node:timers/promises'
import { beforeEach, expect, test } from 'vitest'
import { entryFor } from '../../support/engine/engine-pair.ts'
import { countingBytes, udpPacket } from '../../support/engine/packets.ts'
import { FAR_POD, POD, runningWorker, slowLoopback, THERE, TUN_NAME } from '../../support/engine/running-worker.ts'
import { ip as iproute } from '../../support/host/own-namespace.ts'
import { skipWithoutRawSocket } from '../../support/host/raw-socket-here.ts'

/** More than a send buffer of 32 MiB holds, at more than two kilobytes of the kernel's memory each. */
const PACKETS = 20_000
/** A turn may pause for a millisecond 50 times; the limit is three times that. */
const MAX_SLEEPS = 3 * 50
/** Of the event loop, some milliseconds each. */
const TURNS = 100

beforeEach(skipWithoutRawSocket)

test('a slow link does not keep the main thread from its other work', async () => {
  const { group, namespace, worker, host } = await runningWorker('raw')
  iproute('-n', namespace, 'link', 'set', TUN_NAME, 'txqueuelen', String(PACKETS))
  slowLoopback(namespace, '64mb', '1mbit')
  await group.replaceTable([entryFor(THERE)])
  const packet = udpPacket({ source: POD, destination: FAR_POD, payload: countingBytes(1400) })
  for (let n = 0; n < PACKETS; n++) await host.write(packet)
  expect(await mostSleeps()).toBeLessThan(MAX_SLEEPS)
  // The send buffer has no room for all of them.
  expect(worker.counters.get('outbound.packets.passed')).toBeLessThan(PACKETS)
  expect(worker.counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
})

/**
 * How often this process slept in one turn of its event loop at most. The duration is not measured, because other programs
 * may keep a thread from running too.
 */
async function mostSleeps(): Promise<number> {
  const sleeps = () => process.resourceUsage().voluntaryContextSwitches
  let most = 0
  let before = sleeps()
  for (let turn = 0; turn < TURNS; turn++) {
    await pause(5)
    const now = sleeps()
    most = Math.max(most, now - before)
    before = now
  }
  return most
}
