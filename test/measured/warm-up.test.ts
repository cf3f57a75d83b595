// --warm-up in running daemons. A warm-up lasts one second, which a busy machine would take from it.
import { expect, test } from 'vitest'
import { Lab } from '../../src/learn/lab/lab.ts'
import type { LabOptions } from '../../src/learn/lab/plan.ts'
import {
  counter,
  countersOf,
  downAtEnd,
  eventually,
  expectCleanCounters,
  logOf,
  outputOn,
  withLongWaits,
} from '../support/lab/lab-under-test.ts'
import { pingedNode, replace } from '../support/scenarios/takeover.ts'

async function labWith(options: Partial<LabOptions>): Promise<Lab> {
  downAtEnd('tuning')
  return withLongWaits(await Lab.up({ name: 'tuning', hosts: 2, pods: 1, kernel: [], ...options }))
}

async function expectTransfer(lab: Lab): Promise<void> {
  expect((await lab.iperf('pod1.1', 'pod2.1', { seconds: 1 })).bytes).toBeGreaterThan(100_000)
  await eventually(() => {
    expect(counter(lab, 'host2', 'inbound.bytes.passed')).toBeGreaterThan(100_000)
    for (const host of ['host1', 'host2']) expectCleanCounters(countersOf(lab, host))
  })
}

test.for<Partial<LabOptions>>([{ ipv6: true }, { family: 'ipv6' }, { backend: 'udp' }])(
  'a warm-up moves packets that no peer and no counter sees, and closes its sockets: %j',
  async (options) => {
    const lab = await labWith({ ...options, daemonArguments: ['--warm-up', '--source-ports=1'] })
    const record = logOf(lab, 'host1').find(({ event }) => event === 'worker-warmed-up')
    expect(record).toMatchObject({ packets: expect.toSatisfy((packets) => packets > 100) })
    expect(countersOf(lab, 'host1')).toMatchObject({ 'outbound.packets.passed': 0, 'inbound.packets.read': 0 })
    const sockets = (await outputOn(lab, 'host1', 'ss', '-Huan')).trim().split('\n')
    expect(new Set(sockets.map((line) => line.split(/\s+/)[3])).size).toBe(1) // all on the service port
    await expectTransfer(lab)
  },
)

test('the running daemon forwards while its successor warms up', async () => {
  const { first, ping, successor } = await pingedNode()
  const next = await replace(first, successor('--warm-up'))
  await next.logged('worker-warmed-up')
  expect((await ping.end()).lost).toEqual([])
  expect(ping.delays.slowestMs).toBeLessThan(900)
})
