// The sizes of the queues and backlogs, by the memory of the host.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { BACKLOGS, MAX_SEND_QUEUE_BYTES } from '../../../../../dataplane/internal.ts'
import { type DeviceQueues, queuePacketsOf } from '../../../../../src/daemon/backend/userspace/device-queues.ts'
import {
  affordsUdpSuperPackets,
  maxBacklogBytes,
  maxReceiveBytes,
  queueMemory,
} from '../../../../../src/daemon/backend/userspace/queue-memory.ts'

const MIB = 2 ** 20

function sizes(memoryMiB: number, devices = 1, workers = 1, queues = workers) {
  const memory = queueMemory(memoryMiB * MIB, devices)
  const device = { queues: Array.from({ length: queues }) } as DeviceQueues
  return {
    packets: queuePacketsOf(device, memory, 1450),
    // What the kernel allocates for the largest datagram in the queue.
    packetBytes: affordsUdpSuperPackets(memory, queues) ? 65_536 : 2304,
    receiveBytes: maxReceiveBytes(memory, queues),
    backlogBytes: maxBacklogBytes(memory, workers),
  }
}

test.for([
  [128, 2082, 1],
  [256, 4000, 2.2],
  [512, 4000, 5.1],
  [2048, 4000, 8],
  [4096, 2775, 8],
  [8192, 4000, 8],
] as const)(
  'a host with %i MiB has a queue of %i packets, and backlogs of %d MiB',
  ([memoryMiB, packets, backlogMiB]) => {
    expect(sizes(memoryMiB).packets).toBe(packets)
    expect(sizes(memoryMiB).backlogBytes / MIB).toBeCloseTo(backlogMiB, 1)
  },
)

test('full queues of all devices hold less than a tenth of the memory', () => {
  const hosts = fc.tuple(
    fc.oneof(fc.integer({ min: 128, max: 2048 }), fc.integer({ min: 2048, max: 65_536 })),
    fc.constantFrom(1, 2),
    fc.integer({ min: 1, max: 16 }),
    fc.boolean(),
  )
  fc.assert(
    fc.property(hosts, ([memoryMiB, devices, workers, areInherited]) => {
      const queues = areInherited ? 16 : workers
      const { packets, packetBytes, receiveBytes, backlogBytes } = sizes(memoryMiB, devices, workers, queues)
      const heldBytes = queues * (packets * packetBytes + receiveBytes) + workers * BACKLOGS * backlogBytes
      // Below 128 MiB for each device, the workers' own memory is the larger problem.
      const sendQueueBytes = memoryMiB >= 128 * devices ? MAX_SEND_QUEUE_BYTES : 0
      expect(devices * (heldBytes + sendQueueBytes)).toBeLessThan((memoryMiB * MIB) / 10)
    }),
  )
})
