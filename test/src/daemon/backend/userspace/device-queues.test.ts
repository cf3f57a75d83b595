// The number of queues, and what remains of them when the kernel refuses some.
import { expect, test, vi } from 'vitest'
import { errno, type OpenTun, openOverlayDevice, openOverlayFlowQueues } from '../../../../../dataplane/linux.ts'
import { openQueues, wantedQueues } from '../../../../../src/daemon/backend/userspace/device-queues.ts'

vi.mock('../../../../../dataplane/linux.ts', { spy: true })

const SETTINGS = { driver: 'offload', workers: 1, tunOffload: true } as const
const ONE = [{ fd: 7 }] as OpenTun[]
const refusal = (failure: number) => ({ step: 'attach', errno: failure }) as const

test('every worker has the same number of queues, and only the driver offload has more than one', () => {
  const counts = [1, 2, 3, 9, 16].map((workers) => wantedQueues({ driver: 'offload', workers }))
  expect([counts, wantedQueues({ driver: 'plain', workers: 2 })]).toEqual([[16, 16, 18, 18, 16], 2])
})

test('a kernel that refuses flow queues leaves one queue, and the feature has the errno', async () => {
  vi.mocked(openOverlayFlowQueues).mockResolvedValue(refusal(errno.EPERM))
  vi.mocked(openOverlayDevice).mockResolvedValue(ONE)
  const why = expect.stringContaining('16 queues of flannel.1 cannot be opened (errno 1)')
  expect(await openQueues('flannel.1', SETTINGS)).toEqual({
    queues: ONE,
    flowQueues: { name: 'flow-queues', on: false, downgrade: true, why },
  })
})

test('a kernel without IFF_MULTI_QUEUE serves one worker, and not two', async () => {
  vi.mocked(openOverlayFlowQueues).mockResolvedValue(refusal(errno.EINVAL))
  vi.mocked(openOverlayDevice).mockImplementation(async (_name, count, options) =>
    count > 1 || options?.multiQueue ? refusal(errno.EINVAL) : ONE,
  )
  const flowQueues = { on: false, why: expect.stringContaining('allows only one queue') }
  expect(await openQueues('flannel.1', SETTINGS)).toMatchObject({ queues: ONE, flowQueues })
  expect(await openQueues('flannel.1', { ...SETTINGS, workers: 2 })).toEqual(refusal(errno.EINVAL))
})
