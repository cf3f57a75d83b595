// Far more packets than two nodes can forward. For the short and the long suite.
import { readFileSync } from 'node:fs'
import { release } from 'node:os'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { openUdpSockets, receiveOneByOne } from '../../../dataplane/io/linux/udp-open.ts'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import { inNetwork } from '../host/namespace-socket.ts'
import { counter, countersOf, eventually, expectCleanCounters, labUnderTest, statusOf } from '../lab/lab-under-test.ts'

const FLOOD = fileURLToPath(new URL('../lab/flood.mjs', import.meta.url))
const HOSTS = ['host1', 'host2']
const PORT = 5555
const DATAGRAMS_PER_SEND = 64
/** A full queue also loses what the host sends, such as router solicitations. */
const NOISE_PACKETS = 20

export function testOverload({ seconds }: { readonly seconds: number }): void {
  const lab = labUnderTest({ name: 'overload', hosts: 2, pods: 1, kernel: [], underlay: 'veth', direct: true })

  test('under overload every loss has a name and memory is bounded; pods answer after it', async (context) => {
    if (!statusOf(lab(), 'host1').features['tun-uso']?.on) context.skip('the flood needs a TUN with UDP segmentation')
    await expectFloodSurvived(lab(), seconds)
  })
}

function memoryMiB(lab: Lab, host: string, field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${statusOf(lab, host).pid}/status`, 'latin1')
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1024
}

/** Resolves with the number of sends. */
async function flood(lab: Lab, seconds: number): Promise<number> {
  const { namespace, address } = lab.endpoint('pod2.1')
  const sockets = inNetwork(namespace, () => openUdpSockets(0, PORT, release(), 1))
  if ('errno' in sockets) throw new Error(`${sockets.step}: errno ${sockets.errno}`)
  const { fd } = sockets[0]!
  receiveOneByOne(fd)
  onTestFinished(() => void libc.close(fd))
  const argv = [process.execPath, FLOOD, address, PORT, seconds, DATAGRAMS_PER_SEND].map(String)
  return Number((await lab.exec('pod1.1', argv, { timeoutMs: 60_000 + 2000 * seconds })).stdout)
}

async function expectFloodSurvived(lab: Lab, seconds: number): Promise<void> {
  const beforeMiB = HOSTS.map((host) => memoryMiB(lab, host, 'VmRSS'))
  const sends = await flood(lab, seconds)

  const endMs = performance.now()
  let pings = 1
  while ((await lab.ping('pod1.1', 'pod2.1', { count: 1, waitMs: 200 })).received === 0 && pings < 15) pings += 1
  const recoveryMs = performance.now() - endMs
  expect(await lab.ping('pod1.1', 'pod2.1', { count: 10 })).toMatchObject({ sent: 10, received: 10 })

  // The kernel counts a super-packet or a GRO batch as one loss.
  await eventually(() => {
    const sender = (name: string) => counter(lab, 'host1', `outbound.${name}`)
    const receiver = (name: string) => counter(lab, 'host2', `inbound.${name}`)
    const shed = sender('dropped.backlog-full') / DATAGRAMS_PER_SEND
    const surplus = sender('super-packets') + shed + sender('lost.tun-queue-full') - sends
    expect(surplus).toBeGreaterThanOrEqual(0)
    expect(surplus).toBeLessThanOrEqual(pings + NOISE_PACKETS)
    const missing = sender('packets.passed') - receiver('packets.read')
    expect(missing).toBeGreaterThanOrEqual(receiver('lost.rx-queue-full'))
    expect(missing).toBeLessThanOrEqual(128 * receiver('lost.rx-queue-full'))
    for (const host of HOSTS)
      expectCleanCounters(countersOf(lab, host), ['outbound.dropped.backlog-full', 'inbound.dropped.backlog-full'])
  })

  const forwarded = counter(lab, 'host2', 'inbound.packets.passed')
  const overload = (sends * DATAGRAMS_PER_SEND) / forwarded
  const growthMiB = Math.max(...HOSTS.map((host, index) => memoryMiB(lab, host, 'VmHWM') - beforeMiB[index]!))
  console.log({ forwardedPerSecond: forwarded / seconds, overload, growthMiB, recoveryMs })
  expect(overload).toBeGreaterThan(1) // else the flood was no overload
  expect(forwarded).toBeGreaterThan(0)
  expect(growthMiB).toBeLessThan(64)
  for (const host of HOSTS)
    expect(statusOf(lab, host)).toMatchObject({ state: 'ready', counters: { 'worker.restarts': 0 } })
}
