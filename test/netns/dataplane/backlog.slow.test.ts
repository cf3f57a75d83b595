// The backlogs of a worker on the real kernel. Addresses, ports and sizes are fixed, so no result depends on the machine.
// @module-tag tun
// @module-tag root
import { describe, expect, test } from 'vitest'
import { BLOCK_BYTES } from '../../../dataplane/memory/block-pool.ts'
import { entryFor } from '../../support/engine/engine-pair.ts'
import { tcpPacket, udpPacket, viewOf } from '../../support/engine/packets.ts'
import { FAR_POD, HERE, POD, runningWorker, THERE, TUN_NAME } from '../../support/engine/running-worker.ts'
import { ip } from '../../support/host/own-namespace.ts'
import { vxlanFrame } from '../../support/wire/vxlan-frame.ts'

/** One turn reads all of these datagrams, and moves only a part of them. */
const BULK = 900
const BULK_BYTES = 1400
const LIGHT_FLOWS = 16
const ECT0 = 2

describe.for(['outbound', 'inbound'])('%s', (direction) => {
  /** A worker in standby, and a function that puts a packet into the kernel's queue in front of it. */
  async function inStandby(settings = {}) {
    const running = await runningWorker('offload', settings)
    const { namespace, group, host, peer } = running
    ip('-n', namespace, 'link', 'set', TUN_NAME, 'txqueuelen', '4000')
    await group.replaceTable([entryFor(THERE)])
    await group.setStandby(true)
    const macs = { destinationMac: HERE.mac, sourceMac: THERE.mac }
    const queue = (packetOf, flow) =>
      direction === 'outbound'
        ? host.write(packetOf({ ...flow, source: POD, destination: FAR_POD }))
        : peer.write(vxlanFrame(packetOf({ ...flow, source: FAR_POD, destination: POD }), macs))
    return { ...running, queue }
  }

  /** A bulk flow waits in the kernel's queue, and behind it one datagram of each light flow. */
  async function filled() {
    const { group, pod, peer, queue } = await inStandby()
    for (let serial = 0; serial < BULK + LIGHT_FLOWS; serial++) {
      const payload = new Uint8Array(serial < BULK ? BULK_BYTES : 2)
      viewOf(payload).setUint16(payload.length - 2, serial)
      await queue(udpPacket, { sourcePort: serial < BULK ? 1 : serial, destinationPort: 5000, payload })
    }
    const arrivals = async () => {
      const datagrams = await (direction === 'outbound' ? peer : pod).readMany(BULK + LIGHT_FLOWS)
      return datagrams.map((datagram) => viewOf(datagram).getUint16(datagram.length - 2))
    }
    return { group, arrivals }
  }

  test('every light flow overtakes the backlog of another flow, which keeps its order', async () => {
    const { group, arrivals } = await filled()
    await group.setStandby(false)
    const serials = await arrivals()
    expect(serials.slice(0, BULK / 2).filter((serial) => serial >= BULK)).toHaveLength(LIGHT_FLOWS)
    expect(serials.filter((serial) => serial < BULK)).toEqual([...Array(BULK).keys()])
  })

  test.for([
    ['a mark', ECT0, { marks: 1, drops: 0 }],
    ['a drop', 0, { marks: 0, drops: 1 }],
  ])('a connection that crowds the backlog gets %s', async ([, tos, expected]) => {
    const { group, worker, queue } = await inStandby({ backlogBytes: 16 * BLOCK_BYTES })
    const { counters } = worker
    for (let sent = 0; sent < BULK; sent++) await queue(tcpPacket, { tos, payload: new Uint8Array(BULK_BYTES) })
    await group.setStandby(false)
    await expect.poll(() => counters.get(`${direction}.packets.read`)).toBeGreaterThanOrEqual(BULK)
    const marks = counters.get(`${direction}.congestion-marks`)
    expect({ marks, drops: counters.dropped(direction, 'standing-queue').packets }).toEqual(expected)
  })

  test.for(['standby', 'stop'])('a %s leaves no packet in the worker', async (end) => {
    const { group, arrivals } = await filled()
    await group.setStandby(false)
    // A busy wait, so that the command follows the first turn closely.
    const deadlineMs = performance.now() + 20_000
    while (group.workers[0].counters.get(`${direction}.packets.read`) === 0 && performance.now() < deadlineMs);
    await (end === 'stop' ? group.stop() : group.setStandby(true))
    expect(await arrivals()).toHaveLength(BULK + LIGHT_FLOWS)
  })
})
