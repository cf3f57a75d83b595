// A worker whose thread dies of a JavaScript error while it handles a packet: the next thread continues with the same device,
// socket, table and counters, and no caller waits for the dead one.
// @module-tag tun
import { setImmediate as immediate } from 'node:timers/promises'
import { beforeEach, describe, expect, test } from 'vitest'
import { entryFor } from '../../support/engine/engine-pair.ts'
import { countingBytes } from '../../support/engine/packets.ts'
import { followSteps, WHOLE_PACKETS } from '../../support/engine/recordings.ts'
import { outgoing, runningWorker, THERE, toPod } from '../../support/engine/running-worker.ts'
import { skipWithoutRawSocket } from '../../support/host/raw-socket-here.ts'
import { until } from '../../support/until.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

type Running = Awaited<ReturnType<typeof runningWorker>>

/** Makes the thread die at the next packet, because it cannot multiply by a bigint. */
async function kill({ group, worker, host, deaths }: Running): Promise<void> {
  const before = deaths.length
  await group.replaceTable([entryFor(THERE)]) // a thread executes commands now
  const fatal = worker.traces.recordSteps({ ...WHOLE_PACKETS, sampleOneIn: 5n as unknown as number })
  await group.replaceTable([entryFor(THERE)]) // commands are executed in order
  await host.write(outgoing)
  await until(() => deaths.length === before + 1)
  fatal.close()
}

describe.each(['offload', 'dgram', 'raw'] as const)('a worker of the %s driver that dies of an error', (driver) => {
  beforeEach((context) => {
    if (driver === 'raw') skipWithoutRawSocket(context)
  })

  test('is restarted at once, and forwards by the same table, with the same traces', async () => {
    const running = await runningWorker(driver)
    const { group, worker, host, pod, peer, deaths } = running
    await group.replaceTable([entryFor(THERE)])
    await host.write(outgoing)
    expect(await peer.readMany(1)).toHaveLength(1)
    const steps = await followSteps(worker.traces)
    await kill(running)
    await group.setStandby(false) // the fatal trace has ended: commands are executed in order
    await host.write(outgoing)
    expect(await peer.readMany(1)).toEqual([vxlanFrame(outgoing)])
    await peer.write(toPod(333))
    expect(await pod.readMany(1)).toEqual([countingBytes(333)])
    await until(() => ['send', 'tun-write'].every((kind) => steps().some(({ step }) => step.kind === kind)))
    expect(deaths).toEqual([{ message: expect.stringMatching(/BigInt/), delayMs: 0 }])
    // The counters continue; the dead thread has lost one packet.
    await expect.poll(() => worker.counters.get('outbound.packets.passed')).toBe(2)
    expect(worker.counters.get('worker.restarts')).toBe(1)
    // A packet is counted after it was passed on.
    await expect.poll(() => worker.counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
  })

  test('applies tables after its restart that callers wait for', async () => {
    const running = await runningWorker(driver)
    const { group, host, peer } = running
    await kill(running)
    const other = { ...THERE, mac: 0x0a0000000077 }
    const generations = await Promise.all([group.replaceTable([]), group.replaceTable([entryFor(other)])])
    expect(generations).toEqual([3, 4])
    await host.write(outgoing)
    expect(await peer.readMany(1)).toEqual([vxlanFrame(outgoing, { destinationMac: other.mac })])
  })

  test('repeatedly is restarted after growing delays, and a stop meanwhile takes no time', async () => {
    const running = await runningWorker(driver)
    const { group, worker, deaths } = running
    for (let n = 0; n < 3; n++) await kill(running)
    expect(deaths.map(({ delayMs }) => delayMs)).toEqual([0, 100, 200])
    const waiting = group.replaceTable([])
    expect(await Promise.race([worker.stop().then(() => 'stopped'), immediate('late')])).toBe('stopped')
    expect(await waiting).toBe(7)
    expect(await group.replaceTable([])).toBe(8)
    expect(worker.counters.get('worker.restarts')).toBe(3)
  })
})

test('packets wait in the kernel until a worker has a table, and while it is in standby', async () => {
  const { group, worker, host, pod, peer } = await runningWorker()
  for (const before of [0, 1]) {
    await group.setStandby(true)
    await host.write(outgoing)
    await peer.write(toPod(333))
    for (let turn = 0; turn < 3; turn++) await group.replaceTable([entryFor(THERE)])
    expect(worker.counters.snapshot()).toMatchObject({
      'outbound.packets.read': before,
      'inbound.packets.read': before,
    })
    await group.setStandby(false)
    expect(await peer.readMany(1)).toEqual([vxlanFrame(outgoing)])
    expect(await pod.readMany(1)).toEqual([countingBytes(333)])
  }
})
