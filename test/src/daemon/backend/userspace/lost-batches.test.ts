// Which peers are probed and when, and what follows from the verdicts.
import { expect, test } from 'vitest'
import type { PeerTraffic, UnderlayAddress } from '../../../../../dataplane/index.ts'
import { LostBatches } from '../../../../../src/daemon/backend/userspace/lost-batches.ts'
import type { BatchVerdict } from '../../../../../src/host/batch-probe.ts'
import { messageOf, remedyOf } from '../../../../../src/model/status/conditions.ts'
import { RecordingLog } from '../../../../support/host/recording-log.ts'
import { VirtualClock } from '../../../../support/host/virtual-clock.ts'

const PEER = 0xc0000202
const OTHER = 0xc0000203

function watched() {
  const clock = new VirtualClock()
  const log = new RecordingLog()
  const verdicts = new Map<UnderlayAddress, BatchVerdict>()
  const probed: UnderlayAddress[] = []
  const lists: (readonly UnderlayAddress[])[] = []
  const traffic = new Map<UnderlayAddress, PeerTraffic>()
  const batches = new LostBatches({
    clock,
    log,
    node: () => ({ deviceName: 'flannel.1', underlayInterface: 'eth0' }),
    probe: async (peer) => {
      probed.push(peer)
      return verdicts.get(peer) ?? 'arrive'
    },
    onChange: (unbatched) => lists.push(unbatched),
  })
  /** Sends so many packets in batches to each peer every second. */
  async function send(seconds: number, packets: number, ...peers: UnderlayAddress[]): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const peer of peers) {
        traffic.set(peer, { batchedBytes: (traffic.get(peer)?.batchedBytes ?? 0) + packets * 1450 } as PeerTraffic)
      }
      batches.sample(traffic)
      await clock.advance(1000)
    }
  }
  /** Each second, TCP to PEER either moves 2 MB or times out twice, as `stalls` says. */
  async function upload(seconds: number, stalls: (isBatched: boolean) => boolean): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      const { batchedBytes = 0, timeouts = 0 } = traffic.get(PEER) ?? {}
      const [bytes, more] = stalls(batches.unbatched.length === 0) ? [15_000, 2] : [2_000_000, 0]
      traffic.set(PEER, { batchedBytes: batchedBytes + bytes, timeouts: timeouts + more } as PeerTraffic)
      batches.sample(traffic)
      await clock.advance(1000)
    }
  }
  return { batches, log, verdicts, probed, lists, send, upload }
}

test('a peer is probed with its first bulk traffic, and then every ten seconds while that goes on', async () => {
  const { probed, send } = watched()
  await send(1, 5, PEER)
  expect(probed).toEqual([])
  await send(1, 100, PEER)
  expect(probed).toEqual([PEER])
  await send(25, 100, PEER)
  expect(probed).toHaveLength(3)
})

test('a probe comes at once when the rate collapses, and when a transfer starts after a pause', async () => {
  const { probed, send } = watched()
  await send(2, 10_000, PEER)
  expect(probed).toHaveLength(1)
  await send(1, 3, PEER)
  expect(probed).toHaveLength(2)
  await send(1, 0, PEER)
  await send(1, 10, PEER)
  expect(probed).toHaveLength(3)
})

test('traffic that starts and stops all the time still gets about one probe in ten seconds', async () => {
  const { probed, send } = watched()
  for (let burst = 0; burst < 150; burst++) {
    await send(1, 100, PEER)
    await send(1, 0, PEER)
  }
  expect(probed.length).toBeLessThanOrEqual(35)
})

test('an idle peer is not probed, whatever its last verdict', async () => {
  const { probed, verdicts, send } = watched()
  verdicts.set(PEER, 'lost')
  await send(2, 100, PEER)
  await send(120, 100, OTHER)
  expect(probed.filter((peer) => peer === PEER)).toHaveLength(1)
})

test('only the peer that loses batches gets single datagrams, until batches arrive again', async () => {
  const { batches, log, verdicts, lists, send } = watched()
  verdicts.set(PEER, 'lost')
  await send(20, 100, PEER, OTHER)
  expect(lists).toEqual([[PEER]])
  expect(batches.condition?.code).toBe('batches-lost')
  expect(messageOf(batches.condition!)).toContain('to 192.0.2.2 are lost')
  expect(String(remedyOf(batches.condition!))).toContain('ethtool -K eth0 tx-udp-segmentation off')

  verdicts.set(PEER, 'unknown')
  await send(120, 100, PEER)
  expect(lists).toEqual([[PEER]])

  verdicts.set(PEER, 'arrive')
  await send(61, 100, PEER)
  expect(lists).toEqual([[PEER], []])
  expect(batches.condition).toBeNull()
  expect(log.lines.map(({ event }) => event)).toEqual(['batches-lost', 'batches-resumed'])
})

test('probes that prove nothing change nothing, and become rare', async () => {
  const { lists, probed, verdicts, send } = watched()
  verdicts.set(PEER, 'unknown')
  await send(200, 100, PEER)
  expect(lists).toEqual([])
  expect(probed).toHaveLength(7)
})

test('many busy peers are probed in turn', async () => {
  const { probed, send } = watched()
  const peers = Array.from({ length: 200 }, (_, index) => PEER + index)
  await send(1, 100, ...peers)
  expect(probed).toHaveLength(4)
  await send(49, 100, ...peers)
  expect(new Set(probed).size).toBe(200)
})

test('a peer that leaves takes its condition with it', async () => {
  const { batches, verdicts, lists, send } = watched()
  verdicts.set(PEER, 'lost')
  await send(1, 100, PEER)
  batches.retain(() => false)
  expect(lists).toEqual([[PEER], []])
  expect(batches.condition).toBeNull()
})

test('without a verdict, timeouts lead to single datagrams, and to a report when they return with the batches', async () => {
  const { batches, verdicts, upload } = watched()
  verdicts.set(PEER, 'unknown')
  await upload(5, (isBatched) => isBatched)
  expect(batches).toMatchObject({ unbatched: [PEER], condition: null })
  await upload(15, (isBatched) => isBatched)
  expect(batches).toMatchObject({ unbatched: [PEER], condition: { code: 'batches-lost' } })
  await upload(25, () => false)
  expect(batches).toMatchObject({ unbatched: [], condition: null })
})

test('timeouts that go on with single datagrams are never reported as lost batches', async () => {
  const { log, verdicts, upload } = watched()
  verdicts.set(PEER, 'unknown')
  await upload(120, () => true)
  expect(log.lines).toEqual([])
})

test.for([
  ['a healthy transfer without a verdict', 'unknown', false],
  ['timeouts on a path whose batches arrive', 'arrive', true],
] as const)('%s keeps its batches', async ([, verdict, stalls]) => {
  const { lists, verdicts, upload } = watched()
  verdicts.set(PEER, verdict)
  await upload(60, () => stalls)
  expect(lists).toEqual([])
})
