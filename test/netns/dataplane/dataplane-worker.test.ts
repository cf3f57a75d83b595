// A dataplane worker on a TUN and a UDP socket of the kernel, in a thread or (raw) on the main one: forwarding, commands,
// reports, packets of unknown sources, and its end. Runs the built worker, because a thread cannot load sources.
// @module-tag tun
import { beforeEach, describe, expect, test } from 'vitest'
import { EBADFD } from '../../../dataplane/driver/errno.ts'
import { decodeDrops } from '../../../dataplane/engine/flight-recorder/drop-steps.ts'
import { entryFor } from '../../support/engine/engine-pair.ts'
import { countingBytes, icmpEcho } from '../../support/engine/packets.ts'
import { byteIs, followSteps, WHOLE_PACKETS } from '../../support/engine/recordings.ts'
import {
  FAR_POD,
  HERE,
  makeTuns,
  outgoing,
  POD,
  runningWorker,
  THERE,
  TUN_NAME,
  toPod,
  UNDERLAY_PORT,
} from '../../support/engine/running-worker.ts'
import { NamespaceSocket } from '../../support/host/namespace-socket.ts'
import { ip as iproute } from '../../support/host/own-namespace.ts'
import { skipWithoutRawSocket } from '../../support/host/raw-socket-here.ts'
import { until } from '../../support/until.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

describe.each(['offload', 'dgram', 'raw'] as const)('a worker of the %s driver', (driver) => {
  beforeEach((context) => {
    if (driver === 'raw') skipWithoutRawSocket(context)
  })

  test('forwards in both directions once it has a table, and reports when that is', async () => {
    const { group, worker, host, pod, peer } = await runningWorker(driver)
    expect(await group.replaceTable([entryFor(THERE)])).toBe(1)
    await host.write(outgoing)
    expect(await peer.readMany(1)).toEqual([vxlanFrame(outgoing)])
    await peer.write(toPod(333))
    expect(await pod.readMany(1)).toEqual([countingBytes(333)])
    await until(() => worker.counters.get('inbound.packets.passed') === 1)
    await expect.poll(() => worker.counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
  })

  test('forwards by the newest table only, and waiting for older ones ends too', async () => {
    const { group, host, peer } = await runningWorker(driver)
    const generations = await Promise.all([
      group.replaceTable([entryFor(THERE)]),
      group.replaceTable([]),
      group.replaceTable([entryFor({ ...THERE, mac: 0x0a0000000077 })]),
    ])
    expect(generations).toEqual([1, 2, 3])
    await host.write(outgoing)
    expect(await peer.readMany(1)).toEqual([vxlanFrame(outgoing, { destinationMac: 0x0a0000000077 })])
  })

  test('applies another MTU after the packets that the device received before', async () => {
    const { group, worker, host, peer } = await runningWorker(driver)
    const refused = () => worker.counters.dropped('outbound', 'too-big').packets
    await group.replaceTable([entryFor(THERE)])
    for (let round = 1; round <= 20; round++) {
      await worker.setMtu(1450)
      for (let n = 0; n < 5; n++) await host.write(outgoing)
      await worker.setMtu(outgoing.length - 1)
      expect(await peer.readMany(5)).toHaveLength(5)
      expect(refused()).toBe(round - 1)
      await host.write(outgoing)
      await until(() => refused() === round)
    }
  })

  test('is woken by a message, not by its timer', async () => {
    const { group } = await runningWorker(driver)
    const start = performance.now()
    for (let n = 0; n < 20; n++) await group.replaceTable([entryFor(THERE)])
    // Without a message it sleeps for a second.
    expect(performance.now() - start).toBeLessThan(10_000)
  })

  test('records steps for two readers with their filters and snap lengths, and keeps drops', async () => {
    const { group, worker, host, peer } = await runningWorker(driver)
    await group.replaceTable([entryFor(THERE)])
    const sent = await followSteps(worker.traces, { ...WHOLE_PACKETS, filter: byteIs(18, outgoing[18]!) })
    const received = await followSteps(worker.traces, {
      snapBytes: 50,
      sampleOneIn: 1,
      filter: byteIs(14, outgoing[18]!),
    })
    const startNs = process.hrtime.bigint()
    await host.write(outgoing)
    await peer.write(toPod(333))
    await until(() => received().at(-1)?.step.kind === 'tun-write' && sent().length >= 5)
    expect(sent().map(({ step }) => step.kind)).toEqual(['tun-read', 'lookup', 'fit', 'encap', 'send'])
    expect([sent()[0]!.bytes, received()[0]!.bytes]).toEqual([outgoing, toPod(333).slice(0, 50)])
    const times = [startNs, ...sent().map(({ timeNs }) => timeNs), process.hrtime.bigint()]
    expect(times).toEqual(times.toSorted((a, b) => Number(a - b)))
    await peer.write(countingBytes(5))
    const dropped = () => decodeDrops(worker.traces.lastDrops(1).words, 0).map((steps) => steps.at(-1)!.step)
    await expect.poll(dropped).toContainEqual(expect.objectContaining({ reason: 'vxlan-short', length: 5 }))
  })

  test('survives what an unknown host sends, and counts every datagram', { tags: ['socket-buffers'] }, async () => {
    const { group, namespace, worker, pod, peer } = await runningWorker(driver)
    await group.replaceTable([entryFor(THERE)])
    const unknownHost = NamespaceSocket.udp(namespace, { to: [HERE.underlay, UNDERLAY_PORT] })
    const random = seededRandom(3)
    const good = toPod(100)
    for (let n = 1; n <= 500; n++) {
      const junk = n % 2 === 0 ? good.slice(0, n % good.length || 1) : countingBytes(n, n)
      for (let hit = 0; hit < 3; hit++) junk[Math.floor(random() * junk.length)] = Math.floor(random() * 256)
      await unknownHost.write(junk)
    }
    await peer.write(good)
    expect(await pod.readMany(1)).toEqual([countingBytes(100)])
    await until(() => worker.counters.get('inbound.packets.read') === 501)
    expect(worker.counters.get('inbound.packets.passed')).toBe(1)
    await expect.poll(() => worker.counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
  })

  test('reports a deleted device once, and continues with the next one', async () => {
    const { group, namespace, worker, reports, host, peer } = await runningWorker(driver)
    await group.replaceTable([entryFor(THERE)])
    iproute('-n', namespace, 'link', 'delete', TUN_NAME)
    await until(() => reports.length > 0)
    expect(reports).toEqual([{ type: 'device-failed', errno: EBADFD }])
    worker.replaceDevice(makeTuns(namespace, 1)[0]!)
    await group.replaceTable([entryFor(THERE)])
    await host.write(icmpEcho({ source: POD, destination: FAR_POD }))
    expect(await peer.readMany(1)).toEqual([vxlanFrame(icmpEcho({ source: POD, destination: FAR_POD }))])
    expect(reports).toHaveLength(1)
  })

  test('stops, and a second stop does not wait', async () => {
    const { worker } = await runningWorker(driver)
    await worker.stop()
    await worker.stop()
  })
})
