// CPU time of an idle daemon whose page is open, and after the page is closed, beside a peer without --web-listen.
import { setTimeout as pause } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { usageOf } from '../support/lab/daemon-usage.ts'
import { nodeWithPage } from '../support/web/node-page.ts'
import { watch } from '../support/web/served-page.ts'

const SETTLE_MS = 30_000
/** One resync interval. */
const WINDOW_MS = 5000
const WINDOWS = 5

/** Percent of one core, as the median of several windows: V8 compacts its heaps some seconds after the start. */
async function cpuPercent(pid: number): Promise<number> {
  const shares: number[] = []
  for (let count = 0; count < WINDOWS; count++) {
    const before = usageOf(pid).daemonMs
    await pause(WINDOW_MS)
    shares.push((100 * (usageOf(pid).daemonMs - before)) / WINDOW_MS)
  }
  return shares.sort((a, b) => a - b)[WINDOWS >> 1]!
}

test('an idle daemon needs at most 0.5 % of a core with its page open, and nothing for a closed page', {
  retry: 1,
}, async () => {
  const { daemon, peer, url } = await nodeWithPage()
  const streams = [await watch(`${url}cluster`), await watch(`${url}journeys`)]
  const measure = async (state: string) => {
    const [served, without] = await Promise.all([cpuPercent(daemon.pid), cpuPercent(peer.pid)])
    console.log(`CPU: page ${state} ${served.toFixed(2)} %, no server ${without.toFixed(2)} %`)
    return { served, without }
  }
  await pause(SETTLE_MS)
  expect((await measure('open')).served).toBeLessThanOrEqual(0.5)
  for (const { values, problems, close } of streams) {
    expect([values.length > 0, problems]).toEqual([true, []])
    close()
  }
  const { served, without } = await measure('closed')
  // Two equal daemons differ by up to 0.1.
  expect(served - without).toBeLessThan(0.1)
})
