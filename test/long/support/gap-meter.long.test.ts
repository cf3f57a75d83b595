// The meter of the cluster's tests, between the pods of a lab: it tells a lost ping from one that overflows its own socket.
import { execFileSync } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { inNamespace } from '../../../src/host/command.ts'
import { GapMeter } from '../../support/cluster/gap-meter.ts'
import { labUnderTest } from '../../support/lab/lab-under-test.ts'

const FAMILIES = ['ipv4', 'ipv6'] as const
/** The socket of ping holds the answers of less than two seconds. After five, a daemon counts as stalled. */
const STOP_MS = 3000

const lab = labUnderTest({ name: 'meter', hosts: 2, pods: 1, kernel: [], ipv6: true })

function pod(name: string) {
  const addresses = { ipv4: lab().endpoint(name).address, ipv6: lab().endpoint(name, 'ipv6').address }
  return { addresses, enter: inNamespace(lab().namespace(name), []) }
}

/** Measures both families at once, as the cluster's tests do. */
async function gapsDuring(work: () => Promise<void>) {
  const meters = await Promise.all(FAMILIES.map((family) => GapMeter.start(pod('pod1.1'), pod('pod2.1'), family)))
  for (const meter of meters) onTestFinished(() => meter.abort())
  await work()
  return Promise.all(meters.map((meter) => meter.stop()))
}

test('answers that arrive in a burst while ping has no CPU are not lost', async () => {
  const gaps = await gapsDuring(async () => {
    const listing = execFileSync('pgrep', ['--parent', String(process.pid), '--exact', 'ping'], { encoding: 'utf8' })
    const pings = listing.trim().split('\n').map(Number)
    const daemon = lab().host('host2').daemonPid!
    process.kill(daemon, 'SIGSTOP')
    await pause(STOP_MS)
    for (const pid of pings) process.kill(pid, 'SIGSTOP')
    process.kill(daemon, 'SIGCONT')
    await pause(STOP_MS)
    for (const pid of pings) process.kill(pid, 'SIGCONT')
  })
  for (const { pingsLost, pingsOverflowed } of gaps) expect([pingsLost, pingsOverflowed > 0]).toEqual([0, true])
})

test('pings that the underlay drops are lost', async () => {
  const gaps = await gapsDuring(async () => {
    await lab().fault({ kind: 'loss', percent: 100 })
    const lost = await lab().watchLosses()
    await pause(1000)
    // A daemon without CPU keeps the pings in its queue, away from the fault.
    await expect.poll(async () => (await lost())['link from host1']).toBeGreaterThan(100)
    await lab().heal()
  })
  for (const { pingsLost } of gaps) expect(pingsLost).toBeGreaterThan(0)
})
