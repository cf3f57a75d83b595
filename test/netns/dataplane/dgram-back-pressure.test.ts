// The dgram driver on a link that is slower than its pod: packets wait in the device's queue, none that was read is dropped,
// and the worker handles messages meanwhile.
// @module-tag tun
// @module-tag root
import { expect, test } from 'vitest'
import * as libc from '../../../dataplane/io/linux/libc.ts'
import { entryFor } from '../../support/engine/engine-pair.ts'
import { countingBytes, udpPacket } from '../../support/engine/packets.ts'
import { FAR_POD, POD, runningWorker, slowLoopback, THERE, TUN_NAME } from '../../support/engine/running-worker.ts'
import { ip as iproute } from '../../support/host/own-namespace.ts'
import { until } from '../../support/until.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

const SOL_SOCKET = 1
const SO_SNDBUF = 7
/** Pending sends at which the worker stops reading, and what it may have read before. */
const MAX_PENDING_SENDS = 600
const PACKETS = 2000
const packetOf = (n: number) =>
  udpPacket({ source: POD, destination: FAR_POD, identification: n, payload: countingBytes(400, n) })

test('a slow link delays the packets of a pod and loses none', async () => {
  const { group, namespace, socketFds, worker, host, peer } = await runningWorker('dgram')
  iproute('-n', namespace, 'link', 'set', TUN_NAME, 'txqueuelen', String(2 * PACKETS))
  // At first nearly nothing passes, so that the pending sends can be checked on a slow machine too.
  const setRate = slowLoopback(namespace, '8mb', '8kbit')
  libc.setsockopt(socketFds[0]!, SOL_SOCKET, SO_SNDBUF, 0)
  await group.replaceTable([entryFor(THERE)])
  for (let n = 0; n < PACKETS; n++) await host.write(packetOf(n))
  const pending = () => worker.counters.get('outbound.calls.read') - worker.counters.get('outbound.packets.read')
  await until(() => pending() > 100)
  // The worker is full and does not read packets, but it handles messages.
  for (let n = 0; n < 5; n++) await group.replaceTable([entryFor(THERE)])
  expect(pending()).toBeGreaterThan(100)
  expect(pending()).toBeLessThan(MAX_PENDING_SENDS)
  setRate('8mbit')
  const frames = await peer.readMany(PACKETS, 20_000)
  expect(frames).toHaveLength(PACKETS)
  expect(frames.findIndex((frame, n) => Buffer.compare(frame, vxlanFrame(packetOf(n))) !== 0)).toBe(-1)
  await until(() => worker.counters.get('outbound.packets.passed') === PACKETS)
  expect(worker.counters.get('outbound.packets.read')).toBe(PACKETS)
  await expect.poll(() => worker.counters.imbalance()).toEqual({ packets: 0, bytes: 0 })
})
