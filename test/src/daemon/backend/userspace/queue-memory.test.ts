// The sizes of the kernel's queues, by the memory of the host.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  type DeviceQueues,
  queuePacketsOf,
  wantedQueues,
} from '../../../../../src/daemon/backend/userspace/device-queues.ts'
import { maxReceiveBytes, queueMemory } from '../../../../../src/daemon/backend/userspace/queue-memory.ts'

const MIB = 2 ** 20

function sizes(memoryMiB: number, devices = 1, workers = 1, driver: 'offload' | 'plain' = 'offload') {
  const settings = { driver, workers, tunOffload: true, ...queueMemory(memoryMiB * MIB, devices) }
  const queues = wantedQueues(settings)
  const device = { queues: Array.from({ length: queues }), writeFd: 3 } as unknown as DeviceQueues
  return { queues, packets: queuePacketsOf(device, settings), receiveBytes: maxReceiveBytes(settings, queues) }
}

test.for([
  [512, 4, 130],
  [2048, 8, 260],
  [4096, 16, 260],
  [16_384, 16, 1040],
  [32_768, 16, 2000],
] as const)('a host with %i MiB has %i queues of %i packets', ([memoryMiB, queues, packets]) => {
  expect(sizes(memoryMiB)).toMatchObject({ queues, packets })
})

test('full queues of all devices hold less than a tenth of the memory', () => {
  const hosts = fc.tuple(
    fc.oneof(fc.integer({ min: 128, max: 2048 }), fc.integer({ min: 2048, max: 65_536 })),
    fc.constantFrom(1, 2),
    fc.integer({ min: 1, max: 16 }),
    fc.constantFrom('offload', 'plain'),
  )
  fc.assert(
    fc.property(hosts, ([memoryMiB, devices, workers, driver]) => {
      const { queues, packets, receiveBytes } = sizes(memoryMiB, devices, workers, driver)
      expect(devices * queues * (packets * 65_536 + receiveBytes)).toBeLessThan((memoryMiB * MIB) / 10)
    }),
  )
})
