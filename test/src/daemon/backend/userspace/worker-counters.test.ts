// Counters of an engine across a change of its workers, and the sources that its source check rejected.
import { describe, expect, test } from 'vitest'
import { MAX_REJECTED_SOURCES, type RejectedSource } from '../../../../../dataplane/index.ts'
import { disabledFeature, enabledFeature, unsupportedFeature } from '../../../../../dataplane/io/feature.ts'
import {
  type CountingWorkers,
  RecentRejections,
  WorkerCounters,
} from '../../../../../src/daemon/backend/userspace/worker-counters.ts'
import { ip, ip6 } from '../../../../support/engine/packets.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'

const PEER = ip('192.0.2.2')
const traffic = (packets: number, atMs: number) => ({
  sentPackets: packets,
  sentBytes: 100 * packets,
  lastSentMs: atMs,
  receivedPackets: 0,
  receivedBytes: 0,
  lastReceivedMs: 0,
})

function workers(packets: number, more: Record<string, number> = {}): CountingWorkers {
  return {
    counters: () => ({ 'outbound.packets.read': packets, 'socket.overflowed': 1, ...more }),
    traffic: () => new Map([[PEER, traffic(packets, packets)]]),
    pathLimits: () => new Map([[PEER, 1350]]),
    restarts: () => [packets, 0],
  }
}

test('before the first workers all counters are empty', () => {
  const counters = new WorkerCounters(new RecordingLog())
  expect([counters.traffic().size, counters.pathLimits().size]).toEqual([0, 0])
  expect([counters.features(), new RecentRejections(new RecordingLog()).list, counters.workerRestarts()]).toEqual([
    [],
    [],
    [],
  ])
})

test('counts of replaced workers are included', () => {
  const counters = new WorkerCounters(new RecordingLog())
  counters.open(workers(3))
  counters.close()
  counters.open(workers(4))
  expect(counters.counters()).toEqual({ 'outbound.packets.read': 7, 'inbound.lost.rx-queue-full': 2 })
  expect(counters.traffic().get(PEER)).toMatchObject({ sentPackets: 7, sentBytes: 700, lastSentMs: 4 })
  expect(counters.workerRestarts()).toEqual([7, 0])
})

test('counts outlive the workers, and path limits do not', () => {
  const counters = new WorkerCounters(new RecordingLog())
  counters.open(workers(3))
  counters.close()
  expect(counters.traffic().get(PEER)).toMatchObject({ sentPackets: 3 })
  expect([counters.workerRestarts(), counters.pathLimits().size]).toEqual([[3, 0], 0])
})

const source = (more: Partial<RejectedSource> = {}): RejectedSource => ({
  outerSource: ip('192.0.2.9'),
  innerSource: ip('10.244.9.9'),
  reason: 'unknown-peer',
  packets: 1,
  lastSeenMs: 1000,
  ...more,
})

test('packets of one source are summed over the reports of all workers', () => {
  const recent = new RecentRejections(new RecordingLog())
  recent.note([source({ packets: 3 })])
  recent.note([source({ packets: 4, lastSeenMs: 2000 }), source({ reason: 'inner-source-spoofed', lastSeenMs: 1500 })])
  expect(recent.list).toEqual([
    source({ packets: 7, lastSeenMs: 2000 }),
    source({ reason: 'inner-source-spoofed', lastSeenMs: 1500 }),
  ])
})

test('the list is bounded: sources that were last seen longest ago are dropped first', () => {
  const recent = new RecentRejections(new RecordingLog())
  for (let n = 0; n < MAX_REJECTED_SOURCES; n++) recent.note([source({ innerSource: n })])
  recent.note([source({ innerSource: 0 })])
  recent.note([source({ innerSource: 1000 })])
  expect(recent.list).toHaveLength(MAX_REJECTED_SOURCES)
  expect(recent.list.slice(0, 2).map(({ innerSource }) => innerSource)).toEqual([1000, 0])
  expect(recent.list.some(({ innerSource }) => innerSource === 1)).toBe(false)
})

test('each report is one log line with the same sentence, and the latest source in its fields', () => {
  const log = new RecordingLog()
  const recent = new RecentRejections(log)
  recent.note([source({ lastSeenMs: 2000, innerSource: ip6('fd00::9') }), source()])
  recent.note([source({ outerSource: ip('192.0.2.8') })])
  recent.note([])
  expect(log.lines.map(({ level, event }) => [level, event])).toEqual(Array(2).fill(['warn', 'packets-refused']))
  expect(new Set(log.lines.map(({ message }) => message)).size).toBe(1)
  expect(log.lines[0]?.fields).toEqual({ outerSource: '192.0.2.9', innerSource: 'fd00::9', reason: 'unknown-peer' })
})

describe('a feature', () => {
  const GSO = enabledFeature('udp-gso', '127 segments a send')

  function started() {
    const log = new RecordingLog()
    const counters = new WorkerCounters(log)
    const refusals = { 'downgrade.udp-gso': 0 }
    counters.begin([GSO, disabledFeature('tun-tso', 'not asked for'), unsupportedFeature('tun-uso', 'refused')])
    counters.open({ ...workers(0), counters: () => ({ ...refusals }) })
    const logged = () => log.of('downgrade').map(({ fields }) => fields.feature)
    const gso = () => ({ downgrades: counters.counters()['downgrade.udp-gso'], on: counters.features()[0]?.on })
    return { log, counters, refusals, logged, gso }
  }

  test('that the kernel refused at the start is logged and counted, and no other is', () => {
    const { log, counters, gso } = started()
    expect(gso()).toEqual({ on: true, downgrades: 0 })
    const message = 'tun-uso is not used: refused'
    expect(log.lines).toEqual([{ level: 'warn', event: 'downgrade', message, fields: { feature: 'tun-uso' } }])
    const downgrades = { 'downgrade.udp-gso': 0, 'downgrade.tun-tso': 0, 'downgrade.tun-uso': 1 }
    expect(counters.counters()).toEqual({ ...downgrades, 'inbound.lost.rx-queue-full': 0 })
  })

  test('that the kernel refuses at run time is logged once, and once more after it was tried again', () => {
    const { counters, refusals, logged, gso } = started()
    refusals['downgrade.udp-gso'] = 1
    expect(gso()).toEqual({ on: false, downgrades: 1 })
    expect(counters.features()[0]?.why).toMatch(/^refused by the kernel at run time, .*checksum offload.*IPsec/)
    expect(logged()).toEqual(['tun-uso', 'udp-gso'])
    counters.tryAgain()
    expect(gso()).toEqual({ on: true, downgrades: 0 })
    refusals['downgrade.udp-gso'] = 2
    expect(gso()).toEqual({ on: false, downgrades: 1 })
    expect(logged()).toEqual(['tun-uso', 'udp-gso', 'udp-gso'])
  })

  test('that works again is logged and on, until the next refusal', () => {
    const { log, counters, refusals, gso } = started()
    refusals['downgrade.udp-gso'] = 3
    counters.restore('udp-gso')
    counters.restore('udp-gso')
    expect(gso()).toEqual({ on: true, downgrades: 0 })
    expect(log.messages('feature-used')).toEqual(['udp-gso is used: 127 segments a send'])
    refusals['downgrade.udp-gso'] = 4
    expect(gso()).toEqual({ on: false, downgrades: 1 })
  })

  test.each([true, false])('is on again for new workers (refusal noticed: %s)', (isNoticed) => {
    const { counters, refusals, gso } = started()
    refusals['downgrade.udp-gso'] = 1
    if (isNoticed) counters.features()
    counters.close()
    counters.begin([GSO])
    counters.open(workers(0))
    expect(gso()).toEqual({ on: true, downgrades: 0 })
  })
})
